package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/rule/envoyfilter"
)

// The fields of a connection manager that a patch may set. Those of sidecars do not affect the connections between proxies.
var (
	managerFields = []string{
		"server_name", "server_header_transformation", "strip_trailing_host_dot", "merge_slashes", "normalize_path",
		"path_with_escaped_slashes_action", "stream_idle_timeout", "request_timeout", "max_request_headers_kb",
		"common_http_protocol_options.headers_with_underscores_action", "common_http_protocol_options.max_headers_count",
		"http_protocol_options.header_key_format", "http_protocol_options.accept_http_10",
	}
	gatewayManagerFields = []string{
		"use_remote_address", "xff_num_trusted_hops", "skip_xff_append", "preserve_external_request_id", "always_set_request_id_in_response",
		"request_headers_timeout", "drain_timeout", "delayed_close_timeout", "strip_any_host_port", "strip_matching_host_port",
		"common_http_protocol_options.idle_timeout", "common_http_protocol_options.max_connection_duration",
		"common_http_protocol_options.max_stream_duration", "common_http_protocol_options.max_requests_per_connection",
		"http2_protocol_options.max_concurrent_streams", "http2_protocol_options.initial_stream_window_size",
		"http2_protocol_options.initial_connection_window_size", "http2_protocol_options.connection_keepalive",
	}
)

// tuning compiles a patch of listeners or Envoy clusters.
func (p *envoyPatch) tuning() {
	t := envoyfilter.Tuning{Match: p.match}
	switch p.in.ApplyTo {
	case istio.EnvoyFilter_LISTENER_FILTER:
		if in := (&listenerv3.ListenerFilter{}); p.decodeEnvoy(p.node, in, p.value) {
			p.listenerFilter(&t, in, p.value)
		}
	case istio.EnvoyFilter_LISTENER:
		p.listener(&t)
	case istio.EnvoyFilter_FILTER_CHAIN:
		p.filterChain(&t)
	case istio.EnvoyFilter_NETWORK_FILTER:
		p.connectionManager(&t)
	case istio.EnvoyFilter_CLUSTER:
		p.upstreamHeaderCase()
	default:
		p.outsideSubset(p.at.at("applyTo"), "%s", p.in.ApplyTo)
	}
	p.out.Tunings = append(p.out.Tunings, t)
}

// listenerFilter accepts the PROXY protocol, and the inspectors that listeners have where they need them.
func (p *envoyPatch) listenerFilter(t *envoyfilter.Tuning, in *listenerv3.ListenerFilter, at step) {
	p.only(in, at, "name", "typed_config")
	name, fields, path := p.unpack(in.GetTypedConfig(), at.at("typed_config"))
	switch name = cmp.Or(name, in.Name); {
	case strings.Contains(name, "proxy_protocol"):
		config := &proxyprotocolv3.ProxyProtocol{}
		if fields != nil && p.decodeEnvoy(fields, config, path) {
			p.only(config, path, "allow_requests_without_proxy_protocol", "disallowed_versions", "stat_prefix", "rules")
			p.validate(config, path)
		}
		t.Match, t.ProxyProtocol = p.gatewaysOnly(at), part(config)
	case !strings.Contains(name, "tls_inspector") && !strings.Contains(name, "http_inspector"):
		p.outsideSubset(at, "the listener filter %.200q", name)
	}
}

func (p *envoyPatch) listener(t *envoyfilter.Tuning) {
	in := &listenerv3.Listener{}
	if !p.decodeEnvoy(p.node, in, p.value) {
		return
	}
	p.only(in, p.value, "listener_filters", "per_connection_buffer_limit_bytes", "socket_options", "tcp_keepalive")
	for i, f := range in.ListenerFilters {
		p.listenerFilter(t, f, p.value.at("listener_filters", i))
	}
	for i, o := range in.SocketOptions {
		p.keepaliveOption(in, o, p.value.at("socket_options", i))
	}
	if limit := in.PerConnectionBufferLimitBytes; limit != nil && limit.Value < minGatewayBuffer {
		p.invalid(p.value.at("per_connection_buffer_limit_bytes"), "%d is less than %d", limit.Value, minGatewayBuffer)("raise it")
	}
	in.ListenerFilters, in.SocketOptions = nil, nil
	t.Match, t.Listener = p.gatewaysOnly(p.value), part(in)
}

// keepaliveOption moves a socket option for TCP keepalive to the listener's own field. The numbers are those of Linux.
func (p *envoyPatch) keepaliveOption(l *listenerv3.Listener, o *corev3.SocketOption, at step) {
	const socket, keepalive, tcp, idle, interval, probes = 1, 9, 6, 4, 5, 6
	if l.TcpKeepalive == nil {
		l.TcpKeepalive = &corev3.TcpKeepalive{}
	}
	value := o.GetIntValue()
	switch option := [2]int64{o.Level, o.Name}; {
	case value < 1 || value > 32767:
		p.outsideSubset(at, "the value %d of a socket option", value)
	case option == [2]int64{tcp, idle}:
		l.TcpKeepalive.KeepaliveTime = uint32Value(value)
	case option == [2]int64{tcp, interval}:
		l.TcpKeepalive.KeepaliveInterval = uint32Value(value)
	case option == [2]int64{tcp, probes}:
		l.TcpKeepalive.KeepaliveProbes = uint32Value(value)
	case option != [2]int64{socket, keepalive}:
		p.outsideSubset(at, "the socket option %d of level %d", o.Name, o.Level)
	}
}

