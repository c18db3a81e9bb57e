package config

import (
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/proto"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
)

// alreadyInEffect handles the patches of TCP proxies and of outbound traffic, and reports whether the patch is one of them.
// Neither can be patched, so it accepts only what sidecars do anyway, or do with a setting of the mesh.
func (p *envoyPatch) alreadyInEffect() bool {
	match, merges := p.in.GetMatch(), p.in.GetPatch().GetOperation() == istio.EnvoyFilter_Patch_MERGE
	network := merges && p.in.ApplyTo == istio.EnvoyFilter_NETWORK_FILTER
	tcp := match.GetListener().GetFilterChain().GetFilter().GetName() == tcpProxyName
	headerCase := containsAny(allText(nil, p.node), "statefulformatter")
	switch {
	case tcp && network && match.GetContext() != istio.EnvoyFilter_GATEWAY:
		p.noTCPIdleTimeout()
	case tcp:
		p.outsideSubset(p.at.at("match", "listener", "filterChain", "filter", "name"), "this patch of %s", tcpProxyName)
	case match.GetContext() != istio.EnvoyFilter_SIDECAR_OUTBOUND:
		return false
	case headerCase && merges && p.in.ApplyTo == istio.EnvoyFilter_CLUSTER:
		p.upstreamHeaderCase()
	case headerCase && network:
		config := &hcmv3.HttpConnectionManager{}
		if at, ok := p.networkFilter(config); ok {
			p.only(config, at, "http_protocol_options.header_key_format.stateful_formatter")
			p.preservesCase(config.HttpProtocolOptions, at.at("http_protocol_options"))
		}
	default:
		p.outsideSubset(p.at.at("match", "context"), "with SIDECAR_OUTBOUND, this patch")
	}
	return true
}

func (p *envoyPatch) noTCPIdleTimeout() {
	config := &tcpproxyv3.TcpProxy{}
	at, ok := p.networkFilter(config)
	if !ok {
		return
	}
	p.only(config, at, "idle_timeout")
	if config.IdleTimeout.AsDuration() != 0 {
		p.outsideSubset(at.at("idle_timeout"), "a TCP idle timeout other than 0s")
	} else if p.in.GetMatch().GetContext() == istio.EnvoyFilter_ANY {
		p.warning(mesh.CodeNoEffect, p.at, "sidecars have no TCP idle timeout, but gateways keep theirs")(
			"for gateways, set connectionPool.tcp.idleTimeout in a DestinationRule")
	}
}

// networkFilter decodes the configuration of the network filter in the patch's value, and returns its path.
func (p *envoyPatch) networkFilter(config proto.Message) (step, bool) {
	in := &listenerv3.Filter{}
	if !p.decodeEnvoy(p.node, in, p.value) {
		return nil, false
	}
	p.only(in, p.value, "name", "typed_config")
	name, fields, at := p.unpack(in.GetTypedConfig(), p.value.at("typed_config"))
	if !strings.HasSuffix(name, "."+string(proto.MessageName(config).Name())) { // Istio also takes the name from version 2 of the API
		p.outsideSubset(at, "the type %.200q", name)
		return nil, false
	}
	return at, p.decodeEnvoy(fields, config, at)
}
