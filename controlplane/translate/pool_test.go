package translate_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

func meshWithProfile(profile string) string {
	return fmt.Sprintf("{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, spec: {}, metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/failure-detection: %q}}}\n---\n", profile)
}

func reviewsRule(profile, rest string) string {
	return fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: r, annotations: {isthmus.dev/failure-detection: %q}}, spec: {host: reviews, %s}}\n", profile, rest)
}

// clusterUnder returns an Envoy cluster of pod east-0 of reviews, with its HTTP options.
func clusterUnder(t *testing.T, rules, name string) (*clusterv3.Cluster, *httpv3.HttpProtocolOptions) {
	t.Helper()
	s := (&lab{t: t, members: []mesh.Member{{Name: "east", Namespaces: []string{"shop"}}}}).cluster("east", "10.0.0.1")
	s.Config.Rules = compiled(t, rules)
	r, _ := Generate(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"}, translate.Options{}).Get(xds.ClusterType, name)
	c, options := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if err := c.TypedExtensionProtocolOptions[resilience.HTTPOptions].UnmarshalTo(options); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return c, options
}

func TestFailureDetectionProfiles(t *testing.T) {
	const patient, fast = "8s 1s 8s", "700ms 900ms 800ms"
	const limited = "trafficPolicy: {connectionPool: {http: {http2MaxRequests: 7}}}"
	for _, c := range []struct{ why, rules, want string }{
		{"default", meshWithProfile(""), patient},
		{"the mesh's", meshWithProfile("Fast"), fast},
		{"a host's, in any letter case", reviewsRule("fast", ""), fast},
		{"a host's over the mesh's", meshWithProfile("Fast") + reviewsRule("Patient", ""), patient},
		{"a pool follows the mesh", meshWithProfile("Fast") + reviewsRule("", limited), fast},
		{"a pool's own timeout", reviewsRule("Fast", "trafficPolicy: {connectionPool: {tcp: {connectTimeout: 2s}}}"), "2s 2.2s 800ms"},
	} {
		cluster, options := clusterUnder(t, c.rules, translate.ClusterName(8080, "", reviews.ClusterSetHost()))
		pings := options.GetExplicitHttpConfig().GetHttp2ProtocolOptions().GetConnectionKeepalive()
		if got := fmt.Sprint(cluster.ConnectTimeout.AsDuration(), pings.Interval.AsDuration(), pings.Timeout.AsDuration()); got != c.want {
			t.Errorf("%s: connect timeout, PING interval and timeout are %s, want %s", c.why, got, c.want)
		}
	}
}

func TestIdleTimeoutReachesTheApplication(t *testing.T) {
	idle := func(d string) string { return "connectionPool: {http: {idleTimeout: " + d + "}}" }
	for _, c := range []struct {
		why, rule string
		port      uint32
		want      time.Duration
	}{
		{"HTTP/1.1 by default", "", httpPort, resilience.ApplicationIdle},
		{"HTTP/2 by default", "", grpcPort, resilience.ApplicationIdle},
		{"HTTP/2 cannot be raised", "trafficPolicy: {" + idle("1h") + "}", grpcPort, resilience.ApplicationIdle},
		{"the host's", "trafficPolicy: {" + idle("50ms") + "}", httpPort, 50 * time.Millisecond},
		{"not for another Service's port", "trafficPolicy: {" + idle("50ms") + "}", bossPort, resilience.ApplicationIdle},
		{"a port's", "trafficPolicy: {portLevelSettings: [{port: {number: 9090}, " + idle("300ms") + "}]}", grpcPort, 300 * time.Millisecond},
		{"the pod's subset", "subsets: [{name: a, labels: {app: reviews}, trafficPolicy: {" + idle("3s") + "}}]", httpPort, 3 * time.Second},
		{"not another subset", "subsets: [{name: a, labels: {app: other}, trafficPolicy: {" + idle("3s") + "}}]", httpPort, resilience.ApplicationIdle},
	} {
		protocol := mesh.HTTP
		if c.port == grpcPort {
			protocol = mesh.GRPC
		}
		_, options := clusterUnder(t, reviewsRule("", c.rule), translate.AppName(c.port, protocol))
		if got := options.CommonHttpProtocolOptions.IdleTimeout.AsDuration(); got != c.want {
			t.Errorf("%s: %v, want %v", c.why, got, c.want)
		}
	}
}

// Each client connection has its own HTTP/2 connection to the application, and Envoy does not close the two together.
func TestClosedClientsLeaveNoConnectionToTheApplication(t *testing.T) {
	const clients = 20
	l, closed := newLab(t), make(chan struct{}, clients)
	app := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), Protocols: new(http.Protocols)}
	app.Protocols.SetUnencryptedHTTP2(true)
	app.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed <- struct{}{}
		}
	}
	l.apps = map[uint32]string{grpcPort: serveHTTP(t, app)}
	east := l.cluster("east", podIP(1))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	east.Config.Rules = compiled(t, reviewsRule("", "trafficPolicy: {connectionPool: {http: {maxRequestsPerConnection: 1}}}"))
	l.server(east, 0)
	sidecar := l.client(east)[translate.RouteName(reviews.LocalHost(), 9090)]
	for range clients {
		if err := transfer(http.DefaultClient, sidecar, 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	for n := range clients {
		select {
		case <-closed:
		case <-time.After(30 * time.Second):
			t.Fatalf("%d of %d connections to the application are still open", clients-n, clients)
		}
	}
}

// Envoy holds the end of a response when it closes a connection, and by default discards it if the client reads nothing for 1 s.
func TestSlowReaderGetsTheWholeResponse(t *testing.T) {
	l := newLab(t)
	const size = 12 << 20 // more than the kernel buffers
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) }))
	defer app.Close()
	l.apps = map[uint32]string{httpPort: app.Listener.Addr().String()}
	east := l.cluster("east", podIP(1))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	l.server(east, 0)
	web := l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)]

	// The pause matters only where the kernel's buffers are full and the rest fits into Envoy's, so each client pauses elsewhere.
	const clients = 16
	results := make(chan error)
	for i := range int64(clients) {
		go func() { results <- readWithPause(web, size, size-(i+1)*(400<<10)) }()
	}
	for range clients {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
}

