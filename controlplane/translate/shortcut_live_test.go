package translate_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
)

// openClient returns a function that sends a request on one mTLS connection, which is never replaced.
func (l *lab) openClient(t *testing.T, addr string, uris ...string) func() string {
	t.Helper()
	own := l.ca.leaf(t, uris...)
	cert, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
		ServerName: "x", Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true, // only the server's verdict matters
	}}
	conn, err := transport.NewClientConn(t.Context(), "https", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return func() string {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+addr, nil)
		resp, err := conn.RoundTrip(req)
		if err != nil {
			return err.Error()
		}
		defer func() { _ = resp.Body.Close() }()
		_, _ = io.Copy(io.Discard, resp.Body)
		if resp.Header.Get(resilience.UnreachedHeader) != "" {
			return fmt.Sprint(resp.StatusCode, " elsewhere")
		}
		return fmt.Sprint(resp.StatusCode)
	}
}

func TestClusterCheckReturnsOnOpenConnections(t *testing.T) {
	parallel(t)
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer app.Close()
	l := newLab(t)
	s := l.cluster("west", l.podIP(1))
	service := s.Config.Services[reviews]
	service.Export = &mesh.Export{}
	s.Trust.Links = []mesh.Link{{Name: "partner", TrustDomain: "partner.org", Namespaces: []string{"shop"}}}
	proxy := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "west-0"}
	own := l.ca.leaf(t, id("west", "shop", "reviews"))
	server := &reloading{l: l, name: proxy.Instance, config: func() *static {
		b := bootstrap(t, ResourcesOf(s, proxy, testOptions), l.ca, own)
		b.listeners = slices.DeleteFunc(b.listeners, func(o object) bool { return o["name"] != mesh.InboundListener })
		b.clusters = []object{fixed(translate.InboundName(httpPort), app.Listener.Addr().String())}
		bindInbound(b, s.Workloads[proxy.Workload()], map[mesh.ServiceName]*mesh.Service{reviews: service})
		return b
	}}
	server.load()
	envoy, addr := l.proxies[server.name], net.JoinHostPort(l.podIP(1), fmt.Sprint(httpPort))
	east := id("east", "shop", "caller")
	clients := []func() string{
		l.openClient(t, addr, east),
		l.openClient(t, addr, id("north", "shop", "caller")),
		l.openClient(t, addr, "spiffe://partner.org/web"),
		l.openClient(t, addr, id("north", mesh.SystemNamespace, mesh.EdgeAccount)),
		l.openClient(t, addr, east, id("east", "shop", "other")),
	}
	const skipped, allowed, denied = "200 unchecked", "200 checked", "403 elsewhere checked"
	for _, step := range []struct {
		name   string
		change func()
		want   []string // east, north, the link, north's edge proxy, two identities
	}{
		{"exported to all", func() {}, []string{skipped, skipped, allowed, denied, denied}},
		{"east is evicted or blocked", func() { s.Trust.Refused = []mesh.ClusterName{"east"} },
			[]string{denied, allowed, allowed, denied, denied}},
		{"east is unblocked and the link removed", func() { s.Trust.Refused, s.Trust.Links = nil, nil },
			[]string{skipped, skipped, denied, denied, denied}},
		{"edge proxies are accepted", func() { service.Export = &mesh.Export{AcceptEdge: true} },
			[]string{skipped, skipped, denied, skipped, denied}},
		{"exported to north", func() { service.Export = &mesh.Export{To: []mesh.ClusterName{"north"}} },
			[]string{denied, skipped, denied, denied, denied}},
		{"north is evicted or blocked", func() { s.Trust.Refused = []mesh.ClusterName{"north"} },
			[]string{denied, denied, denied, denied, denied}},
		{"a policy denies east", func() {
			service.Export, s.Trust.Refused = &mesh.Export{}, nil
			s.Config.Rules = compiled(t, security("AuthorizationPolicy", "shop", "deny",
				fmt.Sprintf("{action: DENY, rules: [{from: [{source: {principals: [%s]}}]}]}", east[len("spiffe://"):])))
		}, []string{"403 checked", allowed, denied, denied, denied}},
	} {
		step.change()
		server.load()
		until(t, step.name, step.want, func() (got []string) {
			checks := func() int { return envoy.stat(t, ".rbac.allowed") + envoy.stat(t, ".rbac.denied") }
			for _, send := range clients {
				before, status, how := checks(), send(), " checked"
				if checks() == before {
					how = " unchecked"
				}
				got = append(got, status+how)
			}
			return got
		})
	}
}
