package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"
	"golang.org/x/sync/semaphore"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/controlplane/inject/webhook"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/netlisten"
)

const (
	// teamHandshakes limits the API requests that unauthenticated clients cause at once.
	teamHandshakes = 4
	// teamHandshakeWithin limits the wait for one of those, and for its requests.
	teamHandshakeWithin = 10 * time.Second
	// forwardedHeader keeps a request from circling among followers.
	forwardedHeader = "Isthmus-Forwarded"
)

// teamAPI is the part of the API server that teamPort uses.
type teamAPI interface {
	ReviewTeam(ctx context.Context, token string) (namespace string, expires time.Time, err error)
	RecordedLeader(context.Context) ([]discoveryv1.Endpoint, error)
}

// teamPort accepts the connections of users who have only namespace permissions. It shares the webhook's port, which the API server
// reaches in every cluster. Only the leader verifies tokens; any other replica passes the request on unchanged.
type teamPort struct {
	api teamAPI
	// port is the webhook's, and certificate the one that all replicas present there.
	port        string
	certificate func() *tls.Certificate
	log         *slog.Logger
	handshakes  *semaphore.Weighted
	// leader is set while this replica serves the admin API.
	leader *atomic.Pointer[netlisten.Queue]
}

// teamRoutes returns what the webhook's server needs to serve teams.
func (p *Platform) teamRoutes(renewal *webhook.Renewal) map[string]http.Handler {
	if p.config.NoTeams {
		return nil
	}
	_, port, _ := net.SplitHostPort(p.config.WebhookListen) // the webhook listens there
	return map[string]http.Handler{"GET " + kube.TeamPath: &teamPort{
		api: p.client, port: port, certificate: renewal.Shown.Load, log: p.log,
		handshakes: semaphore.NewWeighted(teamHandshakes), leader: &p.teams,
	}}
}

func (t *teamPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	tokens := strings.Fields(r.Header.Get(kube.TeamHeader))
	if len(tokens) == 0 || len(tokens) > kube.MaxTeamTokens {
		refuseTeam(w, http.StatusBadRequest, fmt.Errorf("the request has %d tokens, expected 1 to %d", len(tokens), kube.MaxTeamTokens))
		return
	}
	var err error
	if queue := t.leader.Load(); queue != nil {
		err = t.accept(w, r, tokens, queue)
	} else {
		err = t.forward(w, r)
	}
	if errors.Is(err, kube.ErrToken) {
		refuseTeam(w, http.StatusBadRequest, err) // not 401, which would discard the user's own credentials
	} else if err != nil {
		refuseTeam(w, http.StatusServiceUnavailable, err)
	}
}

// handshake limits the API requests that a client causes before it is authenticated.
func (t *teamPort) handshake(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, teamHandshakeWithin)
	defer cancel()
	if err := t.handshakes.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("too many clients are connecting: %w", err)
	}
	defer t.handshakes.Release(1)
	return do(ctx)
}

// accept passes the connection to the admin API, and closes it when its first token expires.
func (t *teamPort) accept(w http.ResponseWriter, r *http.Request, tokens []string, queue *netlisten.Queue) error {
	var peer scope.Peer
	err := t.handshake(r.Context(), func(ctx context.Context) error {
		for i, token := range tokens {
			namespace, expires, err := t.api.ReviewTeam(ctx, token)
			if err != nil {
				return err
			}
			peer.Scope = peer.Union(scope.Of(namespace))
			if i == 0 || expires.Before(peer.Expires) {
				peer.Expires = expires
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	socket, err := (&websocket.Upgrader{Subprotocols: []string{kube.TeamProtocol}}).Upgrade(w, r, nil)
	if err != nil {
		t.log.Debug("cannot accept a team's connection", "err", err) // Upgrade has responded
		return nil
	}
	conn := expiring{kube.TeamConn(socket, peer), time.AfterFunc(time.Until(peer.Expires), func() { _ = socket.Close() })}
	if !queue.Offer(r.Context(), conn) {
		_ = conn.Close() // the client retries
	}
	return nil
}

// expiring is a connection with the timer that closes it.
type expiring struct {
	net.Conn
	timer *time.Timer
}

func (c expiring) Close() error {
	c.timer.Stop()
	return c.Conn.Close()
}

// forward proxies the request to the leader's webhook port.
func (t *teamPort) forward(w http.ResponseWriter, r *http.Request) error {
	var leaders []discoveryv1.Endpoint
	err := t.handshake(r.Context(), func(ctx context.Context) (err error) {
		leaders, err = t.api.RecordedLeader(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if len(leaders) == 0 || len(leaders[0].Addresses) == 0 || r.Header.Get(forwardedHeader) != "" {
		return errors.New("no leader has been elected yet")
	}
	shared, roots := t.certificate().Leaf, x509.NewCertPool()
	roots.AddCert(shared)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", net.JoinHostPort(leaders[0].Addresses[0], t.port)
			r.Out.Header.Set(forwardedHeader, "true")
		},
		Transport: &http.Transport{
			DialContext: (&net.Dialer{Timeout: 2 * time.Second}).DialContext, TLSHandshakeTimeout: teamHandshakeWithin, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: shared.DNSNames[0], MinVersion: tls.VersionTLS13},
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			refuseTeam(w, http.StatusServiceUnavailable, fmt.Errorf("connect to the leader: %w", err))
		},
	}
	proxy.ServeHTTP(w, r)
	return nil
}

// refuseTeam responds as the API server does, because the client cannot tell the two apart.
func refuseTeam(w http.ResponseWriter, code int, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(metav1.Status{ // fails only if the client is gone
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: int32(code), Message: err.Error(),
	})
}