func readWithPause(address string, size, pauseAt int64) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if err == nil {
			err = conn.(*net.TCPConn).SetReadBuffer(256 << 10)
		}
		return conn, err
	}}}
	response, err := client.Get("http://" + address)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	first, _ := io.CopyN(io.Discard, response.Body, pauseAt)
	time.Sleep(3 * time.Second) // the fault under test
	if rest, err := io.Copy(io.Discard, response.Body); err != nil || first+rest != size {
		return fmt.Errorf("pause after %d bytes: got %d of %d bytes, %v", pauseAt, first+rest, size, err)
	}
	return nil
}

func TestMeshKeepalive(t *testing.T) {
	settings := strings.Replace(meshWithProfile("Fast"), "spec: {}", "spec: {tcpKeepalive: {time: 7s, probes: 3}}", 1)
	pool := func(tcp string) string { return reviewsRule("", "trafficPolicy: {connectionPool: {tcp: {"+tcp+"}}}") }
	for _, c := range []struct{ why, rules, want string }{
		{"default", meshWithProfile(""), "20 10 11"},
		{"the mesh's", settings, "7 10 3"},
		{"a pool without its own", settings + pool("maxConnections: 5"), "7 10 3"},
		{"a pool's own, although it is the default", settings + pool("tcpKeepalive: {time: 20s}"), "20 10 11"},
	} {
		cluster, _ := clusterUnder(t, c.rules, translate.ClusterName(8080, "", reviews.ClusterSetHost()))
		k := cluster.GetUpstreamConnectionOptions().GetTcpKeepalive()
		if got := fmt.Sprint(k.KeepaliveTime.GetValue(), k.KeepaliveInterval.GetValue(), k.KeepaliveProbes.GetValue()); got != c.want {
			t.Errorf("%s: time, interval and probes are %s, want %s", c.why, got, c.want)
		}
	}
}
