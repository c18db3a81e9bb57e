package forward

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
)

type dial = func(context.Context, string) (net.Conn, error)

// replica is a Forwarder whose clients and tunnels are pipes.
type replica struct {
	*Forwarder
	clients map[Service]*netlisten.Queue
	tunnels *netlisten.Queue
	stop    func()
}

func start(t *testing.T, name string, dial dial) *replica {
	r := &replica{clients: map[Service]*netlisten.Queue{}, tunnels: netlisten.NewQueue(netlisten.QueueAddr("tunnels"))}
	listeners := map[Service]net.Listener{}
	for _, service := range []Service{Metrics, Gateway, Observers} {
		r.clients[service] = netlisten.NewQueue(netlisten.QueueAddr(name))
		listeners[service] = r.clients[service]
	}
	r.Forwarder = New(Config{
		Name: name, Listeners: listeners, Origin: platform.Origin{MetricsSocket: name}, Hosts: func() []string { return []string{name} }, Dial: dial, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(t.Context())
	var parts sync.WaitGroup
	parts.Go(func() { _ = r.Run(ctx) })
	parts.Go(func() { r.Receive(ctx, r.tunnels) })
	r.stop = func() { cancel(); parts.Wait() }
	t.Cleanup(r.stop)
	return r
}

func connect(q *netlisten.Queue) net.Conn {
	client, server := net.Pipe()
	q.Offer(context.Background(), server)
	return client
}

func noLeader(context.Context, string) (net.Conn, error) { return nil, errors.New("no leader") }

// echoed checks that a client's first bytes reach the leader's server and return, and gives the origin that the server saw.
func echoed(t *testing.T, client net.Conn, server net.Listener) *platform.Origin {
	t.Helper()
	go client.Write([]byte("ping"))
	conn, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.CopyN(conn, conn, 4); conn.Close() }()
	if text, err := io.ReadAll(client); string(text) != "ping" || err != nil {
		t.Errorf("the client read %q, %v", text, err)
	}
	return conn.RemoteAddr().(*platform.Origin)
}

func TestClientOutlastsAFrozenLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, frozen := start(t, "leader", noLeader), true
		follower := start(t, "follower", func(context.Context, string) (net.Conn, error) {
			if frozen {
				frozen = false
				conn, _ := net.Pipe()
				return conn, nil
			}
			return connect(leader.tunnels), nil
		})
		origin := echoed(t, connect(follower.clients[Observers]), leader.Listener(Observers))
		if origin.MetricsSocket != "follower" || len(origin.Hosts) != 1 || origin.Hosts[0] != "follower" {
			t.Errorf("the leader sees %+v, want the follower's paths and names", origin)
		}
	})
}

func TestWaitingClientIsServedAfterPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "replica", noLeader)
		client := connect(r.clients[Metrics])
		time.Sleep(leaderWait / 2)
		if origin := echoed(t, client, r.Listener(Metrics)); origin.MetricsSocket != "replica" {
			t.Errorf("the server sees %+v", origin)
		}
	})
}

func TestClientsLearnThatThereIsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const want = "replica lonely cannot reach a leader"
		r := start(t, "lonely", noLeader)
		conn, err := grpc.NewClient("passthrough:///admin", append(rpcerror.ClientOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return connect(r.clients[Gateway]), nil }))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = adminrpc.NewLocalGatewayClient(conn).RegisterGateway(t.Context(), &adminpb.RegisterWorkloadRequest{})
		if hint.CodeOf(err) != exit.CodeUnreachable || !strings.Contains(err.Error(), want) || hint.Of(err) == "" {
			t.Errorf("gRPC: %v, code %q, hint %q", err, hint.CodeOf(err), hint.Of(err))
		}

		client := http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return connect(r.clients[Metrics]), nil }}}
		response, err := client.Post("http://metrics/api/v1/query", "text/plain", strings.NewReader("query=1"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), want) {
			t.Errorf("HTTP: %s: %s", response.Status, body)
		}

		if text, err := io.ReadAll(connect(r.clients[Observers])); len(text) > 0 || err != nil {
			t.Errorf("a TLS port sent %q, %v; want it closed", text, err)
		}
	})
}

func TestLeaderRejectsInvalidHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := start(t, "leader", noLeader)
		follower := start(t, "follower", func(context.Context, string) (net.Conn, error) { return connect(leader.tunnels), nil })
		for _, h := range []header{{Service: "of a later release", Origin: &platform.Origin{}}, {Service: Admin}} {
			if _, err := follower.openTunnel(t.Context(), h); err == nil {
				t.Errorf("%+v was confirmed", h)
			}
		}
	})
}

func TestShutdownClosesForwardedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := start(t, "leader", noLeader)
		follower := start(t, "follower", func(context.Context, string) (net.Conn, error) { return connect(leader.tunnels), nil })
		client := connect(follower.clients[Metrics])
		server, err := leader.Listener(Metrics).Accept()
		if err != nil {
			t.Fatal(err)
		}
		follower.stop()
		for _, conn := range []net.Conn{client, server} {
			if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("got %v, want EOF", err)
			}
		}
	})
}
