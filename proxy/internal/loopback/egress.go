package loopback

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	authzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/ext_authz/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

const (
	// copySuffix ends the name of an internal listener's copy.
	copySuffix = "|loopback"
	// connectKey is the metadata with the address to which Envoy connects in place of an endpoint's own. Envoy reads it
	// whatever the transport socket is, and still identifies the endpoint by its own address.
	connectKey = "envoy.http11_proxy_transport_socket.proxy_address"
	// checkTimeout exceeds the connect timeout of the cluster that waits meanwhile.
	checkTimeout = 10 * time.Second
	// helloSize limits what Envoy buffers while it connects to a gateway, in bytes.
	helloSize = 16 << 10
)

// Egress moves TCP connections to other clusters from a member's internal listener to a copy on loopback.
//
// The internal listener turns a reset into a close. It also refuses TLS's close_notify while it is full, which Envoy does not
// send again. The connections of HTTP ports stay there: HTTP marks the ends of its messages, and the kernel's hop costs CPU.
type Egress struct {
	authv3.UnimplementedAuthorizationServer
	network Network
	slots   atomic.Pointer[func() map[slotKey]*corev3.Address]

	// Owned by the caller of Apply.
	last        xds.State
	listeners   map[string]listenerCopy // by the name of the original
	assignments map[string]assignment   // those that have marked slots, by name
}

type listenerCopy struct {
	address  netip.AddrPort
	resource xds.Resource
}

type assignment struct {
	resource xds.Resource
	slots    map[slotKey]*corev3.Address
}

// slotKey is what a listener's copy knows of a slot.
type slotKey struct {
	listener   netip.AddrPort
	serverName string
}

// NewEgress returns an Egress for a Network that has passed its Check.
func NewEgress(n Network) *Egress {
	return &Egress{network: n, listeners: map[string]listenerCopy{}, assignments: map[string]assignment{}}
}

// Apply returns the configuration that Envoy should get in place of state. Only one goroutine may call it.
func (e *Egress) Apply(state xds.State) xds.State {
	changed, removed := xds.Diff(e.last, state, xds.EndpointType)
	if e.copyListeners(state) { // slots can precede their listener, or outlast it
		changed = slices.AppendSeq(changed, maps.Keys(e.assignments))
	}
	affected := false
	for _, name := range slices.Concat(removed, changed) {
		_, had := e.assignments[name]
		delete(e.assignments, name)
		r, _ := state.Get(xds.EndpointType, name)
		marked := bytes.Contains(r.Body.GetValue(), []byte(xdsname.OpaqueKey))
		if marked {
			e.assignments[name] = e.redirect(r)
		}
		affected = affected || had || marked
	}
	if affected {
		e.indexSlots()
	}
	e.last = state
	var listeners, assignments []xds.Resource
	for _, l := range e.listeners {
		listeners = append(listeners, l.resource)
	}
	for _, a := range e.assignments {
		assignments = append(assignments, a.resource)
	}
	return state.Apply(xds.ListenerType, listeners, nil).Apply(xds.EndpointType, assignments, nil)
}

// copyListeners reports whether a copy has come or gone. Every internal listener gets one, used or not, because the control
// plane sends those ahead of the endpoints that need them.
func (e *Egress) copyListeners(state xds.State) (differs bool) {
	changed, removed := xds.Diff(e.last, state, xds.ListenerType)
	for _, name := range slices.Concat(removed, changed) {
		if !strings.HasPrefix(name, xdsname.EgressPrefix) {
			continue
		}
		c, had := e.listeners[name]
		if !had {
			c.address = e.network.newAddress()
		}
		delete(e.listeners, name)
		r, has := state.Get(xds.ListenerType, name)
		if has {
			var err error
			c.resource, err = copyListener(r, c.address)
			has = err == nil // Envoy reports an invalid original
		}
		if has {
			e.listeners[name] = c
		}
		differs = differs || had != has
	}
	return differs
}

