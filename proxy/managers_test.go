//go:build integration

package proxy

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
)

// gatewayState has a filter chain and a route configuration for each host, which responds with its name. New connections get
// the last host. Envoy rejects the connection manager of the host "bad", which has two routers.
func gatewayState(t *testing.T, s scene, hosts ...string) xds.State {
	state, l := s.state(t), s.listener("plain", s.plain, false)
	l.FilterChains = nil
	for _, host := range hosts {
		chain := s.listener("plain", s.plain, false).FilterChains[0]
		packed.Edit(chain.Filters[0].GetTypedConfig(), &hcmv3.HttpConnectionManager{}, func(m *hcmv3.HttpConnectionManager) {
			m.GetRds().RouteConfigName = host
			if host == "bad" {
				m.HttpFilters = append(m.HttpFilters, m.HttpFilters...)
			}
		})
		chain.Name, l.FilterChains = host, append(l.FilterChains, chain)
		action := &xdscorev3.TypedExtensionConfig{Name: host, TypedConfig: pack(wrapperspb.String(host))}
		always := &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: action}}
		l.FilterChainMatcher = &matcherv3.Matcher{OnNoMatch: always}

		s.answer = host
		r, _ := s.state(t).Get(xds.RouteType, "routes")
		routes := unpacked(t, r.Body, &routev3.RouteConfiguration{})
		routes.Name = host
		state = state.Apply(xds.RouteType, []xds.Resource{proxytest.Must(xds.New(host, routes))(t)}, nil)
	}
	return state.Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(l.Name, l))(t)}, nil)
}

func TestGatewayKeepsConnectionsWhileManagersComeAndAreRejected(t *testing.T) {
	t.Parallel()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), app: filepath.Join(dir, "app"), appPort: 1}
	cp := newControlPlane(t, dir)
	cp.ingress.Store(true)
	cp.set(gatewayState(t, s, "a"))
	r := start(t, dir, filepath.Join(dir, "state", "gateway"), cp.token(time.Minute), nil, func(c *Config) { c.Kind = mesh.Ingress })
	eventually(t, "the first host", answers(s.plain, "/", "200 a"))
	if r.agent.xds.State().Len(xds.ExtensionType) != 1 {
		t.Fatal("Envoy does not get its connection manager by ECDS")
	}
	conn := proxytest.Must(net.Dial("unix", s.plain))(t)
	defer conn.Close()
	reader := bufio.NewReader(conn)
	staysOpen := func(when string) {
		fmt.Fprint(conn, "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n")
		if response, err := http.ReadResponse(reader, &http.Request{Method: http.MethodHead}); err != nil || response.Close {
			t.Fatalf("%s, Envoy drains the first host's connection: %v", when, err)
		}
	}
	staysOpen("at the start")

	cp.set(gatewayState(t, s, "a", "b"))
	eventually(t, "one more host", answers(s.plain, "/", "200 b"))
	eventually(t, "acknowledged", truth(cp.synced))
	staysOpen("with one more host")

	cp.set(gatewayState(t, s, "a", "b", "bad"))
	eventually(t, "rejected", truth(func() bool { return slices.Equal(cp.typeStatus(xds.ListenerType).Refused, []string{"plain"}) }))
	if err := answers(s.plain, "/", "200 b")(); err != nil {
		t.Errorf("after a rejected manager: %v", err)
	}

	for _, hosts := range [][]string{{"a", "c"}, {"a", "b"}} { // b returns while its old chain drains
		cp.set(gatewayState(t, s, hosts...))
		eventually(t, "another host", answers(s.plain, "/", "200 "+hosts[1]))
	}
	eventually(t, "acknowledged", truth(cp.synced))
	staysOpen("at the end")
}
