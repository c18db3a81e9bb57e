package detect

import (
	"bytes"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/internal/loopback"
	"isthmus.dev/isthmus/xds"
)

const (
	// inspectListener is like xds.LoadedListener, but runs Envoy's inspectors, on whose results the filter chain matchers rely.
	inspectListener = "on_demand_inspect"
	inspectSocket   = "http.sock"

	httpInspector = "envoy.filters.listener.http_inspector"
	tlsInspector  = "envoy.filters.listener.tls_inspector"
	extensions    = "type.googleapis.com/envoy.extensions."
)

// Listeners moves protocol detection from a sidecar's outbound listeners to the agent. The zero value is ready.
type Listeners struct {
	ports atomic.Pointer[map[netip.AddrPort]Port]

	// Owned by the caller of Apply.
	last      xds.State
	rewritten map[string]rewrite // by listener name
	resources []xds.Resource
}

type rewrite struct {
	resource xds.Resource
	address  netip.AddrPort // invalid if the listener no longer detects
	port     Port
}

// Port returns the detection at a destination, if it has any.
func (ls *Listeners) Port(to netip.AddrPort) (p Port, ok bool) {
	if ports := ls.ports.Load(); ports != nil {
		p, ok = (*ports)[to]
	}
	return p, ok
}

// Socket names Envoy's socket for a connection to a listener, if its protocol is known to be TLS or else HTTP.
func (ls *Listeners) Socket(to netip.AddrPort, tls bool) string {
	if p, detects := ls.Port(to); detects && (!tls || p.SNI) {
		return inspectSocket
	}
	return xds.LoadedSocket
}

// Apply returns the configuration that Envoy should get in place of state, whose xds.LoadedListener must have its full path.
func (ls *Listeners) Apply(state xds.State) xds.State {
	if changed, removed := xds.Diff(ls.last, state, xds.ListenerType); len(changed)+len(removed) > 0 {
		loaded := decode(state, xds.LoadedListener)
		if loaded.GetAddress().GetPipe() == nil {
			return state // there is no way through the agent
		}
		ls.update(state, loaded, changed, removed)
	}
	ls.last = state
	return state.Apply(xds.ListenerType, ls.resources, nil)
}

func (ls *Listeners) update(state xds.State, loaded *listenerv3.Listener, changed, removed []string) {
	before := ls.rewritten
	ls.rewritten = map[string]rewrite{}
	maps.Copy(ls.rewritten, before)
	for _, name := range slices.Concat(removed, changed) {
		delete(ls.rewritten, name)
		// A listener that stops detecting keeps the chain to the agent, and so the connections that took it.
		_, had := before[name]
		if r, _ := state.Get(xds.ListenerType, name); !had && !bytes.Contains(r.Body.GetValue(), []byte(httpInspector)) {
			continue
		}
		l := decode(state, name)
		if l.GetBindToPort() != nil && !l.BindToPort.Value && l.FilterChainMatcher != nil {
			ls.rewritten[name] = viaAgent(l, loaded.DefaultFilterChain)
		}
	}
	ports, resources := map[netip.AddrPort]Port{}, []xds.Resource{inspecting(loaded)}
	for _, r := range ls.rewritten {
		ports[r.address] = r.port
		resources = append(resources, r.resource)
	}
	ls.ports.Store(&ports)
	ls.resources = resources
}

// viaAgent makes a listener send the workload's connections to the agent. Those that return get the original matcher.
func viaAgent(l *listenerv3.Listener, toAgent *listenerv3.FilterChain) (out rewrite) {
	has := func(name string) bool {
		return slices.ContainsFunc(l.ListenerFilters, func(f *listenerv3.ListenerFilter) bool { return f.Name == name })
	}
	l.FilterChains = append(l.FilterChains, toAgent)
	at := l.GetAddress().GetSocketAddress()
	if ip, err := netip.ParseAddr(at.GetAddress()); err == nil && has(httpInspector) {
		out.address = netip.AddrPortFrom(ip, uint16(at.GetPortValue()))
		out.port = Port{Silence: l.ListenerFiltersTimeout.AsDuration(), SNI: has(tlsInspector)}
		l.ListenerFilters, l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = nil, nil, false
		l.FilterChainMatcher = fromWorkload(toAgent.GetName(), l.FilterChainMatcher)
	}
	out.resource, _ = xds.New(l.Name, l) // what was decoded can be encoded
	return out
}

// fromWorkload selects a chain unless the socket's peer is the agent, which has loopback.Source or no IP address. A workload
// that binds to that address gains nothing: it is treated as if it had been silent.
func fromWorkload(chain string, otherwise *matcherv3.Matcher) *matcherv3.Matcher {
	type predicate = matcherv3.Matcher_MatcherList_Predicate
	name, _ := anypb.New(wrapperspb.String(chain))
	peer := func(matches *matcherv3.StringMatcher) *predicate {
		input := &anypb.Any{TypeUrl: extensions + "matching.common_inputs.network.v3.DirectSourceIPInput"}
		return &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
			SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
				Input:   &xdscorev3.TypedExtensionConfig{Name: "peer", TypedConfig: input},
				Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: matches},
			},
		}}
	}
	hasIP := peer(&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Contains{Contains: "."}})
	isAgent := peer(&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: loopback.Source}})
	both := []*predicate{hasIP, {MatchType: &matcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: isAgent}}}
	branch := &matcherv3.Matcher_MatcherList_FieldMatcher{
		Predicate: &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_AndMatcher{
			AndMatcher: &matcherv3.Matcher_MatcherList_Predicate_PredicateList{Predicate: both},
		}},
		OnMatch: &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Action{
			Action: &xdscorev3.TypedExtensionConfig{Name: chain, TypedConfig: name},
		}},
	}
	return &matcherv3.Matcher{
		MatcherType: &matcherv3.Matcher_MatcherList_{MatcherList: &matcherv3.Matcher_MatcherList{
			Matchers: []*matcherv3.Matcher_MatcherList_FieldMatcher{branch},
		}},
		OnNoMatch: &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Matcher{Matcher: otherwise}},
	}
}

// inspecting turns xds.LoadedListener into inspectListener. It stays on a Unix socket: on TCP, Envoy would read the PROXY
// header only after the inspectors.
func inspecting(l *listenerv3.Listener) xds.Resource {
	filter := func(name, message string) *listenerv3.ListenerFilter {
		config := &anypb.Any{TypeUrl: extensions + "filters.listener." + message}
		return &listenerv3.ListenerFilter{Name: name, ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: config}}
	}
	pipe := l.Address.GetPipe()
	l.Name, pipe.Path = inspectListener, filepath.Join(filepath.Dir(pipe.Path), inspectSocket)
	l.ListenerFilters = append(l.ListenerFilters,
		filter(tlsInspector, "tls_inspector.v3.TlsInspector"), filter(httpInspector, "http_inspector.v3.HttpInspector"))
	l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = durationpb.New(stallLimit), true
	r, _ := xds.New(l.Name, l) // what was decoded can be encoded
	return r
}

// decode returns nil for a listener that is missing or invalid. Envoy reports an invalid one.
func decode(state xds.State, name string) *listenerv3.Listener {
	l := &listenerv3.Listener{}
	if r, ok := state.Get(xds.ListenerType, name); !ok || r.Body.UnmarshalTo(l) != nil {
		return nil
	}
	return l
}