func copyListener(r xds.Resource, at netip.AddrPort) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	// With this prefix, a shutdown does not take the connections for those of clients.
	l.Name, l.StatPrefix = r.Name+copySuffix, r.Name
	l.ListenerSpecifier, l.Address, l.EnableReusePort = nil, EnvoyAddress(at), wrapperspb.Bool(false)
	l.ListenerFilters = []*listenerv3.ListenerFilter{{ // for the SNI in the access log
		Name: "envoy.filters.listener.tls_inspector", ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: &anypb.Any{
			TypeUrl: "type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector",
		}},
	}}
	guard := &listenerv3.Filter{Name: "envoy.filters.network.ext_authz", ConfigType: &listenerv3.Filter_TypedConfig{
		TypedConfig: pack(&authzv3.ExtAuthz{
			StatPrefix: "loopback", TransportApiVersion: corev3.ApiVersion_V3,
			GrpcService: &corev3.GrpcService{
				TargetSpecifier: &corev3.GrpcService_EnvoyGrpc_{EnvoyGrpc: &corev3.GrpcService_EnvoyGrpc{ClusterName: mesh.AgentCluster}},
				Timeout:         durationpb.New(checkTimeout),
			},
		}),
	}}
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			if proxy := (&tcpproxyv3.TcpProxy{}); f.GetTypedConfig().UnmarshalTo(proxy) == nil {
				// The guard holds back the first bytes, so a client that it denies opens no connection to a gateway.
				proxy.UpstreamConnectMode, proxy.MaxEarlyDataBytes = tcpproxyv3.UpstreamConnectMode_ON_DOWNSTREAM_DATA, wrapperspb.UInt32(helloSize)
				f.ConfigType = &listenerv3.Filter_TypedConfig{TypedConfig: pack(proxy)}
			}
		}
		if chain != nil {
			chain.Filters = slices.Insert(chain.Filters, 0, guard)
		}
	}
	return xds.New(l.Name, l)
}

// redirect leads the marked slots of a load assignment to the copies. It returns an invalid one unchanged, for Envoy to reject.
func (e *Egress) redirect(r xds.Resource) assignment {
	out, a := assignment{resource: r, slots: map[slotKey]*corev3.Address{}}, &endpointv3.ClusterLoadAssignment{}
	if r.Body.UnmarshalTo(a) != nil {
		return out
	}
	for _, group := range a.Endpoints {
		for _, slot := range group.LbEndpoints {
			own := slot.GetEndpoint().GetAddress()
			c, copied := e.listeners[own.GetEnvoyInternalAddress().GetServerListenerName()]
			if _, marked := slot.GetMetadata().GetFilterMetadata()[xdsname.OpaqueKey]; !marked || !copied {
				continue
			}
			if slot.Metadata.TypedFilterMetadata == nil {
				slot.Metadata.TypedFilterMetadata = map[string]*anypb.Any{}
			}
			slot.Metadata.TypedFilterMetadata[connectKey] = pack(EnvoyAddress(c.address))
			out.slots[slotKey{c.address, slot.GetEndpoint().GetHostname()}] = own
		}
	}
	out.resource, _ = xds.New(r.Name, a) // what was decoded can be encoded
	return out
}

// indexSlots leaves the work to the next connection, because endpoints can change more often than that.
func (e *Egress) indexSlots() {
	all := slices.Collect(maps.Values(e.assignments))
	index := sync.OnceValue(func() map[slotKey]*corev3.Address {
		slots := map[slotKey]*corev3.Address{}
		for _, a := range all {
			maps.Copy(slots, a.slots)
		}
		return slots
	})
	e.slots.Store(&index)
}

// NameSlots gives the access log entries of the copies the local address that an internal listener reports: that of the slot.
func (e *Egress) NameSlots(message *accesslogv3.StreamAccessLogsMessage) {
	index := e.slots.Load()
	if index == nil {
		return
	}
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		c := entry.GetCommonProperties()
		if slot := (*index)()[slotKey{fromEnvoy(c.GetDownstreamLocalAddress()), c.GetTlsProperties().GetTlsSniHostname()}]; slot != nil {
			c.DownstreamLocalAddress = slot
		}
	}
}

// Check implements Envoy's external authorization for the copies. It admits only the connections of the proxy's own user.
func (e *Egress) Check(_ context.Context, request *authv3.CheckRequest) (*authv3.CheckResponse, error) {
	code, ends := codes.PermissionDenied, request.GetAttributes()
	if e.network.isOwn(fromEnvoy(ends.GetSource().GetAddress()), fromEnvoy(ends.GetDestination().GetAddress())) {
		code = codes.OK
	}
	return &authv3.CheckResponse{Status: &status.Status{Code: int32(code)}}, nil
}

// pack wraps a message that was decoded, or whose strings are ours.
func pack(m proto.Message) *anypb.Any {
	a := &anypb.Any{}
	_ = anypb.MarshalFrom(a, m, proto.MarshalOptions{Deterministic: true}) // fails only on invalid UTF-8
	return a
}
