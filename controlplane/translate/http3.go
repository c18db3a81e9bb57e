package translate

import (
	"cmp"
	"fmt"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	quicv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/quic/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// HTTP/3 is a second listener beside that of a port: the same servers, routes, policies and certificates, by QUIC. It is there where a
// Service says that UDP gets to the gateway. Clients would try in vain where a firewall or a load balancer lets TCP through alone, and
// keep trying: answers by TCP tell them of it for a day.

// OfferHTTP3 notes in the ways of a gateway by which port clients reach them over UDP, as the services that it stands behind say.
func OfferHTTP3(w *mesh.Workload, services []*mesh.Service, ways []*Way) {
	ports := map[uint32]uint32{}
	for _, s := range services {
		for _, p := range s.UDP {
			if to := s.TargetPortAt(w, p); ports[to] == 0 {
				ports[to] = p.Number
			}
		}
	}
	for _, way := range ways {
		if ports[way.Port] != 0 && way.TLS != nil && !way.Whole && way.takesTLS13() {
			way.HTTP3 = ports[way.Port]
		}
	}
}

// takesTLS13 tells whether the server may speak the only version of TLS that QUIC has.
func (w *Way) takesTLS13() bool {
	most := w.context().GetCommonTlsContext().GetTlsParams().GetTlsMaximumProtocolVersion()
	return most == tlsv3.TlsParameters_TLS_AUTO || most >= tlsv3.TlsParameters_TLSv1_3
}

// HTTP3Name is the listener of a port for UDP, in Istio's form.
func HTTP3Name(bind string, port uint32) string { return "udp_" + DoorName(bind, port) }

// http3 is the listener of a door for UDP; nil where none of its ways is reached so. Apart from its chains, only MeshSettings changes it: Envoy opens
// another socket for a listener that changes, and ends what came by the old one.
func (d *Door) http3(guard rule.Guard) *listenerv3.Listener {
	l := &listenerv3.Listener{
		Name:    HTTP3Name(d.Bind, d.Port),
		Address: socketAddress(cmp.Or(d.Bind, "0.0.0.0"), d.Port), TrafficDirection: corev3.TrafficDirection_INBOUND,
		PerConnectionBufferLimitBytes: gatewayBuffer(guard.Gateway, externalClient),
		UdpListenerConfig:             &listenerv3.UdpListenerConfig{QuicOptions: quicOptions(guard.Gateway)},
		// Each of Envoy's threads has a socket of its own, and the kernel gives all packets of a connection to one.
		EnableReusePort: yes(),
	}
	l.Address.GetSocketAddress().Protocol = corev3.SocketAddress_UDP
	set, filters := &chainSet{}, sharingManager(func(w *Way) *hcmv3.HttpConnectionManager { return w.managerHTTP3(guard) })
	var anyName *choice
	for _, way := range d.Ways {
		if way.HTTP3 == 0 {
			continue
		}
		to := set.add(&listenerv3.FilterChain{Name: way.Name, TransportSocket: way.quic(), Filters: filters(way)})
		if len(way.Names) == 0 {
			anyName = to
		} else {
			set.route(way.Names, to)
		}
	}
	if len(set.chains) == 0 {
		return nil
	}
	set.install(l, anyName)
	return l
}

// quic is the way's TLS within QUIC. Requests before the end of a handshake are refused: whoever has recorded one could send it again. Where
// clients show certificates no session is resumed either, as it would let in one that has ended.
func (w *Way) quic() *corev3.TransportSocket {
	context := w.context()
	context.CommonTlsContext.AlpnProtocols = []string{"h3"}
	socket := &quicv3.QuicDownstreamTransport{DownstreamTlsContext: context, EnableEarlyData: no()}
	if w.TLS.CA != "" {
		socket.EnableResumption = no()
	}
	return &corev3.TransportSocket{Name: "envoy.transport_sockets.quic", ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: pack(socket)}}
}

func (w *Way) managerHTTP3(guard rule.Guard) *hcmv3.HttpConnectionManager {
	m := w.manager(guard, externalClient)
	m.CodecType, m.HttpProtocolOptions, m.Http2ProtocolOptions = hcmv3.HttpConnectionManager_HTTP3, nil, nil
	m.Http3ProtocolOptions = &corev3.Http3ProtocolOptions{OverrideStreamErrorOnInvalidHttpMessage: yes()}
	return m
}

// offered tells clients of a way that it is reached over UDP (RFC 7838). What an application says of itself counts before it.
func offered(port uint32) rule.Fragment {
	return rule.Encode(&routev3.RouteConfiguration{ResponseHeadersToAdd: []*corev3.HeaderValueOption{{
		Header: &corev3.HeaderValue{Key: "alt-svc", Value: fmt.Sprintf(`h3=":%d"`, port)}, AppendAction: corev3.HeaderValueOption_ADD_IF_ABSENT,
	}}})
}
