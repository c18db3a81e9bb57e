package pathloss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/internal/tcpkeepalive"
	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	// maxCopies limits the different keepalives for one member. Further ones get the default.
	maxCopies = 16

	inspectorType = "type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector"
	sniInputType  = "type.googleapis.com/envoy.extensions.matching.common_inputs.network.v3.ServerNameInput"
)

// Gateways gives TCP connections to other clusters the keepalive of their host, if that is shorter than the default.
//
// All hosts share the Envoy cluster of a member's gateways, which opens the socket. So that cluster gets a copy for each
// keepalive, and the member's listener selects one by SNI. The Driver's goroutine owns the fields.
type Gateways struct {
	// tuned are the Envoy clusters with a short keepalive, by name.
	tuned map[string]tunedCluster
	// copies are by member. None is ever removed, because that would close the connections of its filter chain.
	copies map[string][]*corev3.TcpKeepalive
}

type tunedCluster struct {
	keepalive *corev3.TcpKeepalive
	// suffixes end the SNI names of its connections, by member.
	suffixes map[string]string
}

// Steps implements xdsproxy.Rewrite.
func (g *Gateways) Steps() []rewrite.Step {
	g.tuned, g.copies = map[string]tunedCluster{}, map[string][]*corev3.TcpKeepalive{}
	return []rewrite.Step{{Prepare: g.track, Each: rewrite.Funcs{
		xds.ClusterType: rewrite.Try(g.addCopies), xds.EndpointType: rewrite.Try(g.addCopies), xds.ListenerType: rewrite.Try(g.selectBySNI),
	}}}
}

func (g *Gateways) track(pass *rewrite.Pass) {
	untuned := func(name string) bool { return g.tuned[name].keepalive == nil }
	for _, name := range append(slices.DeleteFunc(slices.Clone(pass.Changed[xds.EndpointType]), untuned), pass.Changed[xds.ClusterType]...) {
		before, now := g.tuned[name], readTuned(pass.State, name)
		if proto.Equal(before.keepalive, now.keepalive) && maps.Equal(before.suffixes, now.suffixes) {
			continue
		}
		g.tuned[name] = now
		if untuned(name) {
			delete(g.tuned, name)
		}
		for member := range before.suffixes {
			pass.Redo(xds.ListenerType, xdsname.EgressPrefix+member)
		}
		for member := range now.suffixes {
			pass.Redo(xds.ListenerType, xdsname.EgressPrefix+member)
			if !g.hasCopy(member, now.keepalive) && len(g.copies[member]) < maxCopies {
				g.copies[member] = append(g.copies[member], now.keepalive)
				pass.Redo(xds.ClusterType, xdsname.GatewayPrefix+member)
				pass.Redo(xds.EndpointType, xdsname.GatewayPrefix+member)
			}
		}
	}
}

func (g *Gateways) hasCopy(member string, k *corev3.TcpKeepalive) bool {
	return slices.ContainsFunc(g.copies[member], func(other *corev3.TcpKeepalive) bool { return proto.Equal(k, other) })
}

// readTuned returns the zero value unless a cluster exists and has a short keepalive.
func readTuned(state xds.State, name string) tunedCluster {
	c, slots, tls := &clusterv3.Cluster{}, &endpointv3.ClusterLoadAssignment{}, &tlsv3.UpstreamTlsContext{}
	r, _ := state.Get(xds.ClusterType, name)
	if r.Body.UnmarshalTo(c) != nil || tcpkeepalive.Limit(c.GetUpstreamConnectionOptions().GetTcpKeepalive()) >= tcpkeepalive.Default {
		return tunedCluster{}
	}
	// A headless import has a static endpoint and the suffix as its SNI. Other hosts have slots, each with its SNI name.
	r, _ = state.Get(xds.EndpointType, name)
	headless := r.Body.UnmarshalTo(slots) != nil && c.GetTransportSocket().GetTypedConfig().UnmarshalTo(tls) == nil
	out := tunedCluster{keepalive: c.UpstreamConnectionOptions.TcpKeepalive, suffixes: map[string]string{}}
	for _, group := range cmp.Or(c.LoadAssignment, slots).Endpoints {
		for _, e := range group.LbEndpoints {
			listener := e.GetEndpoint().GetAddress().GetEnvoyInternalAddress().GetServerListenerName()
			_, opaque := e.GetMetadata().GetFilterMetadata()[xdsname.OpaqueKey]
			if member, remote := strings.CutPrefix(listener, xdsname.EgressPrefix); remote && (opaque || headless) {
				_, suffix, _ := strings.Cut(e.GetEndpoint().GetHostname(), ".")
				out.suffixes[member] = "." + cmp.Or(tls.Sni, suffix)
			}
		}
	}
	return out
}

