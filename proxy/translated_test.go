//go:build integration

package proxy

import (
	"net/netip"
	"slices"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// The filters and access logs that talk to the agent come from the translator.

func unpacked[M proto.Message](t *testing.T, a *anypb.Any, into M) M {
	t.Helper()
	if err := a.UnmarshalTo(into); err != nil {
		t.Fatal(err)
	}
	return into
}

// clientFilter returns an HTTP filter of a sidecar's listener for a Service.
func clientFilter(t *testing.T, name string) *hcmv3.HttpFilter {
	host := &translate.Host{VIP: netip.MustParseAddr("240.240.0.1")}
	r := translate.Listener(host, mesh.Port{Number: 80, Protocol: mesh.HTTP}, rule.Effective{}, nil)
	manager := unpacked(t, r.Body, &listenerv3.Listener{}).DefaultFilterChain.Filters[0].GetTypedConfig()
	filters := unpacked(t, manager, &hcmv3.HttpConnectionManager{}).HttpFilters
	return filters[slices.IndexFunc(filters, func(f *hcmv3.HttpFilter) bool { return f.Name == name })]
}

// egressListener returns the listener for the gateways of a member.
func egressListener(to mesh.ClusterName) xds.Resource {
	member := mesh.Member{Name: to, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.1:15443")}}}
	all := translate.Ingress(&mesh.Trust{Self: "east", Federation: "fed.test", Members: []mesh.Member{member}})[xds.ListenerType]
	return all[slices.IndexFunc(all, func(r xds.Resource) bool { return r.Name == translate.EgressName(to) })]
}
