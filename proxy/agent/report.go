package agent

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workload"
)

// reportHealth tells the control plane what watch finds: when the stream is new and after every change. Without a
// control plane it tries again for ever.
func (h *health) reportHealth(ctx context.Context) error {
	wait := backoff{least: 200 * time.Millisecond, most: 2 * time.Second}
	for {
		_ = h.stream(ctx, &wait) // the hub has said that the control plane is away
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait.next()):
		}
	}
}

// stream reports on one stream until it ends. Its connection serves the control plane's questions as well, and what is counted.
func (h *health) stream(ctx context.Context, wait *backoff) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := dial(h.agent.sockets.workload, h.agent.identity.present)
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := workloadrpc.NewHealthClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- h.answers(ctx, stream) }()
	beside.Go(func() { h.agent.inspect(ctx, conn) })
	beside.Go(func() {
		again(ctx, func() error { return h.agent.collector.Report(ctx, workloadrpc.NewTrafficClient(conn)) })
	})
	beside.Go(func() {
		again(ctx, func() error { return h.agent.signals.Tell(ctx, workloadrpc.NewSignalsClient(conn)) })
	})
	beside.Go(func() { h.agent.tap(ctx, conn) })
	changed := h.changed.Watch(ctx)
	var last *workload.HealthReport
	for {
		select {
		case <-changed:
		case err := <-ended:
			return err
		}
		now := h.report.Load()
		if now == nil || proto.Equal(last, now) {
			continue
		}
		if err := stream.Send(now); err != nil {
			cancel()
			return <-ended
		}
		last = now
		wait.reset()
	}
}

// again has the control plane told until ctx ends, or it is of an earlier release that does not know what this is.
func again(ctx context.Context, tell func() error) {
	wait := backoff{least: time.Second, most: 30 * time.Second}
	for kindOf(tell()) != codes.Unimplemented {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.next()):
		}
	}
}

func (h *health) answers(ctx context.Context, stream grpc.BidiStreamingClient[workload.HealthReport, workload.HealthAck]) error {
	for {
		ack, err := stream.Recv()
		if err != nil {
			return err
		}
		if ack.Drain {
			h.agent.drain(ctx)
		}
		if ack.Epoch > 0 || ack.Unrecorded != "" {
			h.agent.identity.order(order{basis: basisOf(ack.RootId, ack.Epoch), unrecorded: ack.Unrecorded, within: time.Duration(ack.WithinMs) * time.Millisecond})
		}
	}
}
