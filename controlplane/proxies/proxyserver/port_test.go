//go:build integration

package proxyserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/proxies/balance"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/testport"
)

func TestDrainedPortEndsStreamsAndRefusesUntilOpened(t *testing.T) {
	log, at := slog.New(slog.DiscardHandler), testport.Reserve(t).String()
	p := &Port{
		config: Config{Socket: filepath.Join(t.TempDir(), "s"), Listen: at}, guard: transport.NewGuard(transport.Bounds{}, log),
		balancer: balance.New(log), requests: make(chan portRequest),
	}
	started := make(chan struct{})
	p.server = grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		p.identified(stream.Context(), mesh.ProxyID{Kind: mesh.Sidecar, Instance: fmt.Sprintf("%p", stream)})
		started <- struct{}{}
		<-stream.Context().Done()
		return nil
	}))
	ctx, cancel := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- p.run(ctx) }()
	connect := func() <-chan error {
		conn, err := grpc.NewClient("passthrough:///"+at, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		ended := make(chan error, 1)
		go func() { ended <- conn.Invoke(ctx, "/test/Stream", &emptypb.Empty{}, &emptypb.Empty{}) }()
		select {
		case <-started:
		case err := <-ended:
			t.Fatalf("the open port does not serve: %v", err)
		}
		return ended
	}
	// The balancer's drain leaves the port open, so it ends the stream only if it knows the proxy's connection.
	for name, drain := range map[string]func(context.Context){"port": p.Drain, "balancer": p.balancer.Drain} {
		p.Open(ctx)
		ended := connect()
		drain(ctx)
		if err := <-ended; status.Code(err) != codes.Unavailable {
			t.Errorf("%s: the stream ended with %v", name, err)
		}
		if _, err := net.Dial("tcp", at); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s: connecting after the drain: %v", name, err)
		}
		p.Close(ctx)
	}
	cancel()
	if err := <-ran; err != nil {
		t.Error(err)
	}
}
