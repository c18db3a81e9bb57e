package translate

import (
	"fmt"
	"slices"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
)

// ChainPort returns the port that a filter chain of an inbound or gateway listener serves. ok is false for the chains that
// serve all ports without a Service.
func ChainPort(l *listenerv3.Listener, c *listenerv3.FilterChain) (port uint32, ok bool) {
	switch {
	case l.GetName() == inboundListener:
		_, _ = fmt.Sscanf(c.GetName(), "inbound|%d|", &port) // see InboundName
	case l.GetInternalListener() != nil:
		_, _ = fmt.Sscanf(l.GetName(), "inside_%d", &port) // see InsideName
	default:
		port = l.GetAddress().GetSocketAddress().GetPortValue()
	}
	return port, port != 0
}

// ChainHosts returns the SNI names for which a gateway's listener selects each filter chain, sorted.
func ChainHosts(l *listenerv3.Listener) map[string][]string {
	out := map[string][]string{}
	var visit func(on *choice, name string)
	visit = func(on *choice, name string) {
		if action := on.GetAction(); action != nil && name != "" {
			out[action.GetName()] = append(out[action.GetName()], name)
		}
		m := on.GetMatcher()
		if m == nil {
			return
		}
		for exact, next := range m.GetMatcherTree().GetExactMatchMap().GetMap() {
			visit(next, exact)
		}
		for _, b := range m.GetMatcherList().GetMatchers() {
			if suffix := b.GetPredicate().GetSinglePredicate().GetValueMatch().GetSuffix(); suffix != "" {
				visit(b.GetOnMatch(), "*"+suffix)
			} else {
				visit(b.GetOnMatch(), name)
			}
		}
		visit(m.GetOnNoMatch(), name)
	}
	visit(nested(l.GetFilterChainMatcher()), "")
	delete(out, meshChain)
	for _, names := range out {
		slices.Sort(names)
	}
	return out
}

// ServesExports reports whether a filter chain has the TCP connections of clients that use a Service's clusterset name.
func ServesExports(l *listenerv3.Listener, c *listenerv3.FilterChain) bool {
	return l.GetName() == inboundListener && c.GetTransportSocket() != nil && len(c.GetFilters()) > 1 && !strings.Contains(c.GetName(), localSuffix)
}
