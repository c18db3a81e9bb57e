// Package checks diagnoses this cluster's part in the federation. [Checker] inspects local state for `isthmus check`.
// [Verifier] also connects to the other members, for `isthmus trust verify`.
package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/hubs/hubrelay"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rotation"
)

// Checker reads the state that `isthmus check` reports on. All fields are required.
type Checker struct {
	Membership *membership.Membership
	Refusals   *Refusals
	Document   func() streams.DocumentVersion
	Exports    func() catalog.Exports
	Contacts   func() []members.Contact
	Metrics    func() map[mesh.ClusterName]stream.Status
	OneWay     func(now time.Time) hubrelay.OneWay
	Links      Links
	Authority  Authority
	Certifier  *authority.Certifier
	// CatchUpFailures returns why members could not supply missed documents, and Unresolved why gateway names do not resolve.
	CatchUpFailures func() map[mesh.ClusterName]error
	Unresolved      func() map[string]error
	// Resolved returns the members with the addresses of their gateways.
	Resolved func() *mesh.Trust
}

// Links is the state of trust-domain links; see [trustlink.Service].
type Links interface {
	Links() []trustlink.LinkStatus
	EndpointFault() error
}

// Authority is the state of a rotation and of an earlier restore; see [authority.Controller].
type Authority interface {
	Gate(now time.Time) rotation.Gate
	Dropped() ([]authority.Dropped, error)
}

// Checks gives the federation's part of `isthmus check`: what is exported, the streams of others, the documents,
// this cluster's certificate.
func (c *Checker) Checks() []health.Check {
	held, status := c.Document(), c.Contacts()
	c.Refusals.settled(held, status)
	now := time.Now()
	out := []health.Check{checkExports(c.Exports()), checkStreams(status), withLag(c.Refusals.check(held), held, status, now), c.checkCertificate(status, now), checkRoot(c.Membership.Roster().Current(), now)}
	out = append(out, checkFamilies(c.Resolved(), tunnel.ThisHost())...)
	out = append(out, checkOneWay(c.OneWay(now))...)
	out = append(out, c.checkCorporate(now)...)
	if told := c.Metrics(); len(told) > 0 {
		out = append(out, checkTelling(told), checkFresh(status, told, now))
	}
	if len(status) > 0 {
		out = append(out, checkClock(status))
	}
	if links := c.Links.Links(); len(links) > 0 && c.Membership.IsAuthority() { // nobody else asks their endpoints
		out = append(out, checkLinks(links))
	}
	if began := c.Membership.Roster().Began(); began != nil && c.Membership.IsAuthority() { // nobody else hears how far all are
		out = append(out, checkRotation(c.Authority.Gate(now), now.Sub(began.Issued))...)
	}
	if err := c.Membership.Unclaimed(); err != nil {
		check := health.Check{ID: "recovery-file", Status: health.Warn, Message: err.Error(), Hint: hint.Of(err)}
		if code := hint.CodeOf(err); code == membership.CodeNotHeld || code == "recovery_too_old" {
			check.ID = "recovery-outdated" // isthmus install saves a file for the other ID, and only then gets the passphrase
		}
		out = append(out, check)
	}
	if err := c.Membership.Suspended(); hint.CodeOf(err) == transfer.CodePending {
		out = append(out, health.Check{ID: "authority-transfer", Status: health.Fail, Message: err.Error(), Hint: hint.Of(err)})
	} else if err != nil {
		out = append(out, health.Check{ID: "restored-authority", Status: health.Fail, Message: err.Error(), Hint: hint.Of(err)})
	}
	if err := c.Links.EndpointFault(); err != nil {
		out = append(out, health.Check{ID: idEndpoint, Status: health.Warn, Message: "linked trust domains cannot fetch this cluster's new root CAs: " + err.Error(), Hint: hint.Of(err)})
	}
	if failed := c.Unresolved(); len(failed) > 0 {
		names := slices.Sorted(maps.Keys(failed))
		out = append(out, health.Check{ID: "gateway-names", Status: health.Warn, Hint: "check that this cluster's DNS resolves the gateway names to addresses that other hosts can reach; previously resolved addresses stay in use",
			Message: fmt.Sprintf("cannot resolve the east-west gateways of other clusters: %s (%v)", hint.Several(names, 3), failed[names[0]])})
	}
	return append(out, checkDropped(c.Authority.Dropped())...)
}

// Alarms are the checks that a person has to look into because of what became of the roots or the documents.
func (c *Checker) Alarms() (out []health.Check) {
	for _, check := range c.Checks() {
		if check.Status == health.Fail || check.Status == health.Warn && slices.Contains([]string{idDropped, idRoot, idCross, idIssuer, idRotation, idEndpoint}, check.ID) {
			out = append(out, check)
		}
	}
	return out
}

// idEndpoint is the check of where this cluster publishes its bundle. It is an alarm, too.
const idEndpoint = "bundle-endpoint"

// checkLinks is about where trust domains of others publish their roots. One that was not asked yet is not told.
func checkLinks(links []trustlink.LinkStatus) health.Check {
	check := health.Check{ID: "links", Status: health.OK, Message: "every link's bundle endpoint serves the trusted root CAs"}
	var wrong []string
	for _, l := range links {
		if l.State == trustlink.Linked || l.Err == nil {
			continue
		}
		if wrong = append(wrong, fmt.Sprintf("%s: %s", l.State, l.Err)); check.Hint == "" {
			check.Hint = hint.Of(l.Err)
		}
	}
	if len(wrong) > 0 {
		check.Status, check.Message = health.Warn, strings.Join(wrong, "; ")
	}
	return check
}

