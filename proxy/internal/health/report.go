package health

import (
	"context"
	"crypto/x509"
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
	// Leaf returns the certificate that a new connection presents. If it is nil, a working connection is never replaced.
	Leaf func() *x509.Certificate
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

// handOver is how long a replaced connection stays open, so that the control plane does not take the workload for gone.
const handOver = 10 * time.Second

// stream reports on one stream until it ends, or until its connection must be replaced.
//
// The control plane verifies a connection's certificate for each new RPC. Once that certificate has expired, or its root CA
// is retired, the health stream continues, but shared streams need a connection with the renewed certificate.
func (h Reporter) stream(ctx context.Context, wait *backoff.Backoff) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	renewed := h.watchLeaf()
	conn, err := h.Dial()
	if err != nil {
		return err
	}
	open, hangUp := context.WithCancel(ctx)
	context.AfterFunc(open, func() { conn.Close() })
	var linger time.Duration
	defer func() { time.AfterFunc(linger, hangUp) }()
	stream, err := workloadrpc.NewHealthClient(conn).Report(open)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outdated := make(chan error, len(h.Shared))
	ended := make(chan error, 1)
	go func() { ended <- h.answers(ctx, stream) }()
	for _, shared := range h.Shared {
		beside.Go(func() {
			again(ctx, func() error {
				err := shared(ctx, conn)
				if status.Code(err) == codes.Unauthenticated && renewed() {
					outdated <- err
					<-ctx.Done()
				}
				return err
			})
		})
	}
	changed := h.Monitor.changed.Watch(ctx)
	var last *workload.HealthReport
	for {
		select {
		case <-changed:
		case err := <-ended:
			return err
		case err := <-outdated:
			linger = handOver
			return err
		}
		now := h.Monitor.report.Load()
		if now == nil || proto.Equal(last, now) {
			continue
		}
		if err := stream.Send(now); err != nil {
			hangUp()
			return <-ended
		}
		last = now
		wait.Reset()
	}
}

// watchLeaf returns a function that reports whether the certificate has been renewed since.
func (h Reporter) watchLeaf() (renewed func() bool) {
	if h.Leaf == nil {
		return func() bool { return false }
	}
	first := h.Leaf()
	return func() bool { return !h.Leaf().Equal(first) }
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
