package config

import (
	"slices"
	"strings"
	"time"

	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

const grpcWeb = "grpc-web"

// protocols maps the names in Istio's table to what proxies do. GRPC stands for every protocol that is HTTP/2 towards the
// application, and TCP for every protocol that is encrypted end to end or is not HTTP.
var protocols = map[string]mesh.Protocol{
	"http": mesh.HTTP, "kubernetes.io/ws": mesh.HTTP,
	"grpc": mesh.GRPC, grpcWeb: mesh.GRPC, "http2": mesh.GRPC, "kubernetes.io/h2c": mesh.GRPC,
	"tcp": mesh.TCP, "tls": mesh.TCP, "https": mesh.TCP, "kubernetes.io/wss": mesh.TCP,
	"mongo": mesh.TCP, "mysql": mesh.TCP, "redis": mesh.TCP,
}

// ProtocolNamed returns the protocol that a port's name declares by Istio's rule: PROTOCOL or PROTOCOL-suffix. ok is false
// if the name declares none.
func ProtocolNamed(port string) (p mesh.Protocol, ok bool) {
	p, ok = protocols[protocolInName(port)]
	return p, ok
}

func protocolInName(port string) string {
	if strings.HasPrefix(port, grpcWeb) {
		return grpcWeb
	}
	name, _, _ := strings.Cut(port, "-")
	return name
}

// declare sets a port's protocol by its name in Istio's table, and reports whether the table has that name. If not, the
// protocol is detected, except on well-known ports. The port's numbers must be set.
func declare(port *mesh.Port, protocol string) bool {
	protocol = strings.ToLower(protocol)
	known, ok := protocols[protocol]
	if !ok {
		port.Protocol, port.Detect = mesh.TCP, !mesh.IsOpaquePort(port.Number) && !mesh.IsOpaquePort(port.TargetPort)
		return false
	}
	port.Protocol, port.GRPCWeb = known, protocol == grpcWeb
	port.TLS = protocol == "tls" || protocol == "https" || protocol == "kubernetes.io/wss"
	return true
}

// protocol sets the protocol of a Service's port i by its appProtocol or, without one, by its name.
func (m *maker) protocol(port *mesh.Port, appProtocol *string, i int) {
	if appProtocol == nil || *appProtocol == "" {
		declare(port, protocolInName(port.Name))
		return
	}
	if !declare(port, *appProtocol) && port.Detect {
		n, path := m.locate([]any{"spec", "ports", i, "appProtocol"})
		m.r.at(n, m.item.ID().String()).level(mesh.LevelWarning, mesh.CodeProtocol, "", path,
			"unknown appProtocol %q on port %d: the protocol is detected on each connection", *appProtocol, port.Number)("use http, grpc or tcp")
	}
	if port.Protocol == mesh.GRPC && protocolInName(port.Name) == grpcWeb { // as 'workload run --port grpc-web:PORT' writes it
		port.GRPCWeb = true
	}
}

const maxDetectionTimeout = time.Minute

// protocolFields are the fields of MeshSettings about protocols.
var protocolFields = []field{
	tracingField,
	{path: "spec.protocolDetectionTimeout", standard: "no timeout", ours: "200ms", test: "config TestProtocolSettings",
		note: "How long a client may stay silent before its connection is [treated as TCP](protocols.md#silent-clients). At most 1m; `0s` means the default. " +
			"To switch detection off, set `protocolDetection: disabled`."},
	{path: "spec.defaultConfig.proxyHeaders.preserveHttp1HeaderCase", standard: "false", test: "config TestProtocolSettings",
		note: "Keeps the [case of header names](protocols.md#header-case). Sidecars then use HTTP/1.1 with each other for HTTP/1.1 services."},
}

func (m *maker) protocolSettings(spec *meshconfig.MeshConfig) rule.Protocols {
	out := rule.Protocols{
		Timeout:            spec.GetProtocolDetectionTimeout().AsDuration(),
		PreserveHeaderCase: spec.GetDefaultConfig().GetProxyHeaders().GetPreserveHttp1HeaderCase().GetValue(),
	}
	if out.Timeout != 0 && (out.Timeout < time.Millisecond || out.Timeout > maxDetectionTimeout) {
		m.invalid([]any{"spec", "protocolDetectionTimeout"}, "%s is not between 1ms and 1m", out.Timeout)("remove the field to use %s", rule.DefaultDetectionTimeout)
	}
	out.NoDetection = m.setting(settings.ProtocolDetection).Text == "disabled"
	m.lean(spec, &out)
	tracing := spec.GetDefaultConfig().GetTracing()
	asked := len(spec.GetDefaultProviders().GetTracing()) > 0 || tracing.GetZipkin() != nil || tracing.GetSampling() > 0
	out.Tracer = out.Tracer || asked && !out.NoTracing
	zipkin := func(p *meshconfig.MeshConfig_ExtensionProvider) bool { return p.GetZipkin() != nil }
	out.B3 = !out.NoTracing && (tracing.GetZipkin() != nil || slices.ContainsFunc(spec.ExtensionProviders, zipkin))
	return out
}