// checkExports is about this cluster's own catalogue.
func checkExports(e catalog.Exports) health.Check {
	findings := e.Findings()
	check := health.Check{ID: "exports", Status: health.OK, Message: fmt.Sprintf("exported services: %d", len(e.Services()))}
	if len(findings) > 0 {
		first := Gravest(findings)
		check.Status, check.Hint = health.Warn, first.Fix
		check.Message += fmt.Sprintf("; %d findings, the first: %s: %s", len(findings), first.Object, first.Message)
	}
	return check
}

// checkStreams is about the catalogue streams: which are down, and what of the others' catalogues is not used.
func checkStreams(peers []members.Contact) health.Check {
	var down, unreachable, leftOut []string
	var about []mesh.ClusterName
	for _, peer := range peers {
		if !peer.Responds() {
			down = append(down, fmt.Sprintf("no stream from cluster %q: %s", peer.Cluster, peer.LastError))
		}
		if peer.Unreachable {
			unreachable = append(unreachable, fmt.Sprintf("cluster %q exports services to this cluster, which cannot reach its gateway", peer.Cluster))
		}
		if n := len(peer.Findings); n > 0 {
			first := Gravest(peer.Findings)
			leftOut = append(leftOut, fmt.Sprintf("%d findings in the catalogue of cluster %q, the first: %s: %s", n, peer.Cluster, first.Object, first.Message))
		}
		if !peer.Responds() || peer.Unreachable || len(peer.Findings) > 0 {
			about = append(about, peer.Cluster)
		}
	}
	check := health.Check{ID: "streams", Status: health.OK, Members: about, Message: "every member's catalogue stream is up"}
	if slices.ContainsFunc(peers, func(p members.Contact) bool { return !p.Monitored() }) {
		check.Message = "every catalogue stream that this cluster needs is up"
	}
	switch {
	case len(down) > 0:
		check.Status, check.Hint = health.Warn, "this cluster keeps using the last known services of that cluster; check that the other cluster's east-west gateway and control plane are running"
	case len(unreachable) > 0:
		check.Status, check.Hint = health.Warn, "check that its east-west gateway runs and that the firewall admits this cluster; if these two clusters are not meant to connect, limit the exports there: isthmus service export NAME --to CLUSTER"
	case len(leftOut) > 0:
		check.Status, check.Hint = health.Warn, "the other services that the cluster exports are still in use; the operator of that cluster must fix these findings"
	default:
		return check
	}
	check.Message = strings.Join(slices.Concat(down, unreachable, leftOut), "; ")
	return check
}

// checkTelling is about how much other clusters tell of the calls to them. One that cannot be reached is told by another check, and so is
// one that has ceased to tell.
func checkTelling(told map[mesh.ClusterName]stream.Status) health.Check {
	var wrong []string
	for _, name := range slices.Sorted(maps.Keys(told)) {
		switch s := told[name]; {
		case !s.Connected:
		case s.Refused:
			wrong = append(wrong, fmt.Sprintf("cluster %q sends no metrics: too many control planes are requesting them", name))
		case s.Rest > 0:
			wrong = append(wrong, fmt.Sprintf("cluster %q omits metrics for its %d least busy services", name, s.Rest))
		case s.Asked > 0 && s.Period > 3*s.Asked:
			wrong = append(wrong, fmt.Sprintf("cluster %q sends metrics every %s instead of every %s: many control planes are requesting them", name, s.Period.Round(time.Second), s.Asked.Round(time.Second)))
		}
	}
	check := health.Check{ID: "telemetry", Status: health.OK, Message: "no connected member limits the metrics that this cluster requests from it"}
	if len(wrong) > 0 {
		check.Status, check.Message = health.Warn, strings.Join(wrong, "; ")
		check.Hint = "traffic is not affected; run 'isthmus stat' on that cluster for complete metrics, or use --record-federation on fewer control planes"
	}
	return check
}

// CatalogueQuiet is how long a catalogue may go unconfirmed, which usually happens each second: the alert IsthmusCatalogueStale has it, too.
const CatalogueQuiet = time.Minute

// checkFresh is about how old what is known of members is, by this cluster's clock. What was never heard is told by other checks.
func checkFresh(peers []members.Contact, told map[mesh.ClusterName]stream.Status, now time.Time) health.Check {
	check := health.Check{ID: "freshness", Status: health.OK, Message: "data from every member is current"}
	var wrong []string
	for _, p := range peers {
		var old []string
		add := func(what string, at time.Time) {
			old = append(old, fmt.Sprintf("%s last updated %s ago", what, now.Sub(at).Round(time.Second)))
		}
		if !p.LastSeen.IsZero() && now.Sub(p.LastSeen) > CatalogueQuiet {
			add("services", p.LastSeen)
		}
		s := told[p.Cluster]
		if s.Asked > 0 && s.Stale(now) {
			add("metrics", s.Told)
		}
		if s.Pulse != nil && s.Pulse.Stale(now) {
			add("health summary", s.Pulse.At)
		}
		if len(old) > 0 {
			wrong = append(wrong, fmt.Sprintf("cluster %q: %s", p.Cluster, strings.Join(old, ", ")))
			check.Members = append(check.Members, p.Cluster)
		}
	}
	if len(wrong) > 0 {
		check.Status, check.Message = health.Warn, "stale data from "+strings.Join(wrong, "; ")
		check.Hint = "the last known data stays in use; check that the cluster's control plane is running and reachable: isthmus cluster list, isthmus trust verify"
	}
	return check
}

// Gravest is the first error, else the first of all; there is one.
func Gravest(findings []mesh.Finding) mesh.Finding {
	for _, f := range findings {
		if f.Level == mesh.LevelError {
			return f
		}
	}
	return findings[0]
}
