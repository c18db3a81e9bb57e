package translate_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
)

func TestIdleTimeoutBetweenSidecars(t *testing.T) {
	pool := func(p string) string { return "trafficPolicy: {connectionPool: {" + p + "}}" }
	const usual = resilience.SpeakingTimeout / 2
	for _, c := range []struct {
		why, rules string
		want       time.Duration
	}{
		{"the default", "", usual},
		{"the Fast profile", meshWithProfile("Fast"), usual},
		{"a pool that sets something else", reviewsRule("", pool("http: {http2MaxRequests: 7}")), usual},
		{"a rule's own", reviewsRule("", pool("http: {idleTimeout: 10m}")), 10 * time.Minute},
		{"disabled", reviewsRule("", pool("http: {idleTimeout: 0s}")), 0},
		{"never before the connect timeout", reviewsRule("", pool("tcp: {connectTimeout: 40s}")), 40200 * time.Millisecond},
	} {
		_, options := clusterUnder(t, c.rules, translate.ClusterName(8080, "", reviews.ClusterSetHost()))
		if got := options.CommonHttpProtocolOptions.IdleTimeout; got == nil || got.AsDuration() != c.want {
			t.Errorf("%s: %v, want %v", c.why, got, c.want)
		}
	}
}

// hastyClient serves app in west, and returns the address of a sidecar in cluster from. The sidecar has the default
// configuration, except that its idle timeout is idle.
func hastyClient(t *testing.T, l *lab, from mesh.ClusterName, idle time.Duration, app http.HandlerFunc) string {
	l.apps = map[uint32]string{httpPort: serveHTTP(t, &http.Server{Handler: app})}
	west := l.cluster("west", podIP(1))
	l.server(west, 0)
	s := west
	if from != "west" {
		l.gateway(west)
		s = l.cluster(from)
		s.Remote["west"] = exported(west)
	}
	s.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	resources := ResourcesOf(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions)
	b, shortened := bootstrap(t, resources, l.ca, l.ca.leaf(t, id(string(from), "shop", "caller"))), false
	for i, c := range b.clusters {
		b.clusters[i] = rewrite(c, func(k string, v any) (string, any) {
			if k == "idleTimeout" && (v == "30s" || v == "420s") { // within a cluster, and across clusters
				v, shortened = fmt.Sprintf("%gs", idle.Seconds()), true
			}
			return k, v
		}).(object)
	}
	if !shortened {
		t.Fatal("no cluster has the default idle timeout")
	}
	ports := l.opened(b)
	l.envoy("client", b)
	return ports[translate.RouteName(reviews.ClusterSetHost(), 8080)]
}

func TestClosingAnIdleConnectionFailsNoPOST(t *testing.T) {
	for _, from := range []mesh.ClusterName{"west", "east"} {
		t.Run("from "+string(from), func(t *testing.T) {
			const idle, enough = 20 * time.Millisecond, 40
			l := newLab(t)
			var received atomic.Int64
			address := hastyClient(t, l, from, idle, func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				received.Add(1)
				_, _ = w.Write(body)
			})
			client := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
			defer client.CloseIdleConnections()
			counter := mesh.StatName(8080, "", reviews.ClusterSetHost()) + ".upstream_cx_total"

			// The pause shrinks after a request that needed a new connection, and grows after one that did not. It therefore
			// stays near the moment of closing on a machine of any speed.
			pause, sent, reused, closed, before := idle, 0, 0, 0, 0
			for deadline := time.Now().Add(2 * time.Minute); reused < enough || closed < enough; sent++ {
				if time.Now().After(deadline) {
					t.Fatalf("%d requests found the connection open and %d found it closed, want %d of each", reused, closed, enough)
				}
				response, err := client.Post("http://"+address, "text/plain", strings.NewReader("order"))
				if err != nil {
					t.Fatalf("POST %d: %v", sent, err)
				}
				body, err := io.ReadAll(response.Body)
				_ = response.Body.Close()
				if err != nil || response.StatusCode != http.StatusOK || string(body) != "order" {
					t.Fatalf("POST %d after %v: %s, %q, %v", sent, pause, response.Status, body, err)
				}
				answered := time.Now()
				if now := l.proxies["client"].stat(t, counter); now > before {
					before, closed, pause = now, closed+1, max(0, pause-idle/50)
				} else {
					reused, pause = reused+1, pause+idle/50
				}
				time.Sleep(pause - time.Since(answered))
			}
			if got := received.Load(); got != int64(sent) {
				t.Errorf("the application received %d of %d requests", got, sent)
			}
		})
	}
}

func TestQuietStreamsOutliveTheIdleTimeout(t *testing.T) {
	const idle = 20 * time.Millisecond
	l := newLab(t)
	address := hastyClient(t, l, "east", idle, func(w http.ResponseWriter, r *http.Request) {
		control, out := http.NewResponseController(w), io.Writer(w)
		if r.Header.Get("Upgrade") == "" {
			_ = control.Flush()
		} else if conn, _, err := control.Hijack(); err == nil {
			defer func() { _ = conn.Close() }()
			out = conn
			_, _ = io.WriteString(out, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		}
		time.Sleep(25 * idle) // the silence under test
		_, _ = io.WriteString(out, "late")
	})
	for name, header := range map[string]http.Header{"response": {}, "WebSocket": {"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header = header
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		body := make([]byte, len("late"))
		_, err = io.ReadFull(response.Body, body)
		_ = response.Body.Close()
		if string(body) != "late" {
			t.Errorf("%s: %s, %q, %v", name, response.Status, body, err)
		}
	}
}
