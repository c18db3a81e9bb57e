package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// flow is what a filter chain does with a connection: exactly one of the two is set.
type flow struct {
	http *hcmv3.HttpConnectionManager
	tcp  *tcpproxyv3.TcpProxy
}

// listen finds the listener and the filter chain of an address; nil: the connection ends there, or leaves the mesh.
func (q *question) listen(to netip.AddrPort) (*flow, error) {
	stack := q.Snapshot.Mesh.Stack()
	if to.Addr().Is6() && !stack.HasIPv6() {
		q.step(Listener, Origin{}, nil, "reset", "this cluster's sidecars carry only IPv4; see the Helm value dualStack")
		return nil, nil
	}
	name := translate.ListenerName(to.Addr(), uint32(to.Port()))
	l, ok, err := resource[*listenerv3.Listener](q.state, xds.ListenerType, name)
	if err != nil {
		return nil, err
	}
	if ok {
		sni := q.call.ServerName // what a handshake would ask for: of a pattern it says where the connection goes
		if mesh.IsPattern(q.out.Host) {
			sni = strings.ToLower(q.call.Host)
		}
		f, err := flowOf(chainOf(l, to, sni, "http/1.1"))
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		kind := "each request is routed separately (HTTP)"
		if f.tcp != nil {
			kind = "each connection is routed as a whole (TCP)"
		} else if len(l.GetListenerFilters()) > 0 {
			kind = "the port declares no protocol, so HTTP is detected and each request is routed separately"
		}
		q.step(Listener, Origin{}, nil, "listener "+name, fmt.Sprintf("%s is the virtual IP of %s; %s", stack.Shown(to.Addr()), q.out.Host, kind))
		return f, nil
	}
	l, ok, err = resource[*listenerv3.Listener](q.state, xds.ListenerType, translate.OutboundListener)
	if err != nil || !ok {
		q.step(Listener, Origin{}, nil, "none", "the sidecar has no listeners yet")
		return nil, err
	}
	chain, err := matched(l, connection{to: to})
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", translate.OutboundListener, err)
	}
	f, err := flowOf(chain)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(f.tcp.GetCluster(), translate.Dialled) {
		q.step(Listener, Origin{}, nil, "original destination", fmt.Sprintf("%s is a workload's IP address, so the connection goes directly to it over mTLS", to))
		q.out.Verdict, q.out.Chosen = Forwarded, true
		q.out.Shares = []Share{{Host: q.out.Host, Cluster: q.Snapshot.Identity.Self, Predicted: 1, Endpoints: []Endpoint{{Name: to.String(), Healthy: true, Weight: 1}}}}
		return nil, nil
	}
	if f.tcp.GetCluster() == translate.Passthrough {
		q.step(Listener, Origin{}, nil, "passthrough", fmt.Sprintf("%s is not a virtual IP, so the connection leaves the mesh unchanged", to))
		q.out.Verdict = Forwarded
		q.out.Shares = []Share{{Host: q.out.Host, Predicted: 1, Endpoints: []Endpoint{{Name: to.String(), Healthy: true, Weight: 1}}}}
		return nil, nil
	}
	if f.http != nil || f.tcp.GetCluster() != translate.BlackHole {
		q.step(Listener, Origin{}, nil, "address range", fmt.Sprintf("%s is in an address range of a ServiceEntry", to.Addr()))
		return f, nil
	}
	why := fmt.Sprintf("%s has no port %d", q.out.Host, to.Port())
	if q.Snapshot.Services.At(mesh.OutsideName(q.out.Host)) != nil {
		q.step(Listener, Origin{}, nil, "unlisted port", why+", so outboundTrafficPolicy applies: "+
			"ALLOW_ANY passes the connection to the name's address in DNS, and REGISTRY_ONLY resets it")
		return nil, nil
	}
	if chain.GetName() == translate.Passthrough {
		why = fmt.Sprintf("%s belongs to no service, and outboundTrafficPolicy is REGISTRY_ONLY", to)
	}
	q.step(Listener, Origin{}, nil, "reset", why)
	return nil, nil
}

