package admin

import (
	"context"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/checks/problems"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh/health"
)

// recentFor is how long the checks that contact other systems serve clients that poll.
const recentFor = 15 * time.Second

// slowChecks are the results of those checks.
type slowChecks struct {
	registry health.Check
	proxies  int
	others   []health.Check
}

// recentChecks holds the last slowChecks for all clients that poll.
type recentChecks struct {
	mu   sync.Mutex // guards the rest, and is held while the checks run
	at   time.Time
	last slowChecks
}

func (s *meshServer) slowChecks(ctx context.Context, recent bool) (out slowChecks) {
	if recent {
		s.recent.mu.Lock()
		defer s.recent.mu.Unlock()
		if time.Since(s.recent.at) < recentFor {
			return s.recent.last
		}
	}
	out.registry, out.proxies = s.checkRegistry(ctx)
	if s.config.Checks != nil {
		out.others = s.config.Checks(ctx)
	}
	if recent && ctx.Err() == nil {
		s.recent.at, s.recent.last = time.Now(), out
	}
	return out
}

// problems returns the list of problems at a moment, given its checks and proxies.
func (s *meshServer) problems(ctx context.Context, m *moment, checks []health.Check, proxies []*adminpb.Proxy) *adminpb.ProblemList {
	apart := s.look(ctx, m)
	in := &problems.Input{Now: m.now(), Snapshot: m.snapshot, Checks: checks, Proxies: proxies, Unready: unready(m.snapshot, m.now())}
	lost, _ := s.lostMembers(m) // the check "peers" reports the error
	in.LostAt = func(at time.Time) []*adminpb.Cluster {
		if !at.Before(in.Now) {
			return lost
		}
		then, err := s.config.moment(&adminpb.CheckRequest{AtUnixMs: at.UnixMilli()})
		if err != nil { // it is before the history
			return nil
		}
		earlier, _ := s.lostMembers(then)
		return earlier
	}
	if m.traffic != nil {
		in.Traffic, in.Gateways = m.traffic, s.listAt(m).Gateways(m.snapshot, proxies, m.traffic, in.Now)
		q := question{window: usualWindow, failing: true}
		for _, c := range lost {
			q.within += c.GetName() + " " // the evidence includes their services
		}
		if m.then != nil {
			q.at = m.at.UnixMilli()
		}
		in.Evidence = s.sums.get(time.Now(), q, func(now time.Time) (sums, int) {
			seen := stat.Seen{Now: m.asOf(now), Window: m.traffic.Window(m.asOf(now), usualWindow), Apart: apart}
			seen.Reported = s.reported(m, usualWindow, now)
			return sums{evidence: problems.Gather(seen, in)}, seen.Window.Most
		}).evidence
	}
	return s.list.Of(in)
}

// listAt keeps requests about the past out of the memory of gateways' outages.
func (s *meshServer) listAt(m *moment) *problems.List {
	if m.then != nil {
		return &problems.List{}
	}
	return &s.list
}

// reported returns the failures that other clusters report. They cover only the last minute.
func (s *meshServer) reported(m *moment, window time.Duration, now time.Time) []observe.Row {
	if s.config.Telemetry.Failures == nil || m.then != nil || window != usualWindow {
		return nil
	}
	return s.config.Telemetry.Failures.Current(now)
}

// ingressStats returns the last minute's requests to this cluster's ingress and egress gateways.
func (s *meshServer) ingressStats(ctx context.Context, r *adminpb.StatRequest, m *moment) (*adminpb.StatResponse, error) {
	proxies, err := s.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{AtUnixMs: r.GetAtUnixMs()})
	if err != nil {
		return nil, err
	}
	out := &adminpb.StatResponse{SpanMs: usualWindow.Milliseconds()}
	gateways := s.listAt(m).Gateways(m.snapshot, proxies.GetProxies(), m.traffic, m.now())
	for i := range gateways {
		g := &gateways[i]
		out.Stats = append(out.Stats, &adminpb.Stat{
			Namespace: g.Namespace, Name: g.Name, Cluster: string(selfOf(m.snapshot)), State: g.State, ByCallers: true,
			Calls:     &adminpb.Calls{Number: g.Number, Errors: g.Errors, PerSecond: g.PerSecond(), Took: g.Waited[:]},
			Responses: g.Responses, Rejected: g.Rejected,
		})
	}
	return out, nil
}
