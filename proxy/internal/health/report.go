package health

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/internal/backoff"
)

// Stream runs one RPC on a connection to the control plane, until it fails or ctx ends.
type Stream = func(ctx context.Context, conn *grpc.ClientConn) error

// Reporter sends a Monitor's reports to the control plane.
type Reporter struct {
	Monitor *Monitor
	Dial    func() (*grpc.ClientConn, error)
	// OnAck receives each response, from one goroutine at a time.
	OnAck func(*workload.HealthAck)
	// Shared streams use the connection of the health stream. Each is retried unless the control plane does not implement it.
	Shared []Stream
}

// Run tells the control plane what the Monitor finds: when the stream is new and after every change. Without a
// control plane it tries again for ever.
func (h Reporter) Run(ctx context.Context) error {
	wait := backoff.Backoff{Min: 200 * time.Millisecond, Max: 2 * time.Second}
	for {
		_ = h.stream(ctx, &wait) // the xDS proxy has said that the control plane is away
		if !wait.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// stream reports on one stream until it ends.
func (h Reporter) stream(ctx context.Context, wait *backoff.Backoff) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := h.Dial()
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
	for _, shared := range h.Shared {
		beside.Go(func() { again(ctx, func() error { return shared(ctx, conn) }) })
	}
	changed := h.Monitor.changed.Watch(ctx)
	var last *workload.HealthReport
	for {
		select {
		case <-changed:
		case err := <-ended:
			return err
		}
		now := h.Monitor.report.Load()
		if now == nil || proto.Equal(last, now) {
			continue
		}
		if err := stream.Send(now); err != nil {
			cancel()
			return <-ended
		}
		last = now
		wait.Reset()
	}
}

// lasted is the age from which a shared stream has worked. One that a replica relays ends at each change of leader.
const lasted = 5 * time.Second

// again has the control plane told until ctx ends, or it is of an earlier release that does not know what this is.
func again(ctx context.Context, tell func() error) {
	wait := backoff.Backoff{Min: time.Second, Max: 30 * time.Second}
	for {
		start := time.Now()
		if status.Code(tell()) == codes.Unimplemented {
			return
		}
		if time.Since(start) >= lasted {
			wait.Reset()
		}
		if !wait.Wait(ctx) {
			return
		}
	}
}

func (h Reporter) answers(ctx context.Context, stream grpc.BidiStreamingClient[workload.HealthReport, workload.HealthAck]) error {
	for {
		ack, err := stream.Recv()
		if err != nil {
			return err
		}
		if ack.Drain {
			h.Monitor.Drain(ctx)
		}
		if ack.StopAccepting {
			h.Monitor.stopAccepting(ctx)
		}
		h.OnAck(ack)
	}
}
