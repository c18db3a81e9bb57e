package observability

import (
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/telemetry/selfmetrics"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/federation/authority/rootschedule"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
)

// Cluster gathers the facts about this cluster that its metrics, its events and its health summary report.
type Cluster struct {
	State      platform.State
	Membership *membership.Membership
	Proxies    *proxyserver.Leader
	Telemetry  *Telemetry
	Findings   Findings
	Schedule   *rootschedule.Schedule
	// Measured returns the last readings of what expires or fills.
	Measured func() []limits.Reading
	// History has the states of the past hour.
	History history.History
}

// facts are what the control plane tells of itself.
func (c *Cluster) facts(exact bool) *selfmetrics.Facts {
	f := &selfmetrics.Facts{Now: time.Now(), Build: version.Get(), Snapshot: c.State.Snapshot(), Document: c.Membership.Roster().Current()}
	_, f.Findings = c.Findings.about(f.Snapshot, exact)
	f.Series, f.Bytes = c.Telemetry.Metrics.Size()
	f.Lost = c.Proxies.Lost()
	f.Traces, f.TraceBytes = c.Telemetry.Traces.Size()
	if c.Telemetry.Collector != nil {
		status := c.Telemetry.Collector.Status()
		f.Exported, f.NotExported = status.Sent, status.Lost
	}
	if issuer := c.Membership.Issuer(); issuer != nil {
		f.IntermediateIssued, f.IntermediateEnds = issuer.Certificate.NotBefore, issuer.Certificate.NotAfter
	}
	for _, p := range c.Proxies.Proxies() {
		if namespace, instance, _ := strings.Cut(p.GetInstance(), "/"); p.GetConnected() {
			id := mesh.ProxyID{Kind: mesh.ProxyKind(p.GetKind()), Namespace: namespace, Instance: instance}
			f.Proxies = append(f.Proxies, selfmetrics.Proxy{Kind: id.Kind, Synced: proxies.Synced(p), CertificateEnds: c.Proxies.Ledger.End(id)})
		}
	}
	return f
}

// page is facts with how all clusters are.
func (c *Cluster) page(federation Federation) *selfmetrics.Facts {
	f, name := c.facts(false), c.Telemetry.config.Name()
	f.Members, f.RotationDue = members(federation), c.Schedule.Due(f.Document)
	f.RecoveryUnsaved = c.Membership.Unclaimed() != nil
	f.Limits = c.Measured()
	if own := federation.Reports()[name].Report; own != nil {
		f.Followed = own.Proxies
	}
	f.Pulses = map[mesh.ClusterName]*observe.Pulse{}
	for name, told := range federation.Telling() {
		if told.Pulse != nil {
			f.Pulses[name] = told.Pulse
		}
	}
	if own := c.pulseOf(f); own != nil && name != "" {
		f.Pulses[name] = own
	}
	return f
}

// Pulse is how this cluster is now, as all others are told; nil: it does not know yet.
func (c *Cluster) Pulse() *observe.Pulse { return c.pulseOf(c.facts(false)) }

// ExactPulse is Pulse for a user's request: its counts of findings never lag.
func (c *Cluster) ExactPulse() *observe.Pulse { return c.pulseOf(c.facts(true)) }

func (c *Cluster) pulseOf(f *selfmetrics.Facts) *observe.Pulse {
	return f.Pulse(selfmetrics.CalledOf(stat.Seen{Now: f.Now, Window: c.Telemetry.Metrics.Window(f.Now, observe.PulsePeriod)}, c.Telemetry.config.Name()))
}

// members are the other clusters, with their verdicts and their reports of calls.
func members(federation Federation) []selfmetrics.Member {
	told := federation.Telling()
	var out []selfmetrics.Member
	for _, v := range federation.Verdicts() {
		calls := told[v.Name]
		out = append(out, selfmetrics.Member{
			Name: v.Name, Up: v.State == gossip.Ready, Heard: v.LastSeen, RoundTrip: v.RoundTrip, CatalogueHeard: v.Contact.LastSeen,
			Ahead: v.Contact.Ahead, Told: calls.Told, Rest: calls.Rest, Dropped: calls.Dropped,
		})
	}
	return out
}
