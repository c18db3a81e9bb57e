//go:build integration

package deadport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

func listen(t *testing.T, address string) (stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	stop = func() { _ = l.Close() }
	t.Cleanup(stop)
	return stop
}

func TestListenerIsFoundWhereConnectionsArrive(t *testing.T) {
	var kernel tcpconn.Table
	defer kernel.Close()
	for host, want := range map[string]bool{"127.0.0.1": true, "": true, "127.0.0.2": false} {
		address := testport.Reserve(t)
		stop := listen(t, fmt.Sprintf("%s:%d", host, address.Port()))
		if _, got, err := kernel.Find(address, netip.AddrPort{}); got != want || err != nil {
			t.Errorf("a listener on host %q: Find(%s) = %v, %v; want %v", host, address, got, err, want)
		}
		stop()
		if _, got, err := kernel.Find(address, netip.AddrPort{}); got || err != nil {
			t.Errorf("a closed listener on host %q: Find(%s) = %v, %v", host, address, got, err)
		}
	}
}

// sidecarState returns what a real control plane sends to a server with these ports, by the names of its Service's ports.
func sidecarState(t *testing.T, application map[string]netip.AddrPort) xds.State {
	var declared, ingress []string
	for name, at := range application {
		declared = append(declared, fmt.Sprintf("{name: %s, port: %d}", name, at.Port()))
		protocol := map[bool]string{true: "HTTP", false: "TCP"}[name == "http"]
		ingress = append(ingress, fmt.Sprintf("{port: {number: %d, protocol: %s}, defaultEndpoint: %q}", at.Port(), protocol, at))
	}
	east := meshtest.Start(t, meshtest.Clusters("east")).Cluster("east")
	east.Apply("{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, spec: {selector: {app: db}, ports: [" +
		strings.Join(declared, ", ") + "]}}")
	east.Apply("{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: db, namespace: shop}, " +
		"spec: {workloadSelector: {labels: {app: db}}, ingress: [" + strings.Join(ingress, ", ") + "]}}")
	east.Register(meshtest.Instance{Namespace: "shop", Name: "db-1", Labels: map[string]string{"app": "db"}})
	proxy, err := east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "db-1"})
	if err != nil {
		t.Fatal(err)
	}
	return proxy.Wait("an inbound listener with every port", func(state xds.State) bool {
		_, ok := state.Get(xds.ListenerType, mesh.InboundListener)
		return ok && byPort(t, state)[fmt.Sprint(application["tcp"].Port())] != nil
	})
}

func byPort(t *testing.T, state xds.State) map[string]*matcherv3.Matcher_OnMatch {
	r, _ := state.Get(xds.ListenerType, mesh.InboundListener)
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		t.Fatal(err)
	}
	return l.FilterChainMatcher.GetMatcherTree().GetExactMatchMap().GetMap()
}

func TestPortIsClosedWhileItsListenerIsGone(t *testing.T) {
	application := map[string]netip.AddrPort{}
	for _, name := range []string{"http", "tcp", "undeclared", "tcp-unused"} {
		application[name] = testport.Reserve(t)
	}
	state, g := sidecarState(t, application), New(slog.New(slog.DiscardHandler))
	driver := rewrite.New(g.Steps()...)
	closed := func() (names []string) {
		choices := byPort(t, driver.Apply(state))
		for name, at := range application {
			if choices[fmt.Sprint(at.Port())].GetAction().GetName() == noChain {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		return names
	}
	var kernel tcpconn.Table
	defer kernel.Close()
	driver.Apply(state)
	step := func(when string, want ...string) {
		t.Helper()
		g.check(&kernel)
		if got := closed(); !slices.Equal(got, want) {
			t.Errorf("%s: closed ports %v, want %v", when, got, want)
		}
	}
	start := func() (stops []func()) {
		for _, name := range []string{"http", "tcp", "undeclared"} {
			stops = append(stops, listen(t, application[name].String()))
		}
		return stops
	}
	step("the application has not started")
	stops := start()
	step("it listens")
	for _, stop := range stops {
		stop()
	}
	step("it has died", "http", "tcp", "undeclared")
	step("it stays dead", "http", "tcp", "undeclared")

	start()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error)
	go func() { done <- g.Run(ctx) }()
	for range g.Watch(ctx) {
		if len(closed()) == 0 {
			cancel()
		}
	}
	cancel()
	if err := <-done; len(closed()) > 0 {
		t.Errorf("%v stay closed after the application has restarted: %v", closed(), err)
	}
}
