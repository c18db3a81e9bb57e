package checks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// rootWarn is how long before the end of the root that signs a person should replace it.
var rootWarn = limits.RootCA.Margin

// idRotation is the check of a rotation that does not go on. It is an alarm, too.
const idRotation = "rotation"

// rotationQuiet is how long a phase of a rotation may last before somebody has to look at it.
const rotationQuiet = 5 * time.Minute

// checkRotation says who holds a rotation up; nothing while it goes on.
func checkRotation(gate rotation.Gate, waited time.Duration) []health.Check {
	if gate.Open || len(gate.Waiting) == 0 || waited < rotationQuiet {
		return nil
	}
	first := gate.Waiting[0]
	who := fmt.Sprintf("cluster %q", first.Cluster)
	if first.Proxy != "" {
		who = fmt.Sprintf("%s of %s", first.Proxy, who)
	}
	if first.Message != "" {
		who += " (" + first.Message + ")"
	}
	if more := len(gate.Waiting) - 1; more > 0 {
		who += fmt.Sprintf(" and %d more", more)
	}
	return []health.Check{{
		ID: idRotation, Status: health.Warn, Message: fmt.Sprintf("the root CA rotation has waited %d minutes for %s", int(waited.Minutes()), who),
		Hint: "run 'isthmus proxy status' on that cluster and restart unresponsive proxies; 'isthmus trust status' lists everything that the rotation is waiting for",
	}}
}

// idRoot is the check of the root that signs. It is an alarm, too.
const idRoot = "root"

// checkRoot warns while the root that signs can still be replaced at leisure. Near its end it cannot sign for long enough.
func checkRoot(d *document.Sealed, now time.Time) health.Check {
	check := health.Check{ID: idRoot, Status: health.OK, Message: "none"}
	if d == nil {
		return check
	}
	signer := d.Order().Signer()
	root, ok := d.Root(signer[:])
	if !ok {
		return check
	}
	end := root.Certificate.NotAfter
	check.Message = fmt.Sprintf("the active root CA is valid until %s", end.UTC().Format(time.DateOnly))
	switch left := end.Sub(now); {
	case left < ca.IntermediateLife:
		check.Status = health.Fail
	case left < rootWarn:
		check.Status = health.Warn
	default:
		return check
	}
	check.Hint = fmt.Sprintf("rotate the root CA on the authority cluster (%s): isthmus trust rotate", d.Authority().Name)
	return check
}

// checkCertificate is about this cluster's own certificate: whether it has a way back.
func (c *Checker) checkCertificate(peers []members.Contact, now time.Time) (check health.Check) {
	check = health.Check{ID: "certificate", Status: health.OK, Message: "the other members accept this cluster's certificate"}
	issuer, d := c.Membership.Issuer(), c.Membership.Roster().Current()
	if issuer == nil || d == nil {
		check.Message = "none"
		return check
	}
	self, _ := c.Membership.Self()
	authorityName := d.Authority().Name
	defer func() { check = withRenewal(check, issuer.Certificate, self, authorityName, now) }()
	if self == authorityName {
		check.Message = "this cluster is the authority and renews its own certificate"
		return check
	}
	again := fmt.Sprintf("rejoin this cluster to the federation, which keeps the cluster's name and data; on the authority cluster (%s): isthmus cluster token create %s --rejoin; then on %s: isthmus cluster join --token -",
		authorityName, self, self)
	if me, ok := d.Member(self); ok && d.Certified(me) == [32]byte{} {
		check.Status, check.Hint = health.Fail, again
		check.Message = fmt.Sprintf("cluster %q was unreachable when a forced rotation replaced the intermediate CA keys, so the other members will reject it when the rotation completes", self)
		return check
	}
	connected := slices.ContainsFunc(peers, func(p members.Contact) bool { return p.Since(time.Time{}) == members.Reported })
	helpless := c.CatchUpFailures()
	for _, p := range peers {
		if p.Skewed && helpless[p.Cluster] != nil { // a rejoin would not help, and the check "clock" has the fix
			delete(helpless, p.Cluster)
			check.Message = "members reject this cluster's certificate only because the clocks differ"
		}
	}
	var said []string
	for _, m := range d.Members {
		if err := helpless[m.Name]; err != nil && (m.Authority || !connected) {
			said = append(said, fmt.Sprintf("cluster %q: %v", m.Name, err))
		}
	}
	switch {
	case len(said) > 0:
		// Any other may be the one that is behind; the authority is not.
		check.Status, check.Hint = health.Warn, "wait until the authority cluster is reachable; if it also rejects this cluster, "+again
		if helpless[authorityName] != nil {
			check.Status, check.Hint = health.Fail, again+"; an evicted cluster cannot rejoin, and must join under another name"
		}
		check.Message = "this cluster is cut off and cannot fetch the federation documents that it missed: " + strings.Join(said, "; ")
		if c.Membership.Expired() { // earlier releases reject an expired intermediate CA
			check.Message = "its intermediate CA has expired, so " + check.Message
		}
	case c.Membership.Issuing().Root == (mesh.RootID{}):
		check.Status, check.Hint = health.Warn, fmt.Sprintf("renewal is retried automatically; check that the control plane of cluster %q is running", authorityName)
		check.Message = "the root CA of this cluster's certificate was retired, and the authority cluster has not renewed the certificate yet"
	}
	return check
}

const (
	idDropped = "dropped"
	maxSaid   = 10 // dropped documents that a check names
)

// checkDropped is there while documents are kept that do not count any more: something may have to be done again.
func checkDropped(dropped []authority.Dropped, err error) []health.Check {
	if err != nil {
		return []health.Check{{ID: idDropped, Status: health.Warn, Message: err.Error(), Hint: "inspect federation/dropped in this control plane's data directory, then delete federation/dropped"}}
	}
	if len(dropped) == 0 {
		return nil
	}
	var said []string
	for _, d := range dropped[:min(len(dropped), maxSaid)] {
		said = append(said, d.Change)
	}
	if more := len(dropped) - maxSaid; more > 0 {
		said = append(said, fmt.Sprintf("and %d more", more))
	}
	return []health.Check{{
		ID: idDropped, Status: health.Warn, Message: "these changes were discarded when the authority was restored: " + strings.Join(said, "; "),
		Hint: "repeat the changes you still need, especially evictions, on the authority cluster; until you unblock it, this cluster blocks a member whose eviction or rejoin was discarded; then delete federation/dropped in this control plane's data directory",
	}}
}
