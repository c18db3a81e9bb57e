package detect

import (
	"bytes"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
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
	// IPv6 is set if the workload's connections can have that family.
	IPv6 bool

	// toAgent is the default chain of xds.LoadedListener, or nil. A new one reaches a listener only with its next change, because
	// Envoy would close the connections of the old one. The Driver's goroutine owns it.
	toAgent *listenerv3.FilterChain

	mu sync.RWMutex // guards the rest
	// addresses has the rewritten listeners, by name. An address is invalid if its listener no longer detects.
	addresses map[string]netip.AddrPort
	ports     map[netip.AddrPort]listenerPort
}

type listenerPort struct {
	Port
	listener string
}

// Port returns the detection at a destination, if it has any.
func (ls *Listeners) Port(to netip.AddrPort) (Port, bool) {
	ls.mu.RLock()
	defer ls.mu.RUnlock()
	p, ok := ls.ports[to]
	return p.Port, ok
}

// Socket names Envoy's socket for a connection to a listener, if its protocol is known to be TLS or else HTTP.
func (ls *Listeners) Socket(to netip.AddrPort, tls bool) string {
	if p, detects := ls.Port(to); detects && (!tls || p.SNI) {
		return inspectSocket
	}
	return xds.LoadedSocket
}

// Step returns the rewrite. An earlier one must give xds.LoadedListener its full path.
func (ls *Listeners) Step() rewrite.Step {
	ls.addresses, ls.ports = map[string]netip.AddrPort{}, map[netip.AddrPort]listenerPort{}
	return rewrite.Step{Prepare: ls.findAgent, Each: rewrite.Funcs{xds.ListenerType: ls.rewrite}, Forget: func(typeURL, name string) {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if typeURL == xds.ListenerType {
			ls.forget(name)
		}
	}}
}

func (ls *Listeners) findAgent(pass *rewrite.Pass) {
	if slices.Contains(pass.Changed[xds.ListenerType], xds.LoadedListener) {
		ls.toAgent = decode(pass.State.Get(xds.ListenerType, xds.LoadedListener)).GetDefaultFilterChain()
	}
}

// forget needs ls.mu.
func (ls *Listeners) forget(name string) {
	if at := ls.addresses[name]; ls.ports[at].listener == name {
		delete(ls.ports, at)
	}
	delete(ls.addresses, name)
}

func (ls *Listeners) rewrite(call *rewrite.Call, r xds.Resource) xds.Resource {
	if r.Name == xds.LoadedListener {
		if l := decode(r, true); l.GetAddress().GetPipe() != nil {
			call.Add(inspecting(l))
		}
		return r
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	// A listener that stops detecting keeps the chain to the agent, and so the connections that took it.
	if _, had := ls.addresses[r.Name]; !had && !bytes.Contains(r.Body.GetValue(), []byte(httpInspector)) {
		return r
	}
	ls.forget(r.Name)
	l := decode(r, true)
	if l.GetBindToPort() == nil || l.BindToPort.Value || l.FilterChainMatcher == nil {
		return r
	}
	if !call.Has(xds.ListenerType, xds.LoadedListener) || ls.toAgent == nil {
		return r // there is no way through the agent
	}
	address, port := viaAgent(l, ls.toAgent, ls.IPv6)
	ls.addresses[r.Name], ls.ports[address] = address, listenerPort{port, r.Name}
	r, _ = xds.New(r.Name, l) // what was decoded can be encoded
	return r
}

// viaAgent makes a listener send the workload's connections to the agent. Those that return get the original matcher.
func viaAgent(l *listenerv3.Listener, toAgent *listenerv3.FilterChain, ipv6 bool) (address netip.AddrPort, port Port) {
	has := func(name string) bool {
		return slices.ContainsFunc(l.ListenerFilters, func(f *listenerv3.ListenerFilter) bool { return f.Name == name })
	}
	l.FilterChains = append(l.FilterChains, toAgent)
	at := l.GetAddress().GetSocketAddress()
	if ip, err := netip.ParseAddr(at.GetAddress()); err == nil && has(httpInspector) {
		address = netip.AddrPortFrom(ip, uint16(at.GetPortValue()))
		port = Port{Silence: l.ListenerFiltersTimeout.AsDuration(), SNI: has(tlsInspector)}
		l.ListenerFilters, l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = nil, nil, false
		l.FilterChainMatcher = fromWorkload(toAgent.GetName(), l.FilterChainMatcher, ipv6)
	}
	return address, port
}

// fromWorkload selects a chain unless the socket's peer is the agent, which has loopback.Source or no IP address. A workload
// that binds to that address gains nothing: it is treated as if it had been silent.
func fromWorkload(chain string, otherwise *matcherv3.Matcher, ipv6 bool) *matcherv3.Matcher {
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
	if ipv6 {
		either := []*predicate{hasIP, peer(&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Contains{Contains: ":"}})}
		hasIP = &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_OrMatcher{
			OrMatcher: &matcherv3.Matcher_MatcherList_Predicate_PredicateList{Predicate: either},
		}}
	}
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
	pipe := l.Address.GetPipe()
	l.Name, pipe.Path = inspectListener, filepath.Join(filepath.Dir(pipe.Path), inspectSocket)
	l.ListenerFilters = append(l.ListenerFilters, Inspectors()...)
	l.ListenerFiltersTimeout, l.ContinueOnListenerFiltersTimeout = durationpb.New(stallLimit), true
	r, _ := xds.New(l.Name, l) // what was decoded can be encoded
	return r
}

// Inspectors returns Envoy's listener filters for TLS and HTTP.
func Inspectors() []*listenerv3.ListenerFilter {
	filter := func(name, message string) *listenerv3.ListenerFilter {
		config := &anypb.Any{TypeUrl: extensions + "filters.listener." + message}
		return &listenerv3.ListenerFilter{Name: name, ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: config}}
	}
	return []*listenerv3.ListenerFilter{
		filter(tlsInspector, "tls_inspector.v3.TlsInspector"), filter(httpInspector, "http_inspector.v3.HttpInspector"),
	}
}

// decode returns nil for a listener that is missing or invalid. Envoy reports an invalid one.
func decode(r xds.Resource, exists bool) *listenerv3.Listener {
	l := &listenerv3.Listener{}
	if !exists || r.Body.UnmarshalTo(l) != nil {
		return nil
	}
	return l
}
