package observe

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/api/peer/observepb"
)

// PulsePeriod is the time between two pulses of a cluster.
const PulsePeriod = 30 * time.Second

// Pulse is how a cluster is, as it says itself. What is nil or zero is unknown.
type Pulse struct {
	// At is when it was so, by the receiver's clock.
	At       time.Time
	Services *PulseServices
	Proxies  *PulseProxies
	// Calls are those to the cluster in the last period.
	Calls    *PulseCalls
	Findings *PulseFindings
	// When the first of what the cluster shows ends: certificates of proxies, the one that signs them, the root above it.
	CertificateEnds, IntermediateEnds, RootEnds time.Time
}

// PulseServices are services by how they are: they answer and calls go well; they answer and too many calls fail; there are
// workloads, and none answers.
type PulseServices struct {
	Well, Failing, Unanswered uint32
	// Denying are those among Well whose proxies deny too many calls.
	Denying uint32
}

// PulseProxies are connected proxies that have taken everything there is for them, and those that have not.
type PulseProxies struct{ Synced, Behind uint32 }

// PulseCalls are requests, and TCP connections that have ended. P99 is 0 where it is not known.
type PulseCalls struct {
	Number, Failed uint64
	P99            time.Duration
}

// PulseFindings are what `isthmus analyze` says.
type PulseFindings struct{ Errors, Warnings uint32 }

// Stale tells whether a pulse is too old to be how the cluster is: three more were to come since.
func (p *Pulse) Stale(now time.Time) bool { return now.Sub(p.At) > 3*PulsePeriod }

// Wire is the pulse as it travels.
func (p *Pulse) Wire() *observepb.Pulse {
	out := &observepb.Pulse{CertificateEnds: minutes(p.CertificateEnds), IntermediateEnds: minutes(p.IntermediateEnds), RootEnds: minutes(p.RootEnds)}
	if s := p.Services; s != nil {
		out.Services = &observepb.Pulse_Services{Well: s.Well, Failing: s.Failing, Unanswered: s.Unanswered, Denying: s.Denying}
	}
	if x := p.Proxies; x != nil {
		out.Proxies = &observepb.Pulse_Proxies{Synced: x.Synced, Behind: x.Behind}
	}
	if c := p.Calls; c != nil {
		out.Calls = &observepb.Pulse_Calls{Number: c.Number, Failed: c.Failed, P99Ms: uint32((c.P99 + time.Millisecond - 1) / time.Millisecond)}
	}
	if f := p.Findings; f != nil {
		out.Findings = &observepb.Pulse_Findings{Errors: f.Errors, Warnings: f.Warnings}
	}
	return out
}

func minutes(t time.Time) uint32 {
	if t.IsZero() {
		return 0
	}
	return uint32(max(1, t.Unix()/60))
}

// Bounds of what a pulse may say: more services, proxies and findings than that no cluster has; no quantile is longer than the longest
// request that is told apart from others, which is an hour; and nothing ends after the year 2500.
const (
	mostThings  = 10_000_000
	longestP99  = time.Hour
	lastMinutes = 530 * 365 * 24 * 60
)

// ReadPulse takes a pulse of another cluster that came now. One in which a number cannot be right is refused as a whole.
func ReadPulse(now time.Time, p *observepb.Pulse) (*Pulse, error) {
	ago := time.Duration(p.GetAgo()) * time.Second
	if ago > 2*PulsePeriod {
		return nil, fmt.Errorf("read cluster health summary: it is out of date, with an age of %s", ago)
	}
	out := &Pulse{At: now.Add(-ago)}
	for _, end := range []struct {
		minutes uint32
		to      *time.Time
	}{{p.GetCertificateEnds(), &out.CertificateEnds}, {p.GetIntermediateEnds(), &out.IntermediateEnds}, {p.GetRootEnds(), &out.RootEnds}} {
		switch {
		case end.minutes > lastMinutes:
			return nil, fmt.Errorf("read cluster health summary: the expiry time %d (Unix time in minutes) is out of range", end.minutes)
		case end.minutes > 0:
			*end.to = time.Unix(int64(end.minutes)*60, 0)
		}
	}
	if s := p.GetServices(); s != nil {
		out.Services = &PulseServices{s.GetWell(), s.GetFailing(), s.GetUnanswered(), min(s.GetDenying(), s.GetWell())}
	}
	if x := p.GetProxies(); x != nil {
		out.Proxies = &PulseProxies{x.GetSynced(), x.GetBehind()}
	}
	if f := p.GetFindings(); f != nil {
		out.Findings = &PulseFindings{f.GetErrors(), f.GetWarnings()}
	}
	for _, n := range []uint32{
		p.GetServices().GetWell(), p.GetServices().GetFailing(), p.GetServices().GetUnanswered(), p.GetProxies().GetSynced(), p.GetProxies().GetBehind(),
		p.GetFindings().GetErrors(), p.GetFindings().GetWarnings(),
	} {
		if n > mostThings {
			return nil, fmt.Errorf("read cluster health summary: implausible count %d", n)
		}
	}
	if c := p.GetCalls(); c != nil {
		out.Calls = &PulseCalls{c.GetNumber(), c.GetFailed(), time.Duration(c.GetP99Ms()) * time.Millisecond}
		if c.GetNumber() > mostCalls || c.GetFailed() > c.GetNumber() || out.Calls.P99 > longestP99 {
			return nil, fmt.Errorf("read cluster health summary: implausible values: %d of %d requests failed, p99 latency %s", c.GetFailed(), c.GetNumber(), out.Calls.P99)
		}
	}
	return out, nil
}
