package translate_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
)

// closing is an application that counts each request and then closes its connection.
func closing(arrivals *atomic.Int32) *http.Server {
	return &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrivals.Add(1)
		panic(http.ErrAbortHandler)
	})}
}

func serveAt(t *testing.T, ip string, server *http.Server) {
	serveOn(t, fmt.Sprintf("%s:%d", ip, httpPort), server)
}

// serveOn frees the address when the test ends, so that the next subtest can bind it.
func serveOn(t *testing.T, address string, server *http.Server) {
	listener, err := net.Listen("tcp", address)
	// Subtests reuse their addresses. A process that a parallel test is starting holds a copy of the closed listener until its exec.
	for late := time.Now().Add(10 * time.Second); errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(late); {
		time.Sleep(10 * time.Millisecond)
		listener, err = net.Listen("tcp", address)
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		_ = listener.Close() // Serve may not have started
	})
}

// retriesAtRule is a VirtualService that sets retries for the path /rule only.
func retriesAtRule(host mesh.Host, attempts int) string {
	return fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: r}, spec: {hosts: [%s], http: [
  {match: [{uri: {exact: /rule}}], retries: {attempts: %d}, route: [{destination: {host: %[1]s}}]},
  {route: [{destination: {host: %[1]s}}]}]}}`, host, attempts)
}

func TestDeliveredRequestIsRepeatedOnceWithoutRule(t *testing.T) {
	for _, bare := range []bool{false, true} {
		t.Run(fmt.Sprint("no sidecar=", bare), func(t *testing.T) {
			var arrivals atomic.Int32
			l, host := newLab(t), reviews.ClusterSetHost()
			l.apps = map[uint32]string{httpPort: serveHTTP(t, closing(&arrivals))}
			east := l.cluster("east", podIP(1), podIP(2))
			east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{host})
			east.Config.Rules = compiled(t, retriesAtRule(host, 3))
			for pod := range 2 {
				if bare {
					east.Workloads[mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("east-", pod)}].Bare = true
					serveAt(t, podIP(pod+1), closing(&arrivals))
				} else {
					l.server(east, pod)
				}
			}
			web := l.client(east)[translate.RouteName(host, 8080)]
			for _, c := range []struct {
				method, path string
				want         int32
			}{{"GET", "/", 2}, {"POST", "/", 1}, {"GET", "/rule", 4}} {
				code, _ := l.once(web, c.method, c.path)
				if got := arrivals.Swap(0); got != c.want || code != http.StatusServiceUnavailable {
					t.Errorf("%s %s: status %d after %d arrivals, want 503 after %d", c.method, c.path, code, got, c.want)
				}
			}
		})
	}
}

func TestExternalHostGetsNoAttemptsBeyondItsEndpoints(t *testing.T) {
	const host = "pay.example"
	for _, c := range []struct {
		endpoints int
		listening bool
		attempts  int
	}{{1, false, 2}, {4, false, 4}, {1, true, 2}, {4, true, 2}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			l := newLab(t)
			objects, findings := config.Decode([]config.File{{Data: fmt.Appendf(nil, `{apiVersion: networking.istio.io/v1, kind: ServiceEntry,
  metadata: {name: pay}, spec: {hosts: [%s], resolution: STATIC, ports: [{name: http, number: %d, protocol: HTTP}],
  endpoints: [{address: 192.0.2.1}]}}`, host, httpPort)}}, "shop")
			if config.HasError(findings) {
				t.Fatal(findings)
			}
			entry := objects[0].Value.([]*mesh.Service)[0]
			entry.Outside.Endpoints = nil // a ServiceEntry may not list loopback addresses
			for i := range c.endpoints {
				entry.Outside.Endpoints = append(entry.Outside.Endpoints, mesh.Endpoint{Address: podIP(i + 1), Weight: 1})
				if c.listening {
					serveAt(t, podIP(i+1), closing(new(atomic.Int32)))
				}
			}
			east := l.cluster("east")
			east.Config.Entries = []mesh.SetObject{{Name: objects[0].ID(), Value: objects[0].Value}}
			east.Config.Rules = compiled(t, retriesAtRule(host, 1))
			east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{host})
			web := l.client(east)[translate.RouteName(host, httpPort)]
			attempts := func() int {
				cluster, client := mesh.StatName(httpPort, "", host), l.proxies["client"]
				return client.stat(t, cluster+".upstream_cx_connect_fail") + client.stat(t, cluster+".upstream_rq_total")
			}
			for _, path := range []string{"/", "/rule"} {
				before := attempts()
				code, _ := l.once(web, "GET", path)
				if got := attempts() - before; got != c.attempts || code != http.StatusServiceUnavailable {
					t.Errorf("GET %s: status %d after %d attempts, want 503 after %d", path, code, got, c.attempts)
				}
			}
		})
	}
}

func TestRepetitionLeavesThePriority(t *testing.T) {
	parallel(t)
	for zones, want := range map[string]string{"a": "west", "aaa": "west", "aab": "east"} {
		t.Run(zones, func(t *testing.T) {
			l := newRetryLab(t, zones, "")
			for _, pod := range l.pods[:strings.Count(zones, "a")] {
				pod.instead.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set(resilience.CutHeader, r.Header.Get("X-Envoy-Attempt-Count"))
					w.WriteHeader(http.StatusServiceUnavailable)
				})))
			}
			l.expect(t, 10, want, "the applications in the client's zone reset every connection")
		})
	}
}

// Both pods of east drop first attempts. North is nearer than west, and denies one path.
func TestRepetitionGoesToTheNextClusterThatAdmitsIt(t *testing.T) {
	parallel(t)
	l := newLab(t)
	east, north, west := l.cluster("east", l.podIP(1), l.podIP(2)), l.cluster("north", l.podIP(3)), l.cluster("west", l.podIP(4))
	north.Config.Rules = compiled(t, security("AuthorizationPolicy", "shop", "admin",
		fmt.Sprintf("{action: DENY, rules: [{to: [{operation: {ports: ['%d'], paths: [/admin]}}]}]}", httpPort)))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	arrivals := make(chan string, 100)
	for _, s := range []*scene{east, north, west} {
		l.apps = map[uint32]string{httpPort: serveHTTP(t, &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			arrivals <- string(s.Trust.Self)
			if len(arrivals) == 1 || r.URL.Path == "/crash" {
				panic(http.ErrAbortHandler)
			}
		})})}
		l.server(s, 0)
		if s == east {
			l.server(s, 1)
		} else {
			l.gateway(s)
		}
	}
	policies := north.snapshot().Admissions.At(reviews)
	for client, c := range map[string]struct {
		change        func(north *mesh.Catalogue)
		public, admin string
	}{
		"three":   {func(*mesh.Catalogue) { east.Remote["west"] = exported(west) }, "north", "west"},
		"two":     {func(*mesh.Catalogue) {}, "north", "east"},
		"drained": {func(c *mesh.Catalogue) { c.Drained = true }, "east", "east"},
		"invalid": {func(c *mesh.Catalogue) { c.Services[reviews].Admission = []byte("invalid") }, "east", "east"},
	} {
		east.Remote = map[mesh.ClusterName]*mesh.Catalogue{"north": exported(north)}
		east.Remote["north"].Services[reviews].Admission = policies.Public("north." + testFederation)
		c.change(east.Remote["north"])
		web := l.clientNamed(client, east)[translate.RouteName(reviews.ClusterSetHost(), 8080)]
		for request, want := range map[string]string{
			"GET /": "200 east " + c.public, "GET /admin": "200 east " + c.admin, "GET /crash": "503 east " + c.public, "POST /": "503 east",
		} {
			method, path, _ := strings.Cut(request, " ")
			code, _ := l.once(web, method, path)
			got := fmt.Sprint(code)
			for len(arrivals) > 0 {
				got += " " + <-arrivals
			}
			if got != want {
				t.Errorf("%s: %s: status and arrivals are %q, want %q", client, request, got, want)
			}
		}
	}
}

// The sidecars' connection buffers are smaller than this body.
func TestBodyOfOneMiBIsRetried(t *testing.T) {
	const size = 1 << 20
	var complete atomic.Int32
	l, host := newLab(t), reviews.ClusterSetHost()
	app := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n == size && complete.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
	})}
	l.apps = map[uint32]string{httpPort: serveHTTP(t, app)}
	east := l.cluster("east", podIP(1), podIP(2))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{host})
	east.Config.Rules = compiled(t, retriesAtRule(host, 3))
	l.server(east, 0)
	l.server(east, 1)
	web := l.client(east)[translate.RouteName(host, 8080)]
	for _, path := range []string{"/", "/rule"} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+path, bytes.NewReader(make([]byte, size)))
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if got := complete.Swap(0); got != 2 || response.StatusCode != http.StatusOK {
			t.Errorf("%s: status %d after %d complete bodies, want 200 after 2", path, response.StatusCode, got)
		}
	}
}
