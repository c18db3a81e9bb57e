package kubernetes

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"golang.org/x/sync/semaphore"
	discoveryv1 "k8s.io/api/discovery/v1"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/netlisten"
)

// teamTokens accepts the tokens NAMESPACE:LIFETIME.
type teamTokens struct{}

func (teamTokens) ReviewTeam(_ context.Context, token string) (string, time.Time, error) {
	namespace, text, _ := strings.Cut(token, ":")
	lifetime, err := time.ParseDuration(text)
	if err != nil {
		return "", time.Time{}, kube.ErrToken
	}
	return namespace, time.Now().Add(lifetime), nil
}

func (teamTokens) RecordedLeader(context.Context) ([]discoveryv1.Endpoint, error) {
	return []discoveryv1.Endpoint{{Addresses: []string{"127.0.0.1"}}}, nil
}

func TestFollowerPassesTeamsToTheLeader(t *testing.T) {
	newPort := func() *teamPort {
		return &teamPort{
			api: teamTokens{}, log: slog.New(slog.DiscardHandler), handshakes: semaphore.NewWeighted(1), leader: &atomic.Pointer[netlisten.Queue]{},
		}
	}
	leading, following, queue := newPort(), newPort(), netlisten.NewQueue(netlisten.QueueAddr("teams"))
	leader, follower := httptest.NewTLSServer(leading), httptest.NewServer(following)
	defer leader.Close()
	defer follower.Close()
	_, following.port, _ = net.SplitHostPort(leader.Listener.Addr().String())
	following.certificate = func() *tls.Certificate { return &tls.Certificate{Leaf: leader.Certificate()} }
	dial := func(tokens string, want int) *websocket.Conn {
		t.Helper()
		socket, response, err := websocket.DefaultDialer.Dial("ws://"+follower.Listener.Addr().String(), http.Header{kube.TeamHeader: {tokens}})
		if response == nil || response.StatusCode != want {
			t.Fatalf("tokens %q: response %v, %v; want status %d", tokens, response, err, want)
		}
		_ = response.Body.Close()
		return socket
	}
	dial("shop:1h", http.StatusServiceUnavailable) // the recorded leader does not lead
	leading.leader.Store(queue)
	dial("", http.StatusBadRequest)
	dial("shop:1h forged", http.StatusBadRequest)

	socket := dial("shop:1h web:1s", http.StatusSwitchingProtocols)
	defer func() { _ = socket.Close() }()
	conn, err := queue.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if got := conn.RemoteAddr().(scope.Peer).Scope; got != scope.Of("shop", "web") {
		t.Errorf("the connection has the namespaces %v, want shop and web", got.Namespaces())
	}
	if _, err := io.Copy(io.Discard, kube.TeamConn(socket, nil)); err == nil { // returns when the first token expires
		t.Error("the connection ended normally, want it cut off")
	}
}
