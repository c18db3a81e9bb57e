package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	ipv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/ip/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// matched is the filter chain that a listener's table of addresses has for a connection, or else the default one
// (https://www.envoyproxy.io/docs/envoy/latest/intro/arch_overview/advanced/matching/matching_api).
func matched(l *listenerv3.Listener, to netip.AddrPort) (*listenerv3.FilterChain, error) {
	name, err := nameIn(l.GetFilterChainMatcher(), to)
	if err != nil {
		return nil, err
	}
	for _, c := range l.GetFilterChains() {
		if c.GetName() == name {
			return c, nil
		}
	}
	return l.GetDefaultFilterChain(), nil
}

// nameIn follows a table; empty: it has nothing of the connection.
func nameIn(m *xdsmatcherv3.Matcher, to netip.AddrPort) (string, error) {
	if ports := m.GetMatcherTree().GetExactMatchMap(); ports != nil {
		return nameOf(ports.GetMap()[strconv.Itoa(int(to.Port()))], to)
	}
	for _, f := range m.GetMatcherList().GetMatchers() {
		in := &ipv3.Ip{}
		if err := f.GetPredicate().GetSinglePredicate().GetCustomMatch().GetTypedConfig().UnmarshalTo(in); err != nil {
			return "", fmt.Errorf("the matcher is not keyed by IP address: %w", err)
		}
		if slices.ContainsFunc(in.GetCidrRanges(), func(r *corev3.CidrRange) bool { return holds(r, to.Addr()) }) {
			return nameOf(f.GetOnMatch(), to)
		}
	}
	return "", nil
}

func nameOf(on *xdsmatcherv3.Matcher_OnMatch, to netip.AddrPort) (string, error) {
	if next := on.GetMatcher(); next != nil {
		return nameIn(next, to)
	}
	if on.GetAction() == nil {
		return "", nil
	}
	name := &wrapperspb.StringValue{}
	err := on.GetAction().GetTypedConfig().UnmarshalTo(name)
	return name.GetValue(), err
}

func holds(r *corev3.CidrRange, a netip.Addr) bool {
	p, err := netip.ParseAddr(r.GetAddressPrefix())
	return err == nil && netip.PrefixFrom(p, int(r.GetPrefixLen().GetValue())).Contains(a)
}