// copyName names both the copy of a member's cluster and the filter chain that leads there.
func copyName(member string, k *corev3.TcpKeepalive) string {
	return fmt.Sprintf("%s%s|keepalive-%d-%d-%d", xdsname.GatewayPrefix, member,
		k.GetKeepaliveTime().GetValue(), k.GetKeepaliveInterval().GetValue(), k.GetKeepaliveProbes().GetValue())
}

// addCopies copies the cluster or the load assignment of a member's gateways.
func (g *Gateways) addCopies(call *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	member, ok := strings.CutPrefix(r.Name, xdsname.GatewayPrefix)
	if !ok {
		return r, nil
	}
	for _, k := range g.copies[member] {
		m, err := r.Body.UnmarshalNew()
		if err != nil {
			return r, err
		}
		name := copyName(member, k)
		switch m := m.(type) {
		case *clusterv3.Cluster:
			m.Name, m.UpstreamConnectionOptions = name, &clusterv3.UpstreamConnectionOptions{TcpKeepalive: k}
		case *endpointv3.ClusterLoadAssignment:
			m.ClusterName = name
		}
		copied, _ := xds.New(name, m) // what was decoded can be encoded
		call.Add(copied)
	}
	return r, nil
}

func (g *Gateways) selectBySNI(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l, proxy := &listenerv3.Listener{}, &tcpproxyv3.TcpProxy{}
	member, ok := strings.CutPrefix(r.Name, xdsname.EgressPrefix)
	if !ok || r.Body.UnmarshalTo(l) != nil || len(l.FilterChains) != 1 || len(l.FilterChains[0].Filters) != 1 {
		return r, nil
	}
	usual := l.FilterChains[0]
	usual.Name = cmp.Or(usual.Name, "gateway") // a matcher selects by name
	if err := usual.Filters[0].GetTypedConfig().UnmarshalTo(proxy); err != nil || proxy.GetCluster() != xdsname.GatewayPrefix+member {
		return r, err
	}
	// The inspector is there from the start, because adding it would close the listener's connections.
	l.ListenerFilters = append(l.ListenerFilters, &listenerv3.ListenerFilter{
		Name:       "envoy.filters.listener.tls_inspector",
		ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: &anypb.Any{TypeUrl: inspectorType}},
	})
	for _, k := range g.copies[member] {
		chain := proto.CloneOf(usual)
		chain.Name = copyName(member, k)
		proxy.ClusterSpecifier = &tcpproxyv3.TcpProxy_Cluster{Cluster: chain.Name}
		chain.Filters[0].ConfigType = &listenerv3.Filter_TypedConfig{TypedConfig: pack(proxy)}
		l.FilterChains = append(l.FilterChains, chain)
	}
	l.FilterChainMatcher = &matcherv3.Matcher{OnNoMatch: toChain(usual.Name)}
	list := &matcherv3.Matcher_MatcherList{}
	for _, name := range slices.Sorted(maps.Keys(g.tuned)) { // subsets share their SNI names, so the first one decides
		if c := g.tuned[name]; c.suffixes[member] != "" && g.hasCopy(member, c.keepalive) {
			list.Matchers = append(list.Matchers, &matcherv3.Matcher_MatcherList_FieldMatcher{
				Predicate: sniEndsWith(c.suffixes[member]), OnMatch: toChain(copyName(member, c.keepalive)),
			})
			l.FilterChainMatcher.MatcherType = &matcherv3.Matcher_MatcherList_{MatcherList: list}
		}
	}
	return xds.New(r.Name, l)
}

func sniEndsWith(suffix string) *matcherv3.Matcher_MatcherList_Predicate {
	return &matcherv3.Matcher_MatcherList_Predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input: &xdscorev3.TypedExtensionConfig{Name: "sni", TypedConfig: &anypb.Any{TypeUrl: sniInputType}},
			Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{
				ValueMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Suffix{Suffix: suffix}},
			},
		},
	}}
}

func toChain(name string) *matcherv3.Matcher_OnMatch {
	action := &xdscorev3.TypedExtensionConfig{Name: name, TypedConfig: pack(wrapperspb.String(name))}
	return &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: action}}
}

// pack is deterministic, because Envoy drains a filter chain whose bytes change.
func pack(m proto.Message) *anypb.Any {
	a := &anypb.Any{}
	_ = anypb.MarshalFrom(a, m, proto.MarshalOptions{Deterministic: true}) // fails only on invalid UTF-8
	return a
}
