package proxies

import (
	"context"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
)

// sessions are the Tracker's open sessions. The last one of a workload counts. The others are kept because a replica that
// was frozen can repeat a stream that its agent has long left, and because a copy of a machine can connect with its certificate.
type sessions struct {
	mu sync.Mutex // guards of, session.last and session.graceUntil, and orders the events of sessions
	of map[mesh.WorkloadName][]*session
}

// session implements Session.
type session struct {
	tracker *Tracker
	id      uint64
	replica string
	proxy   mesh.ProxyID
	order   func(Order)
	last    *workloadpb.HealthReport
	// graceUntil is the end of the extra grace period of a later session that has closed. Unless this session reports again, the
	// agent has probably left it, so its end must not shorten that period.
	graceUntil time.Time
	// renewing is set once the session has ordered a renewal.
	renewing bool
	// stopWatching is nil unless the proxy is an east-west gateway.
	stopWatching context.CancelFunc
	// moved has capacity 1, and movedBatch is the last batch that it got.
	moved      chan allocate.MovedPod
	movedBatch uint64
}

// Sink returns the sink for the health streams of a replica.
func (t *Tracker) Sink(replica string) Sink {
	return func(proxy mesh.ProxyID, order func(Order)) Session {
		s := &session{tracker: t, id: t.streams.Add(1), replica: replica, proxy: proxy, order: order}
		if proxy.Kind == mesh.EastWest {
			var ctx context.Context
			ctx, s.stopWatching = context.WithCancel(context.Background())
			s.moved = make(chan allocate.MovedPod, 1)
			go s.watchGateways(ctx)
			go s.forwardMoved(ctx)
		}
		t.sessions.mu.Lock()
		defer t.sessions.mu.Unlock()
		if t.sessions.of == nil {
			t.sessions.of = map[mesh.WorkloadName][]*session{}
		}
		name := proxy.Workload()
		t.sessions.of[name] = append(t.sessions.of[name], s)
		s.tell(event{kind: opened})
		return s
	}
}

// tell drops the event once Run has ended.
func (s *session) tell(e event) {
	e.name, e.proxy, e.stream = s.proxy.Workload(), s.proxy.Kind, s.id
	select {
	case s.tracker.events <- e:
	case <-s.tracker.stopped:
	}
}

func (s *session) Report(report *workloadpb.HealthReport) {
	t, name := s.tracker, s.proxy.Workload()
	if s.stopWatching != nil {
		t.gateways.set(s.id, gatewayReportOf(report))
		t.gateways.setTunnels(s.id, report.GetTunnels())
		s.noteMoved(report)
	}
	if t.config.Draining != nil && gatewayReportOf(report).round > 0 {
		t.config.Draining(s.proxy)
	}
	s.checkRecorded(secretsOf(report.GetSecrets()))
	t.sessions.mu.Lock()
	defer t.sessions.mu.Unlock()
	all := t.sessions.of[name]
	i := slices.Index(all, s)
	if i < 0 {
		return // a newer stream on the same replica has replaced it
	}
	s.graceUntil = time.Time{}
	if s.last = report; i < len(all)-1 {
		t.sessions.of[name] = append(slices.Delete(all, i, i+1), s)
		s.tell(event{kind: opened})
	}
	s.tell(event{kind: reported, report: report})
}

// checkRecorded orders a renewal if a certificate in use is not in the ledger. An application's certificate is replaced some time
// after its proxy's, so it causes one order at most.
func (s *session) checkRecorded(secrets *Secrets) {
	recorded := s.tracker.config.Recorded
	if recorded == nil || secrets == nil || secrets.Serial == "" {
		return
	}
	if s.renewing {
		secrets.Application = nil
	}
	if !recorded(s.proxy.Workload(), secrets) {
		s.renewing = true
		s.order(Order{Unrecorded: secrets.Serial})
	}
}

func (s *session) Close(extra time.Duration) {
	t, name := s.tracker, s.proxy.Workload()
	if s.stopWatching != nil {
		s.stopWatching()
		t.gateways.set(s.id, gatewayReport{})
		t.gateways.setTunnels(s.id, nil)
	}
	t.sessions.mu.Lock()
	defer t.sessions.mu.Unlock()
	all := t.sessions.of[name]
	i := slices.Index(all, s)
	if i < 0 {
		return
	}
	all = slices.Delete(all, i, i+1)
	extra = max(extra, time.Until(s.graceUntil))
	if len(all) == 0 {
		delete(t.sessions.of, name)
		s.tell(event{kind: ended, extra: extra})
		return
	}
	if t.sessions.of[name] = all; i == len(all) {
		next := all[i-1]
		next.graceUntil = time.Now().Add(extra)
		if next.tell(event{kind: opened}); next.last != nil {
			next.tell(event{kind: reported, report: next.last})
		}
	}
}

// watchGateways tells a hub's gateway where its replicas are, and a draining gateway when to stop accepting connections.
func (s *session) watchGateways(ctx context.Context) {
	var sent string
	for range s.tracker.WatchGateways(ctx) {
		if replicas := s.tracker.gateways.replicas(); replicas != sent && replicas != "" {
			sent = replicas
			s.order(Order{Replicas: replicas})
		}
		if s.tracker.stopsAccepting(s.id) {
			s.order(Order{StopAccepting: true})
			return
		}
	}
}