func uint32Value(n int64) *wrapperspb.UInt32Value { return wrapperspb.UInt32(uint32(n)) }

func (p *envoyPatch) filterChain(t *envoyfilter.Tuning) {
	in := &listenerv3.FilterChain{}
	if !p.decodeEnvoy(p.node, in, p.value) {
		return
	}
	p.only(in, p.value, "transport_socket.name", "transport_socket.typed_config")
	context := &tlsv3.DownstreamTlsContext{}
	config, at := p.unpackAs(in.GetTransportSocket().GetTypedConfig(), p.value.at("transport_socket", "typed_config"), context)
	if config == nil {
		return
	}
	const params = "common_tls_context.tls_params."
	p.only(context, at, params+"ecdh_curves", params+"cipher_suites",
		params+"tls_minimum_protocol_version", params+"tls_maximum_protocol_version")
	t.Match, t.TLSParameters = p.gatewaysOnly(at), part(context.GetCommonTlsContext().GetTlsParams())
}

func (p *envoyPatch) connectionManager(t *envoyfilter.Tuning) {
	config := &hcmv3.HttpConnectionManager{}
	at, ok := p.networkFilter(config)
	if !ok {
		return
	}
	set := p.only(config, at, slices.Concat(managerFields, gatewayManagerFields)...)
	if i := slices.IndexFunc(set, func(name string) bool { return slices.Contains(gatewayManagerFields, name) }); i >= 0 {
		t.Match = p.gatewaysOnly(at.at(set[i]))
	}
	switch {
	case config.NormalizePath != nil && !config.NormalizePath.Value:
		p.refuse(at.at("normalize_path"), "without normalization, a request could avoid a policy for its path")("remove the field")
	case config.UseRemoteAddress != nil && !config.UseRemoteAddress.Value:
		p.refuse(at.at("use_remote_address"), "every client could then choose its address")("set xff_num_trusted_hops instead")
	case config.XffNumTrustedHops > maxProxies:
		p.invalid(at.at("xff_num_trusted_hops"), "%d trusted proxies exceed the limit of %d", config.XffNumTrustedHops, maxProxies)
	}
	if p.preservesCase(config.HttpProtocolOptions, at.at("http_protocol_options")) {
		config.HttpProtocolOptions.HeaderKeyFormat = nil
	}
	if common := config.CommonHttpProtocolOptions; common.GetMaxConnectionDuration().AsDuration() == 0 && common != nil {
		common.MaxConnectionDuration = nil // Envoy would close connections at once
	}
	t.HTTPConnectionManager = part(config)
}

// preservesCase reports whether HTTP/1 options have a stateful formatter, and notes that the object needs the mesh's.
func (p *envoyPatch) preservesCase(options *corev3.Http1ProtocolOptions, at step) bool {
	formatter := options.GetHeaderKeyFormat().GetStatefulFormatter()
	if formatter == nil {
		return false
	}
	if name, _, _ := p.unpack(formatter.TypedConfig, at); !strings.HasSuffix(name, ".PreserveCaseFormatterConfig") {
		p.outsideSubset(at.at("header_key_format"), "the type %.200q", name)
	}
	p.out.HeaderCase = cmp.Or(p.out.HeaderCase, p.path(p.at...))
	return true
}

// upstreamHeaderCase accepts the one patch of Envoy clusters that a setting of the mesh stands for.
func (p *envoyPatch) upstreamHeaderCase() {
	in := &clusterv3.Cluster{}
	if !p.decodeEnvoy(p.node, in, p.value) {
		return
	}
	p.only(in, p.value, "typed_extension_protocol_options")
	for _, name := range slices.Sorted(maps.Keys(in.TypedExtensionProtocolOptions)) {
		options := &httpv3.HttpProtocolOptions{}
		config, at := p.unpackAs(in.TypedExtensionProtocolOptions[name], p.value.at("typed_extension_protocol_options", name), options)
		if config == nil {
			continue
		}
		const format = ".http_protocol_options.header_key_format.stateful_formatter"
		p.only(options, at, "explicit_http_config"+format, "use_downstream_protocol_config"+format)
		http1 := cmp.Or(options.GetExplicitHttpConfig().GetHttpProtocolOptions(),
			options.GetUseDownstreamProtocolConfig().GetHttpProtocolOptions())
		if !p.preservesCase(http1, at) && !p.bad {
			p.outsideSubset(at, "a choice of the HTTP version")
		}
	}
}
