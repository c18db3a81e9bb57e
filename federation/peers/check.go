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
		out = append(out, Check{ID: idEndpoint, Status: Warn, Message: "linked trust domains cannot fetch this cluster's new root CAs: " + err.Error(), Hint: hint.Of(err)})
	}
	if failed := c.gateways.Failed(); len(failed) > 0 {
		names := slices.Sorted(maps.Keys(failed))
		out = append(out, Check{ID: "gateway-names", Status: Warn, Hint: "check that this cluster's DNS resolves the gateway names to addresses that other hosts can reach; previously resolved addresses stay in use",
			Message: fmt.Sprintf("cannot resolve the east-west gateways of other clusters: %s (%v)", several.Of(names, 3), failed[names[0]])})
	}
	return append(out, c.checkDropped()...)
}

// idEndpoint is the check of where this cluster publishes its bundle. It is an alarm, too.
const idEndpoint = "bundle-endpoint"

// checkLinks is about where trust domains of others publish their roots. One that was not asked yet is not told.
func checkLinks(links []LinkStatus) Check {
	check := Check{ID: "links", Status: OK, Message: "every link's bundle endpoint serves the trusted root CAs"}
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
		check.Status, check.Hint = Warn, "this cluster keeps using the last known services of that cluster; check that the other cluster's east-west gateway and control plane are running"
	case len(leftOut) > 0:
		check.Status, check.Hint = Warn, "the other services that the cluster exports are still in use; the operator of that cluster must fix these findings"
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
			wrong = append(wrong, fmt.Sprintf("cluster %q sends no metrics: too many control planes are requesting them", name))
		case s.Rest > 0:
			wrong = append(wrong, fmt.Sprintf("cluster %q omits metrics for its %d least busy services", name, s.Rest))
		case s.Asked > 0 && s.Period > 3*s.Asked:
			wrong = append(wrong, fmt.Sprintf("cluster %q sends metrics every %s instead of every %s: many control planes are requesting them", name, s.Period.Round(time.Second), s.Asked.Round(time.Second)))
		}
	}
	check := Check{ID: "telemetry", Status: OK, Message: "no connected member limits the metrics that this cluster requests from it"}
	if len(wrong) > 0 {
		check.Status, check.Message = Warn, strings.Join(wrong, "; ")
		check.Hint = "traffic is not affected; run 'isthmus stat' on that cluster for complete metrics, or use --record-federation on fewer control planes"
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
		}
	}
	check := Check{ID: "freshness", Status: OK, Message: "data from every member is current"}
	if len(wrong) > 0 {
		check.Status, check.Message = Warn, "stale data from "+strings.Join(wrong, "; ")
		check.Hint = "the last known data stays in use; check that the cluster's control plane is running and reachable: isthmus cluster list, isthmus trust verify"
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
