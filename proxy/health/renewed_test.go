package health

import (
	"context"
	"crypto/x509"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/proxytest"
)

// healthStreams passes on the context of each health stream.
type healthStreams struct {
	workloadrpc.UnimplementedHealthServer
	opened chan context.Context
}

func (s healthStreams) Report(stream workloadrpc.Health_ReportServer) error {
	s.opened <- stream.Context()
	<-stream.Context().Done()
	return nil
}

func TestSharedStreamsMoveToTheRenewedCertificate(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server, streams := grpc.NewServer(), healthStreams{opened: make(chan context.Context, 8)}
	workloadrpc.RegisterHealthServer(server, streams)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	var leaf atomic.Pointer[x509.Certificate]
	leaf.Store(&x509.Certificate{Raw: []byte("first")})
	attempts := make(chan *grpc.ClientConn)
	reporter := Reporter{
		Monitor: &Monitor{},
		Uplink: &transport.Uplink{Leaf: leaf.Load, Dial: func() (*grpc.ClientConn, error) {
			return grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
		}},
		Shared: []Stream{func(ctx context.Context, conn *grpc.ClientConn) error {
			select {
			case attempts <- conn:
			case <-ctx.Done():
			}
			return status.Error(codes.Unauthenticated, "certificate has expired")
		}},
	}
	go func() { _ = reporter.Run(t.Context()) }()

	first, firstStream := <-attempts, <-streams.opened
	if <-attempts != first {
		t.Fatal("the agent reconnected although it has no other certificate")
	}
	leaf.Store(&x509.Certificate{Raw: []byte("renewed")})
	// The first of these attempts may be the one that notices the renewal.
	current := <-attempts
	if current == first {
		current = <-attempts
	}
	if current == first {
		t.Fatal("the agent still uses the connection with the expired certificate")
	}
	<-streams.opened
	if firstStream.Err() != nil {
		t.Error("the first health stream ended before the second began")
	}
}

func TestInspectionStaysOpenUntilItsSuccessorIs(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener := proxytest.Must(net.Listen("unix", socket))(t)
	server := grpc.NewServer()
	workloadrpc.RegisterHealthServer(server, floodingPlane{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	inspections, monitor := make(chan context.Context), &Monitor{}
	link := &transport.Uplink{Dial: func() (*grpc.ClientConn, error) {
		return grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}}
	reporter := Reporter{Monitor: monitor, Uplink: link, OnAck: func(*workloadpb.HealthAck) {}}
	reporter.Inspect = func(ctx context.Context, _ *grpc.ClientConn) error {
		inspections <- ctx
		<-ctx.Done()
		return ctx.Err()
	}
	go func() { _ = reporter.Run(t.Context()) }()
	first := <-inspections

	// The xDS stream moves to another connection, as it does after a renewal.
	old := proxytest.Must(link.Acquire())(t)
	old.Retire()
	old.Release()
	next := proxytest.Must(link.Acquire())(t)
	defer next.Release()
	next.Confirm()
	second := <-inspections
	if first.Err() != nil {
		t.Fatal("the first inspection stream ended before the second began")
	}
	monitor.report.Store(&workloadpb.HealthReport{Ready: true})
	monitor.changed.Ring()
	<-first.Done()
	if second.Err() != nil {
		t.Error("the second inspection stream ended with the first")
	}
}
