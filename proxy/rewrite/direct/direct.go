// Package direct connects the slots that carry TCP straight to their cluster's gateways.
//
// The control plane leads every slot through an internal listener, which turns a reset into a close and can lose a half-close.
// Only an endpoint's first address must be unique, however, and Envoy can be made to try another one first. So a slot keeps an
// internal address as its name, and lists gateways as its additional addresses. Envoy tries the internal one after the first
// gateway has failed or has taken 300 ms. The listener there reports the slot to the agent and closes the connection, and Envoy
// goes on to the second gateway. docs/design/routing.md#closes-and-resets gives the reasons.
//
// An Istio gateway with a DNS name keeps the internal listener, because nothing but Envoy resolves that name. So do ports that
// declare HTTP, where connecting directly would only save a few percent of CPU. The agent would lose the listener's log, which names
// each connection's slot even for authorization checks. It would also lose the reason for a failed handshake, because Envoy reports
// only the last address that it tried.
//
// Rejected alternatives:
//   - Envoy's flag for resets on internal listeners. It takes ordinary closes for resets, and truncates responses.
//   - One gateway address for each slot. Leaving a dead address would need the agent.
//   - All gateway addresses for each slot. Envoy starts another handshake every 300 ms, which multiplies the load on a slow server.
//   - SO_LINGER, so that an exiting gateway resets. It applies to every close, and discards unsent bytes.
package direct

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	grpclogv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// AddressMark precedes each gateway address in a slot's endpoint ID. Envoy ignores new addresses of an ID that it knows.
const AddressMark = ";"

// Destination returns the member and the gateways of a direct slot. Any other address, and nil, has no gateways.
func Destination(slot *corev3.EnvoyInternalAddress) (member mesh.ClusterName, gateways []netip.AddrPort) {
	for _, text := range strings.Split(slot.GetEndpointId(), AddressMark)[1:] {
		if at, err := netip.ParseAddrPort(text); err == nil {
			gateways = append(gateways, at)
		}
	}
	// A cluster's name has no underscore; the listener for Istio's gateway in it has such a suffix.
	name, _, _ := strings.Cut(strings.TrimPrefix(slot.GetServerListenerName(), xdsname.DirectPrefix), "_")
	return mesh.ClusterName(name), gateways
}

// Detector is the agent's failure detection.
type Detector interface {
	// Gateways returns the addresses of a member that are worth trying, in groups of decreasing preference.
	Gateways(state xds.State, member string) Gateways
}

// Slots rewrites the configuration of one Envoy.
type Slots struct {
	detector Detector
	instance string

	// The Driver's goroutine owns the rest.
	state xds.State
	used  map[string]Gateways // by member
}

// New returns the rewrite for a proxy. Its name spreads the proxies of a cluster over a member's gateways.
func New(instance string, d Detector) *Slots {
	return &Slots{detector: d, instance: instance, used: map[string]Gateways{}}
}

// Steps implements xdsproxy.Rewrite.
func (s *Slots) Steps() []rewrite.Step {
	return []rewrite.Step{{Prepare: s.followGateways, Each: rewrite.Funcs{
		xds.ListenerType: rewrite.Try(s.listener), xds.ClusterType: rewrite.Try(s.cluster), xds.EndpointType: rewrite.Try(s.assignment),
	}}}
}

// followGateways redoes the slots of each member whose gateways have changed.
func (s *Slots) followGateways(pass *rewrite.Pass) {
	s.state = pass.State
	for member, before := range s.used {
		if slices.EqualFunc(before, s.detector.Gateways(s.state, member), slices.Equal) {
			continue
		}
		delete(s.used, member)
		for _, typeURL := range []string{xds.ClusterType, xds.EndpointType} {
			for r := range pass.State.All(typeURL) {
				if bytes.Contains(r.Body.GetValue(), []byte(xdsname.EgressPrefix+member)) {
					pass.Redo(typeURL, r.Name)
				}
			}
		}
	}
}

// slotLog reports every connection of a listener to the agent at once.
var slotLog = &accesslogv3.AccessLog{Name: "isthmus.slots", ConfigType: &accesslogv3.AccessLog_TypedConfig{
	TypedConfig: packed.New(&grpclogv3.TcpGrpcAccessLogConfig{CommonConfig: &grpclogv3.CommonGrpcAccessLogConfig{
		LogName: xdsname.SlotLog, TransportApiVersion: corev3.ApiVersion_V3,
		BufferSizeBytes: wrapperspb.UInt32(0), BufferFlushInterval: durationpb.New(time.Minute),
		GrpcService: &corev3.GrpcService{TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{
			EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster},
		}},
	}}),
}}

