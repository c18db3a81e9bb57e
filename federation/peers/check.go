package peers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/link"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

// Status of a check.
type Status string

// The values of Status, as `isthmus check` shows them.
const (
	OK   Status = "ok"
	Warn Status = "warn"
	Fail Status = "fail"
)

// Check is one thing an operator should know, and what to do about it.
type Check struct {
	ID            string
	Status        Status
	Message, Hint string
}

// Checks gives the federation's part of `isthmus check`: what is exported, the streams of others, the documents,
// this cluster's certificate.
func (c *Core) Checks() []Check {
	held, status := c.document(), c.subscriber.Status()
	c.refused.settled(held, status)
	now := time.Now()
	out := []Check{checkExports(c.exporter.exports()), checkStreams(status), c.refused.check(held), c.checkCertificate(now), checkRoot(c.membership.Roster().Current(), now)}
	if told := c.Telling(); len(told) > 0 {
		out = append(out, checkTelling(told), checkFresh(status, told, now), checkClock(status))
	}
	if links := c.Links(); len(links) > 0 && c.membership.IsAuthority() { // nobody else asks their endpoints
		out = append(out, checkLinks(links))
	}
	if began := c.membership.Roster().Began(); began != nil && c.membership.IsAuthority() { // nobody else hears how far all are
		out = append(out, checkRotation(c.Gate(now), now.Sub(began.Issued))...)
	}
	if err := c.endpoint.Fault(); err != nil {
		out = append(out, Check{ID: idEndpoint, Status: Warn, Message: "links of others cannot see new roots of this cluster: " + err.Error(), Hint: hint.Of(err)})
	}
	if failed := c.gateways.Failed(); len(failed) > 0 {
		names := slices.Sorted(maps.Keys(failed))
		out = append(out, Check{ID: "gateway-names", Status: Warn, Hint: "see whether this cluster's name servers know them, and whether their addresses are reachable from other hosts; addresses that were found before stay in use",
			Message: fmt.Sprintf("gateways of other clusters are not found: %s (%v)", several.Of(names, 3), failed[names[0]])})
	}
	return append(out, c.checkDropped()...)
}

// idEndpoint is the check of where this cluster publishes its bundle. It is an alarm, too.
const idEndpoint = "bundle-endpoint"

// checkLinks is about where trust domains of others publish their roots. One that was not asked yet is not told.
func checkLinks(links []LinkStatus) Check {
	check := Check{ID: "links", Status: OK, Message: "the endpoint of every link answers with the roots that are trusted"}
	var wrong []string
	for _, l := range links {
		if l.State == link.Linked || l.Err == nil {
			continue
		}
		if wrong = append(wrong, fmt.Sprintf("%s: %s", l.State, l.Err)); check.Hint == "" {
			check.Hint = hint.Of(l.Err)
		}
	}
	if len(wrong) > 0 {
		check.Status, check.Message = Warn, strings.Join(wrong, "; ")
	}
	return check
}

// checkExports is about this cluster's own catalogue.
func checkExports(e catalog.Exports) Check {
	findings := e.Findings()
	check := Check{ID: "exports", Status: OK, Message: fmt.Sprintf("exported services: %d", len(e.Services()))}
	if len(findings) > 0 {
		first := gravest(findings)
		check.Status, check.Hint = Warn, first.Fix
		check.Message += fmt.Sprintf("; %d findings, the first: %s: %s", len(findings), first.Object, first.Message)
	}
	return check
}

// checkStreams is about the catalogue streams: which are down, and what of the others' catalogues is not used.
func checkStreams(peers []streams.PeerStatus) Check {
	var down, leftOut []string
	for _, peer := range peers {
		if !peer.Connected {
			down = append(down, fmt.Sprintf("no stream from cluster %q: %s", peer.Cluster, peer.LastError))
		}
		if n := len(peer.Findings); n > 0 {
			first := gravest(peer.Findings)
			leftOut = append(leftOut, fmt.Sprintf("%d findings in the catalogue of cluster %q, the first: %s: %s", n, peer.Cluster, first.Object, first.Message))
		}
	}
	check := Check{ID: "streams", Status: OK, Message: "every member's catalogue stream is up"}
	switch {
	case len(down) > 0:
		check.Status, check.Hint = Warn, "its last known services go on being used; see whether its gateway and its control plane run"
	case len(leftOut) > 0:
		check.Status, check.Hint = Warn, "the rest is used; the operator of that cluster can repair what it exports"
	default:
		return check
	}
	check.Message = strings.Join(append(down, leftOut...), "; ")
	return check
}

// checkTelling is about how much other clusters tell of the calls to them. One that cannot be reached is told by another check, and so is
// one that has ceased to tell.
func checkTelling(members map[mesh.ClusterName]stream.Status) Check {
	var wrong []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch s := members[name]; {
		case !s.Connected:
		case s.Refused:
			wrong = append(wrong, fmt.Sprintf("cluster %q tells nothing: too many others ask it", name))
		case s.Rest > 0:
			wrong = append(wrong, fmt.Sprintf("cluster %q leaves out %d of its services, the least busy", name, s.Rest))
		case s.Asked > 0 && s.Period > 3*s.Asked:
			wrong = append(wrong, fmt.Sprintf("cluster %q tells every %s, not every %s: many others ask it", name, s.Period.Round(time.Second), s.Asked.Round(time.Second)))
		}
	}
	check := Check{ID: "telemetry", Status: OK, Message: "every member that is asked tells what is called there"}
	if len(wrong) > 0 {
		check.Status, check.Message = Warn, strings.Join(wrong, "; ")
		check.Hint = "calls go on; isthmus stat on that cluster has all of it, and fewer control planes with --record-federation leave more for each"
	}
	return check
}

// CatalogueQuiet is how long a catalogue may go unconfirmed, which usually happens each second: the alert IsthmusCatalogueStale has it, too.
const CatalogueQuiet = time.Minute

// checkFresh is about how old what is known of members is, by this cluster's clock. What was never heard is told by other checks.
func checkFresh(peers []streams.PeerStatus, told map[mesh.ClusterName]stream.Status, now time.Time) Check {
	var wrong []string
	for _, p := range peers {
		var old []string
		add := func(what string, at time.Time) {
			old = append(old, fmt.Sprintf("%s of %s ago", what, now.Sub(at).Round(time.Second)))
		}
		if !p.LastSeen.IsZero() && now.Sub(p.LastSeen) > CatalogueQuiet {
			add("services", p.LastSeen)
		}
		s := told[p.Cluster]
		if s.Asked > 0 && s.Stale(now) {
			add("calls", s.Told)
		}
		if s.Pulse != nil && s.Pulse.Stale(now) {
			add("how it is", s.Pulse.At)
		}
		if len(old) > 0 {
			wrong = append(wrong, fmt.Sprintf("cluster %q: %s", p.Cluster, strings.Join(old, ", ")))
		}
	}
	check := Check{ID: "freshness", Status: OK, Message: "what is known of every member is new"}
	if len(wrong) > 0 {
		check.Status, check.Message = Warn, "the last that is known: "+strings.Join(wrong, "; ")
		check.Hint = "it goes on being used; see whether the control plane of that cluster runs and is reached: isthmus cluster list, isthmus trust verify"
	}
	return check
}

// gravest is the first error, else the first of all; there is one.
func gravest(findings []mesh.Finding) mesh.Finding {
	for _, f := range findings {
		if f.Level == mesh.LevelError {
			return f
		}
	}
	return findings[0]
}
