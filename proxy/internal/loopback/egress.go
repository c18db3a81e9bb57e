package loopback

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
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
	"isthmus.dev/isthmus/proxy/internal/rewrite"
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
	// addresses are those of the copies, by the name of the original. The Driver's goroutine owns them.
	addresses map[string]netip.AddrPort

	mu sync.Mutex // guards the rest
	// slots are the redirected ones, by load assignment.
	slots map[string]map[slotKey]*corev3.Address
	// index is their union, or nil. The next connection builds it, because endpoints can change more often than that.
	index map[slotKey]*corev3.Address
}

// slotKey is what a listener's copy knows of a slot.
type slotKey struct {
	listener   netip.AddrPort
	serverName string
}

// NewEgress returns an Egress for a Network that has passed its Check.
func NewEgress(n Network) *Egress {
	return &Egress{network: n, addresses: map[string]netip.AddrPort{}, slots: map[string]map[slotKey]*corev3.Address{}}
}

// Steps implements xdsproxy.Rewrite.
func (e *Egress) Steps() []rewrite.Step {
	return []rewrite.Step{{Each: rewrite.Funcs{xds.ListenerType: e.addCopy, xds.EndpointType: e.redirect}, Forget: e.forget}}
}

func (e *Egress) forget(typeURL, name string) {
	switch typeURL {
	case xds.ListenerType:
		delete(e.addresses, name)
	case xds.EndpointType:
		e.setSlots(name, nil)
	}
}

func (e *Egress) addressOfCopy(listener string) netip.AddrPort {
	if !e.addresses[listener].IsValid() {
		e.addresses[listener] = e.network.newAddress()
	}
	return e.addresses[listener]
}

// addCopy copies every internal listener, used or not, because the control plane sends those ahead of the endpoints that need them.
func (e *Egress) addCopy(call *rewrite.Call, r xds.Resource) xds.Resource {
	if strings.HasPrefix(r.Name, xdsname.EgressPrefix) {
		if copied, err := copyListener(r, e.addressOfCopy(r.Name)); err == nil {
			call.Add(copied)
		}
	}
	return r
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

// redirect leads the marked slots of a load assignment to the copies. Slots can precede their listener, or outlast it.
func (e *Egress) redirect(call *rewrite.Call, r xds.Resource) xds.Resource {
	slots, a := map[slotKey]*corev3.Address{}, &endpointv3.ClusterLoadAssignment{}
	defer e.setSlots(r.Name, slots)
	if !bytes.Contains(r.Body.GetValue(), []byte(xdsname.OpaqueKey)) || r.Body.UnmarshalTo(a) != nil {
		return r
	}
	for _, group := range a.Endpoints {
		for _, slot := range group.LbEndpoints {
			own := slot.GetEndpoint().GetAddress()
			listener := own.GetEnvoyInternalAddress().GetServerListenerName()
			_, marked := slot.GetMetadata().GetFilterMetadata()[xdsname.OpaqueKey]
			if !marked || !strings.HasPrefix(listener, xdsname.EgressPrefix) || !call.Has(xds.ListenerType, listener) {
				continue
			}
			if slot.Metadata.TypedFilterMetadata == nil {
				slot.Metadata.TypedFilterMetadata = map[string]*anypb.Any{}
			}
			at := e.addressOfCopy(listener)
			slot.Metadata.TypedFilterMetadata[connectKey] = pack(EnvoyAddress(at))
			slots[slotKey{at, slot.GetEndpoint().GetHostname()}] = own
		}
	}
	r, _ = xds.New(r.Name, a) // what was decoded can be encoded
	return r
}

func (e *Egress) setSlots(assignment string, slots map[slotKey]*corev3.Address) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(slots)+len(e.slots[assignment]) > 0 {
		e.slots[assignment], e.index = slots, nil
	}
	if len(slots) == 0 {
		delete(e.slots, assignment)
	}
}

// NameSlots gives the access log entries of the copies the local address that an internal listener reports: that of the slot.
func (e *Egress) NameSlots(message *accesslogv3.StreamAccessLogsMessage) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.index == nil {
		e.index = map[slotKey]*corev3.Address{}
		for _, slots := range e.slots {
			maps.Copy(e.index, slots)
		}
	}
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		c := entry.GetCommonProperties()
		if slot := e.index[slotKey{fromEnvoy(c.GetDownstreamLocalAddress()), c.GetTlsProperties().GetTlsSniHostname()}]; slot != nil {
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
