package health

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
)

// Stream runs one RPC on a connection to the control plane, until it fails or ctx ends.
type Stream = func(ctx context.Context, conn *grpc.ClientConn) error

// Reporter sends a Monitor's reports to the control plane.
type Reporter struct {
	Monitor *Monitor
	Uplink  *transport.Uplink
	// OnAck receives each response, from one goroutine at a time.
	OnAck func(*workloadpb.HealthAck)
	// Shared streams use the connection of the health stream. Each is retried unless the control plane does not implement it.
	Shared []Stream
	// Inspect, if set, is a shared stream that stays open on a replaced connection for as long as the health stream does, so that
	// the control plane can always reach the proxy. It may therefore run on two connections at once.
	Inspect Stream
}

// Run tells the control plane what the Monitor finds: when the stream is new and after every change. Without a
// control plane it tries again for ever.
func (h Reporter) Run(ctx context.Context) error {
	wait := backoff.Backoff{Min: 200 * time.Millisecond, Max: 2 * time.Second}
	endPrevious := func() {}
	for {
		open, end := context.WithCancel(ctx)
		err := h.stream(open, &wait, endPrevious) // the xDS proxy has said that the control plane is away
		if errors.Is(err, errMoving) {
			endPrevious = sync.OnceFunc(func() { time.AfterFunc(overlap, end) })
			time.AfterFunc(handOver, end)
			continue
		}
		end()
		if !wait.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// A replaced health stream stays open, so that the control plane does not take the workload for gone. It ends after handOver,
// or overlap after the first response on its successor. By then the successor's replica has passed the report to the leader.
const (
	handOver = 10 * time.Second
	overlap  = time.Second
)

// errMoving is the result of a stream that still works, but whose connection must be replaced.
var errMoving = errors.New("moving to another connection")

// stream reports on one stream until it ends, or until its connection must be replaced. The stream itself stays open until the
// context open ends. It calls answered when the control plane responds.
//
// The control plane verifies a connection's certificate for each new RPC. Once that certificate has expired, or its root CA
// is retired, the health stream continues, but shared streams need a connection with the renewed certificate.
func (h Reporter) stream(open context.Context, wait *backoff.Backoff, answered func()) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	conn, err := h.Uplink.Acquire()
	if err != nil {
		return err
	}
	context.AfterFunc(open, conn.Release)
	stream, err := workloadrpc.NewHealthClient(conn.Client).Report(open)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(open)
	defer cancel()
	outdated := make(chan struct{}, len(h.Shared)+1)
	ended := make(chan error, 1)
	go func() { ended <- h.answers(ctx, stream, answered) }()
	share := func(until context.Context, shared Stream) {
		again(ctx, func() error {
			err := shared(until, conn.Client)
			if status.Code(err) == codes.Unauthenticated && conn.Outdated() {
				outdated <- struct{}{}
				<-ctx.Done()
			}
			return err
		})
	}
	for _, shared := range h.Shared {
		beside.Go(func() { share(ctx, shared) })
	}
	if h.Inspect != nil {
		go share(open, h.Inspect)
	}
	changed := h.Monitor.changed.Watch(ctx)
	var last *workloadpb.HealthReport
	for {
		select {
		case <-changed:
		case err := <-ended:
			return err
		case <-outdated:
			return errMoving
		case <-conn.Replaced():
			return errMoving
		}
		now := h.Monitor.report.Load()
		if now == nil || proto.Equal(last, now) {
			continue
		}
		if err := stream.Send(now); err != nil {
			return <-ended // a failed Send ends the stream
		}
		last = now
		wait.Reset()
	}
}

// lasted is the age from which a shared stream has worked. One that a replica relays ends at each change of leader.
const lasted = 5 * time.Second

// again has the control plane told until ctx ends, or it does not serve this stream.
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

func (h Reporter) answers(ctx context.Context, stream grpc.BidiStreamingClient[workloadpb.HealthReport, workloadpb.HealthAck], answered func()) error {
	for {
		ack, err := stream.Recv()
		if err != nil {
			return err
		}
		answered()
		if ctx.Err() != nil {
			return ctx.Err() // the next stream gets the same orders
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