// listener adds one for each member, used or not, so that it precedes the slots that need it.
func (s *Slots) listener(call *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	member, ok := strings.CutPrefix(r.Name, xdsname.EgressPrefix)
	if !ok {
		return r, nil
	}
	name := xdsname.DirectPrefix + member
	late, err := xds.New(name, &listenerv3.Listener{
		Name: name, FilterChains: []*listenerv3.FilterChain{{}}, AccessLog: []*accesslogv3.AccessLog{slotLog},
		ListenerSpecifier: &listenerv3.Listener_InternalListener{InternalListener: &listenerv3.Listener_InternalListenerConfig{}},
	})
	if err == nil {
		call.Add(late)
	}
	return r, err
}

// cluster makes an Envoy cluster that can have slots try a gateway first.
func (s *Slots) cluster(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	c := &clusterv3.Cluster{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		return r, err
	}
	switch {
	case strings.HasPrefix(r.Name, xdsname.PodsPrefix):
		s.connect(c.LoadAssignment, true)
	case !takesSlots(c):
		return r, nil
	}
	c.UpstreamConnectionOptions = cmp.Or(c.UpstreamConnectionOptions, &clusterv3.UpstreamConnectionOptions{})
	c.UpstreamConnectionOptions.HappyEyeballsConfig = &clusterv3.UpstreamConnectionOptions_HappyEyeballsConfig{
		FirstAddressFamilyVersion: clusterv3.UpstreamConnectionOptions_V4,
	}
	c.UpstreamConnectionOptions.TcpKeepalive = tuning.KeepaliveBetweenClusters(c.UpstreamConnectionOptions.TcpKeepalive)
	return xds.New(r.Name, c)
}

// takesSlots reports whether a cluster takes the SNI name from its endpoints, as only slots need.
func takesSlots(c *clusterv3.Cluster) bool {
	sockets := []*corev3.TransportSocket{c.TransportSocket}
	for _, match := range c.TransportSocketMatches {
		sockets = append(sockets, match.TransportSocket)
	}
	return c.GetType() == clusterv3.Cluster_EDS && slices.ContainsFunc(sockets, func(socket *corev3.TransportSocket) bool {
		tls := &tlsv3.UpstreamTlsContext{}
		return socket.GetTypedConfig().UnmarshalTo(tls) == nil && tls.AutoHostSni
	})
}

func (s *Slots) assignment(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	a := &endpointv3.ClusterLoadAssignment{}
	if !bytes.Contains(r.Body.GetValue(), []byte(xdsname.OpaqueKey)) {
		return r, nil
	}
	if err := r.Body.UnmarshalTo(a); err != nil {
		return r, err
	}
	s.connect(a, false)
	return xds.New(r.Name, a)
}

// connect gives gateways to all slots, or to those that are marked as TCP. Without a usable gateway, a slot stays as it is.
func (s *Slots) connect(a *endpointv3.ClusterLoadAssignment, all bool) {
	for _, group := range a.GetEndpoints() {
		for _, slot := range group.LbEndpoints {
			e := slot.GetEndpoint()
			name := e.GetAddress().GetEnvoyInternalAddress()
			member, remote := strings.CutPrefix(name.GetServerListenerName(), xdsname.EgressPrefix)
			if _, marked := slot.GetMetadata().GetFilterMetadata()[xdsname.OpaqueKey]; !remote || !all && !marked {
				continue
			}
			if s.used[member] == nil {
				s.used[member] = s.detector.Gateways(s.state, member)
			}
			for _, at := range s.used[member].choose(s.instance + name.EndpointId) {
				name.AddressNameSpecifier = &corev3.EnvoyInternalAddress_ServerListenerName{ServerListenerName: xdsname.DirectPrefix + member}
				name.EndpointId += AddressMark + at.String()
				e.AdditionalAddresses = append(e.AdditionalAddresses, &endpointv3.Endpoint_AdditionalAddress{Address: loopback.EnvoyAddress(at)})
			}
		}
	}
}
