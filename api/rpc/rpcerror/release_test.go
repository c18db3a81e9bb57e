package rpcerror_test

import (
	"context"
	"net"
	"strconv"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
)

func TestServerRejectsUnsupportedReleases(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	seen := make(chan int, 8)
	observe := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		release, _ := rpcerror.ReleaseOf(ctx)
		seen <- release
		return handle(ctx, request)
	}
	server := grpc.NewServer(append(rpcerror.CheckRelease("this client"), grpc.UnaryInterceptor(observe))...)
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { _ = server.Serve(listener) }() // Stop ends it
	defer server.Stop()

	for _, test := range []struct {
		options []grpc.DialOption
		sent    int
		want    int
		code    string
	}{
		{options: rpcerror.ClientOptions(), want: version.Release},
		{want: version.Unannounced},
		{sent: version.Release + 1, want: version.Release + 1},
		{sent: version.Release + 2, want: version.Release + 2, code: version.CodeUnsupported},
		{sent: version.Release - 2, want: version.Release - 2, code: version.CodeUnsupported},
	} {
		conn, err := grpc.NewClient(listener.Addr().String(), append(test.options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		ctx, client := t.Context(), healthpb.NewHealthClient(conn)
		if test.sent != 0 {
			ctx = metadata.AppendToOutgoingContext(ctx, "isthmus-release", strconv.Itoa(test.sent))
		}
		var header metadata.MD
		_, err = client.Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Header(&header))
		if got := rpcerror.ServerRelease(header); err == nil && got != version.Release {
			t.Errorf("the server announces release %d", got)
		}
		if got := <-seen; got != test.want {
			t.Errorf("the server saw release %d, want %d", got, test.want)
		}
		if got := hint.CodeOf(rpcerror.Error(err)); got != test.code {
			t.Errorf("release %d: the call ended with %v, want code %q", test.want, err, test.code)
		}
		stream, err := client.Watch(ctx, &healthpb.HealthCheckRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if got := hint.CodeOf(rpcerror.Error(err)); got != test.code {
			t.Errorf("release %d: the stream ended with %v, want code %q", test.want, err, test.code)
		}
	}
}
