package simsidecar

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/trust/identity"
)

// reportHealth keeps a health stream open until ctx ends.
func (s *Sidecar) reportHealth(ctx context.Context) {
	counting := &counting{id: []byte(rand.Text()[:16])}
	for wait := (backoff.Backoff{Min: 200 * time.Millisecond, Max: 2 * time.Second}); ctx.Err() == nil; wait.Wait(ctx) {
		_ = s.streamHealth(ctx, counting, &wait) // Status shows that there is no stream
		s.record(func(t *Status) { t.HealthReplica = "" })
	}
}

// streamHealth runs the health stream, and the streams that share its connection, until it ends.
func (s *Sidecar) streamHealth(ctx context.Context, counting *counting, wait *backoff.Backoff) error {
	var shared sync.WaitGroup
	defer shared.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := s.uplink.Acquire()
	if err != nil {
		return err
	}
	defer conn.Release()
	shared.Go(func() {
		select {
		case <-conn.Replaced():
			cancel() // the next stream opens within the control plane's grace period
		case <-ctx.Done():
		}
	})
	reports, err := workloadrpc.NewHealthClient(conn.Client).Report(ctx)
	if err != nil {
		return err
	}
	wait.Reset()
	s.record(func(t *Status) { t.HealthReplica = replicaOf(reports.Context()) })
	shared.Go(func() {
		for range s.changed.Watch(ctx) {
			_ = reports.Send(s.healthReport()) // Recv reports a broken stream
		}
	})
	sendMetrics := func(ctx context.Context, conn *grpc.ClientConn) error { return s.sendMetrics(ctx, conn, counting) }
	for _, run := range []func(context.Context, *grpc.ClientConn) error{awaitInspection, awaitTap, sendMetrics, s.sendSpans} {
		shared.Go(func() {
			for wait := (backoff.Backoff{Min: time.Second, Max: 30 * time.Second}); status.Code(run(ctx, conn.Client)) != codes.Unimplemented && wait.Wait(ctx); {
			}
		})
	}
	for {
		ack, err := reports.Recv()
		if err != nil {
			return err
		}
		if ack.GetUnrecorded() != "" && len(s.orders) == 0 {
			s.orders <- ack // this is the only sender
		}
	}
}

func (s *Sidecar) healthReport() *workloadpb.HealthReport {
	id, ready, state := s.identity.Load(), !s.unready.Load(), workloadpb.PortHealth_STATE_DOWN
	if ready {
		state = workloadpb.PortHealth_STATE_UP
	}
	return &workloadpb.HealthReport{
		Ready: ready, Ports: []*workloadpb.PortHealth{{Port: Port, State: state}},
		Secrets: &workloadpb.Secrets{Anchors: id.anchors[:], Serial: identity.Serial(id.certificate.Leaf)},
	}
}

// renew replaces a certificate that the control plane has no record of, until ctx ends.
func (s *Sidecar) renew(ctx context.Context) {
	for {
		var order *workloadpb.HealthAck
		select {
		case order = <-s.orders:
		case <-ctx.Done():
			return
		}
		pause := mathrand.N(time.Duration(order.GetWithinMs()+1) * time.Millisecond)
		for ; identity.Serial(s.identity.Load().certificate.Leaf) == order.GetUnrecorded() && backoff.Sleep(ctx, pause); pause = 2 * time.Second {
			next, err := s.identity.Load().issue(ctx, s.config.ControlPlane, &workloadpb.IssueRequest{})
			if err != nil {
				continue
			}
			s.identity.Store(next)
			s.record(func(t *Status) { t.Renewals++ })
			if s.changed.Ring(); len(s.renewed) == 0 {
				s.renewed <- struct{}{} // this is the only sender
			}
		}
	}
}

// awaitInspection holds an inspection stream open. It answers nothing.
func awaitInspection(ctx context.Context, conn *grpc.ClientConn) error {
	questions, err := workloadrpc.NewInspectionClient(conn).Inspect(ctx)
	for err == nil {
		_, err = questions.Recv()
	}
	return err
}

// awaitTap holds a tap stream open. It sends no events.
func awaitTap(ctx context.Context, conn *grpc.ClientConn) error {
	wishes, err := workloadrpc.NewTapClient(conn).Tap(ctx)
	for err == nil {
		_, err = wishes.Recv()
	}
	return err
}