// chainFor is the filter chain of a connection to an address: of those that match the port, then the address, the most
// specific; else the default. Envoy: "Filter chain match" of the Listener API,
// https://www.envoyproxy.io/docs/envoy/v1.40.0/api-v3/config/listener/v3/listener_components.proto.
func chainFor(l *listenerv3.Listener, to netip.AddrPort, protocols ...string) *listenerv3.FilterChain {
	return chainOf(l, to, "", protocols...)
}

// chainOf is chainFor a connection that asks for a server name; it is empty of clear text.
func chainOf(l *listenerv3.Listener, to netip.AddrPort, sni string, protocols ...string) *listenerv3.FilterChain {
	if l.GetFilterChainMatcher() != nil {
		return selectedChain(l, sni, protocols)
	}
	best, bestScore := l.GetDefaultFilterChain(), -1
	for _, c := range l.GetFilterChains() {
		m, score := c.GetFilterChainMatch(), 0
		if p := m.GetDestinationPort(); p != nil {
			if p.GetValue() != uint32(to.Port()) {
				continue
			}
			score += 10_000_000
		}
		if ranges := m.GetPrefixRanges(); len(ranges) > 0 {
			bits := -1
			for _, r := range ranges {
				if p, err := netip.ParseAddr(r.GetAddressPrefix()); err == nil && netip.PrefixFrom(p, int(r.GetPrefixLen().GetValue())).Contains(to.Addr()) {
					bits = max(bits, int(r.GetPrefixLen().GetValue()))
				}
			}
			if bits < 0 {
				continue
			}
			score += 10_000 * (bits + 1)
		}
		if m.GetTransportProtocol() == "tls" && len(m.GetServerNames()) == 0 && l.GetTrafficDirection() == corev3.TrafficDirection_OUTBOUND {
			continue // what an application encrypts itself is not asked about
		}
		if names := m.GetServerNames(); len(names) > 0 {
			longest := 0
			for _, name := range names {
				if name == sni || name[0] == '*' && strings.HasSuffix(sni, name[1:]) {
					longest = max(longest, len(strings.TrimPrefix(name, "*")))
				}
			}
			if longest == 0 {
				continue
			}
			score += 2 * longest
		}
		if offered := m.GetApplicationProtocols(); len(offered) > 0 {
			if !slices.ContainsFunc(offered, func(p string) bool { return slices.Contains(protocols, p) }) {
				continue
			}
			score++
		}
		if score > bestScore {
			best, bestScore = c, score
		}
	}
	return best
}

// flowOf finds what a chain ends in.
func flowOf(c *listenerv3.FilterChain) (*flow, error) {
	for _, f := range c.GetFilters() {
		switch m, err := f.GetTypedConfig().UnmarshalNew(); m := m.(type) {
		case *hcmv3.HttpConnectionManager:
			return &flow{http: m}, err
		case *tcpproxyv3.TcpProxy:
			return &flow{tcp: m}, err
		default:
			if err != nil {
				return nil, fmt.Errorf("read filter %s: %w", f.GetName(), err)
			}
		}
	}
	return nil, unknown("a filter chain without HTTP and TCP", c.GetName())
}

// routesOf gives the route configuration of a connection manager.
func routesOf(s xds.State, m *hcmv3.HttpConnectionManager) (*routev3.RouteConfiguration, error) {
	if own := m.GetRouteConfig(); own != nil {
		return own, nil
	}
	name := m.GetRds().GetRouteConfigName()
	r, ok, err := resource[*routev3.RouteConfiguration](s, xds.RouteType, name)
	if err == nil && !ok {
		err = fmt.Errorf("route configuration %s does not exist", name)
	}
	return r, err
}

// overrides are the settings of one filter for a route, the most specific that there are.
func overrides(filter string, of ...map[string]*anypb.Any) *anypb.Any {
	for _, settings := range of {
		if a := settings[filter]; a != nil {
			return a
		}
	}
	return nil
}
