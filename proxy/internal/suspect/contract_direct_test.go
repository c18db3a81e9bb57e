package suspect

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	authzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/ping"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/direct"
	"isthmus.dev/isthmus/proxy/internal/proxytest"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/proxy/internal/xdsproxy"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/meshtest"
	"isthmus.dev/isthmus/xds"
)

func (s *sidecar) serveDirect(t *testing.T, m *marks, states ...xds.State) xds.State {
	d := New(Config{})
	d.marks.Store(m)
	return s.serve(t, xdsproxy.Config{Suspects: d, Direct: direct.New("client", d)}, states...)
}

func dialled(r xds.Resource) (all []string) {
	for _, a := range within[*endpointv3.Endpoint_AdditionalAddress](r) {
		all = append(all, addressOf(a.Address).String())
	}
	return all
}

func connectsHeadlessPods(t *testing.T, s *sidecar) {
	db := mesh.ServiceName{Namespace: "shop", Name: "db"}
	h := &translate.Host{
		Host: rule.Host{Name: db.ClusterSetHost(), Service: db, Rules: &rule.Set{}}, Ports: []mesh.Port{{Number: 5432, Protocol: mesh.TCP}},
		Pods: []translate.Pod{{Cluster: "west", Hostname: "db-0", Address: netip.MustParseAddr("240.0.0.9"), Ports: map[uint32]uint32{5432: 1}}},
	}
	pods := translate.RemotePods(h, h.For("shop"))[xds.ClusterType]
	state := s.sent.Apply(xds.ClusterType, pods, nil)
	const a, b, six = "192.0.2.8:443", "192.0.2.9:443", "[2001:db8::1]:443"
	for _, c := range []struct {
		why            string
		first          verdict
		gateways, want []string
	}{
		{"IPv4 is preferred", cleared, []string{six, a}, []string{a, six}},
		{"a suspect is last", suspected, []string{a, b}, []string{b, a}},
		{"whichever it is", suspected, []string{b, a}, []string{a, b}},
		{"two addresses are enough", suspected, []string{a, b, six}, []string{b, six}},
		{"Envoy would try IPv4 first", suspected, []string{a, six}, []string{six}},
		{"connections fail at once", abandoned, []string{a}, nil},
	} {
		m := &marks{suspects: map[peer]verdict{{cluster: "west", address: netip.MustParseAddrPort(c.gateways[0])}: c.first}}
		r, _ := s.serveDirect(t, m, state, assign(t, state, "gateway|west", c.gateways...)).Get(xds.ClusterType, pods[0].Name)
		if got := dialled(r); !slices.Equal(got, c.want) {
			t.Errorf("%s: the pods are reached at %q, want %q", c.why, got, c.want)
		}
	}
}

func takesOverTimeout(t *testing.T, s *sidecar) {
	remote, d := meshtest.ClusterName(reviewsHost, 8080), New(Config{Reset: "/reset.sock"})
	server := &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: remote}}
	service := &corev3.GrpcService{TargetSpecifier: server}
	authz := rewrite.Pack(&authzv3.ExtAuthz{Services: &authzv3.ExtAuthz_GrpcService{GrpcService: service}})
	l := proxytest.Must(xds.New("authorizing", &listenerv3.Listener{ApiListener: &listenerv3.ApiListener{ApiListener: authz}}))(t)
	driver := rewrite.New(d.Steps()...)
	for _, c := range []struct {
		why, cluster string
		state        xds.State
		want         time.Duration
	}{
		{"a local host", meshtest.ClusterName(ledgerHost, 9000), s.sent, 0}, // it has a pod without a sidecar, and so no PINGs
		{"a local part", translate.PartName(meshtest.ClusterName(ratingsHost, 8080), "east"), s.sent, ping.Timeout},
		{"an import", remote, s.sent, backstop},
		{"an authorizer", remote, s.sent.Apply(xds.ListenerType, []xds.Resource{l}, nil), ping.Timeout},
		{"a former authorizer", remote, s.sent, backstop},
	} {
		var got time.Duration
		r, _ := driver.Apply(c.state).Get(xds.ClusterType, c.cluster)
		for _, k := range within[*corev3.KeepaliveSettings](r) {
			got = k.Timeout.AsDuration()
		}
		if covered := d.takeover.covers(twinPrefix + c.cluster); got != c.want || covered != (c.want == backstop) {
			t.Errorf("%s: Envoy's timeout is %v, want %v; the agent decides: %t", c.why, got, c.want, covered)
		}
	}
}
