package replica

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/controlplane/replica/mirror"
	"isthmus.dev/isthmus/controlplane/world"
)

func TestLateHeartbeatsDoNotCountAsContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner := world.New(world.Config{})
		go func() { _ = owner.Run(t.Context()) }()
		near, far := net.Pipe()
		defer far.Close()
		f := &Follower{backend: newBackend(nil), config: Config{State: mirror.New(owner), Server: &proxyserver.Server{}, Log: slog.New(slog.DiscardHandler)}}
		s, leader := &session{Follower: f, stream: newStream[update, report](near), start: time.Now()}, newStream[report, update](far)
		time.Sleep(time.Minute) // frozen
		go func() { _ = s.receive(t.Context(), nil) }()
		for _, step := range []struct {
			update
			want time.Time
		}{
			{update{Confirmed: time.Second}, time.Time{}},
			{update{Complete: true}, s.start.Add(time.Second)},
			{update{Confirmed: time.Minute}, time.Now()},
		} {
			if err := leader.send(&step.update); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); !f.backend.heard.Load().Equal(step.want) {
				t.Errorf("after %+v the last contact is %v, want %v", step.update, f.backend.heard.Load(), step.want)
			}
		}
	})
}

func TestStreamFailsIfThePeerStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		if err := newStream[update, report](near).send(&report{}); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestForwardedConnectionsEndWithTheSession(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var server LinkServer
	leader, tunnels := NewAnnouncement("leader", l.Addr().(*net.TCPAddr).AddrPort()), server.Listener("tunnel")
	go func() { _ = server.Serve(t.Context(), l, leader, slog.New(slog.DiscardHandler)) }()
	alive, lose := context.WithCancel(t.Context())
	defer lose()
	f := &Follower{}
	f.session.Store(&session{leader: leader, alive: alive})
	conn, err := f.Dial(t.Context(), "tunnel")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	silent, err := tunnels.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	lose()
	if _, err := io.ReadAll(conn); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, want a closed connection", err)
	}
}

func TestLeaderIssuesFirstCertificatesNearALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, relayed := world.New(world.Config{}), errors.New("relayed")
		go func() { _ = owner.Run(t.Context()) }()
		near, far := net.Pipe()
		defer far.Close()
		f := &Follower{
			backend: newBackend(func(context.Context) (*grpc.ClientConn, error) { return nil, relayed }),
			config:  Config{State: mirror.New(owner), Server: &proxyserver.Server{}, Log: slog.New(slog.DiscardHandler)},
		}
		s, leader := &session{Follower: f, stream: newStream[update, report](near), start: time.Now()}, newStream[report, update](far)
		go func() { _ = s.receive(t.Context(), nil) }()
		for _, u := range []update{{Complete: true}, {Confirmed: 1, LedgerNearLimit: true}, {Confirmed: 2}} {
			if err := leader.send(&u); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			for _, token := range []string{"first", ""} {
				request := &workloadpb.IssueRequest{ServiceAccountToken: token}
				_, err := f.backend.Issue(t.Context(), request, workloadrpc.UnimplementedIdentityServer{})
				if want := u.LedgerNearLimit && token != ""; errors.Is(err, relayed) != want {
					t.Errorf("token %q after %+v: got %v, want relayed: %t", token, u, err, want)
				}
			}
		}
	})
}
