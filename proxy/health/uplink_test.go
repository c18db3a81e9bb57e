package health

import (
	"context"
	"net"
	"path/filepath"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds/stream"
)

// floodingPlane sends xDS without end. It responds to each health report with its message.
type floodingPlane struct {
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	workloadrpc.UnimplementedHealthServer
}

func (floodingPlane) DeltaAggregatedResources(client stream.ServerStream) error {
	for large := (&discoveryv3.DeltaDiscoveryResponse{Nonce: string(make([]byte, 2<<20))}); ; {
		if err := client.Send(large); err != nil {
			return err
		}
	}
}

func (floodingPlane) Report(client workloadrpc.Health_ReportServer) error {
	for {
		report, err := client.Recv()
		if err == nil {
			err = client.Send(&workloadpb.HealthAck{Unrecorded: report.GetMessage()})
		}
		if err != nil {
			return err
		}
	}
}

func TestXDSPushDoesNotBlockHealthReportsOrOrders(t *testing.T) {
	socket, server := filepath.Join(t.TempDir(), "s"), grpc.NewServer(stream.ServerOptions()...)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, floodingPlane{})
	workloadrpc.RegisterHealthServer(server, floodingPlane{})
	listener := proxytest.Must(net.Listen("unix", socket))(t)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	dials := 0
	link := &transport.Uplink{Dial: func() (*grpc.ClientConn, error) {
		dials++
		return grpc.NewClient("unix:"+socket, append(stream.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	}}
	conn := proxytest.Must(link.Acquire())(t)
	defer conn.Release()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	push := proxytest.Must(discoveryv3.NewAggregatedDiscoveryServiceClient(conn.Client).DeltaAggregatedResources(ctx))(t)
	proxytest.Must(push.Recv())(t)

	acks, monitor := make(chan string, 1), &Monitor{}
	reporter := Reporter{Monitor: monitor, Uplink: link, OnAck: func(a *workloadpb.HealthAck) { acks <- a.GetUnrecorded() }}
	go func() { _ = reporter.Run(ctx) }()
	exchange := func(when string) {
		for _, message := range []string{when + " 1", when + " 2", when + " 3"} {
			monitor.report.Store(&workloadpb.HealthReport{Message: message})
			monitor.changed.Ring()
			if got := <-acks; got != message {
				t.Fatalf("got a response to %q, want one to %q", got, message)
			}
		}
	}
	exchange("while the agent reads no xDS")
	go func() {
		for err := error(nil); err == nil; {
			_, err = push.Recv()
		}
	}()
	exchange("while xDS fills the connection")
	if dials != 1 {
		t.Errorf("%d connections, want 1", dials)
	}
}
