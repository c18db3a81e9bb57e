package tunnel

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/mesh"
)

// removingService runs a function as its only RPC.
type removingService struct {
	healthpb.UnimplementedHealthServer
	run func() error
}

func (s removingService) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	return &healthpb.HealthCheckResponse{}, s.run()
}

func TestReplyToRemovedMember(t *testing.T) {
	for _, tt := range []struct {
		name               string
		protected          bool
		fails              bool
		grace              time.Duration
		wantReply, wantEnd bool
	}{
		{name: "the reply is delivered", protected: true, grace: time.Hour, wantReply: true},
		{name: "a client that stays is cut off after the grace period", protected: true, grace: 0, wantEnd: true},
		{name: "a failed RPC gets no grace period", protected: true, fails: true, grace: time.Hour, wantEnd: true},
		{name: "other RPCs get no grace period", grace: time.Hour, wantEnd: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var trust atomic.Pointer[mesh.Trust]
			f := newFixture(t, func(c *Config) { c.Trust = trust.Load })
			f.server.replyGrace = tt.grace
			trust.Store(f.trust)
			server := grpc.NewServer(grpc.Creds(Credentials()), grpc.UnaryInterceptor(f.server.ProtectReplies(func(string) bool { return tt.protected })))
			healthpb.RegisterHealthServer(server, removingService{run: func() error {
				without := *f.trust
				without.Members = without.Members[:1]
				trust.Store(&without)
				f.server.TrustChanged()
				if tt.fails {
					return errors.New("evicted meanwhile")
				}
				return nil
			}})
			go server.Serve(f.server.Sync())
			defer server.Stop()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			caller, bystander := f.connect(ctx, t), f.connect(ctx, t)

			_, err := healthpb.NewHealthClient(caller).Check(ctx, &healthpb.HealthCheckRequest{})
			if tt.wantReply && err != nil {
				t.Errorf("the reply was lost: %v", err)
			}
			if tt.wantEnd && !caller.WaitForStateChange(ctx, connectivity.Ready) {
				t.Error("the caller's connection stayed open")
			}
			if !bystander.WaitForStateChange(ctx, connectivity.Ready) {
				t.Error("the former member's other connection stayed open")
			}
		})
	}
}

// connect returns a ready gRPC connection from west to east.
func (f *fixture) connect(ctx context.Context, t *testing.T) *grpc.ClientConn {
	t.Helper()
	conn, err := f.dialer.Dial(ctx, east, mesh.ALPNSync)
	if err != nil {
		t.Fatal(err)
	}
	client, err := Client(conn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	client.Connect()
	for state := client.GetState(); state != connectivity.Ready; state = client.GetState() {
		if !client.WaitForStateChange(ctx, state) {
			t.Fatalf("the connection is %v", state)
		}
	}
	return client
}

func TestDrainingConnectionAcceptsNoInput(t *testing.T) {
	accepted := make(chan net.Conn, 1)
	f := newFixture(t, func(c *Config) { c.Gossip = func(_ mesh.ClusterName, conn net.Conn) { accepted <- conn } })
	client, err := f.dialer.Dial(t.Context(), east, mesh.ALPNGossip)
	if err != nil {
		t.Fatal(err)
	}
	conn := (<-accepted).(*established)
	defer conn.Close()
	conn.place.replies.begin()
	conn.place.replies.close(conn.place.conn, time.Hour)
	if _, err := client.Write([]byte("another request")); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if got, _ := io.ReadAll(conn); len(got) > 0 {
		t.Errorf("read %q from a former member", got)
	}
}
