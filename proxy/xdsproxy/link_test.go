package xdsproxy

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds/stream"
)

// headersOnly is a control plane that sends no response.
type headersOnly struct {
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	serves bool
}

func (s headersOnly) DeltaAggregatedResources(client stream.ServerStream) error {
	if !s.serves {
		return status.Error(codes.Unauthenticated, "unknown proxy")
	}
	return client.SendHeader(nil)
}

func TestProxyIsConnectedWithoutAResponseUnlessRejected(t *testing.T) {
	for _, serves := range []bool{true, false} {
		socket, server := filepath.Join(t.TempDir(), "s"), grpc.NewServer()
		discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, headersOnly{serves: serves})
		go server.Serve(proxytest.Must(net.Listen("unix", socket))(t))
		defer server.Stop()
		h := &Proxy{link: newLink(&transport.Uplink{Dial: localPlane{socket: socket}.Dial}, 0, slog.New(slog.DiscardHandler))}
		h.link.connect(t.Context())
		defer h.link.close()
		if opened := <-h.link.events; opened.stream == nil {
			t.Fatal(opened.err)
		}
		if h.take(<-h.link.events); h.Connected() != serves {
			t.Errorf("the control plane serves: %t; the proxy is connected: %t", serves, h.Connected())
		}
	}
}
