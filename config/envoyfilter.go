package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/rule/guard"
)

const (
	envoyFilterTest = "translate TestEnvoyFilterAtGateway"
	maxPatches      = 256

	managerName  = "envoy.filters.network.http_connection_manager"
	tcpProxyName = "envoy.filters.network.tcp_proxy"
)

var envoyFilterFields = fieldTable([]field{
	{path: "spec.workloadSelector.labels", test: "translate TestEnvoyFilterAtSidecar",
		note: "Without a selector, every proxy in the namespace. In a root namespace, the object applies to all namespaces."},
	{path: "spec.priority", standard: "0", test: "rule/envoyfilter TestFiltersKeepIstiosOrder",
		note: "Lower priorities apply first; then the root namespace's objects, and then the older ones."},
}, beneath([]string{"spec.targetRefs"}, []field{
	{path: "group", note: "`gateway.networking.k8s.io`.", test: "config TestEnvoyFilterCompiles"},
	{path: "kind", values: []string{"Gateway"}, test: "config TestEnvoyFilterCompiles"},
	{path: "name", test: "config TestEnvoyFilterCompiles"},
	{path: "namespace", note: "Must be the object's own.", test: "config TestEnvoyFilterCompiles"},
}), beneath([]string{"spec.configPatches"}, []field{
	{path: "applyTo", test: envoyFilterTest, note: "One of those in the tables above."},
	{path: "patch.operation", test: envoyFilterTest,
		note: "For HTTP and listener filters: ADD, INSERT_FIRST, INSERT_BEFORE or INSERT_AFTER. For everything else: MERGE."},
	{path: "patch.filterClass", test: "config TestEnvoyFilterCompiles",
		note: "With ADD, AUTHN puts the filter after JWT verification. Otherwise an added filter comes after the policies."},
	{path: "patch.value.*", note: "See the tables above.", test: envoyFilterTest},
	{path: "match.context", values: []string{"ANY", "GATEWAY", "SIDECAR_INBOUND", "SIDECAR_OUTBOUND"}, standard: "ANY", test: envoyFilterTest,
		note: "ANY means ingress and egress gateways, and inbound sidecars. " +
			"SIDECAR_OUTBOUND accepts only the patches for header case, and for no TCP idle timeout."},
	{path: "match.proxy", refused: "the proxies have no Istio version or metadata",
		instead: "remove the field, and the patches for other versions"},
	{path: "match.cluster.*", note: "Ignored: the only supported patch of a cluster needs a mesh-wide setting.",
		test: "config TestEnvoyFilterCompiles"},
}), beneath([]string{"spec.configPatches.match.listener"}, []field{
	{path: "portNumber", note: "The port of the gateway or application, or of a Service that leads to it.", test: envoyFilterTest},
	{path: "name", note: "`virtualInbound`, or a gateway's `ADDRESS_PORT`.", test: "config TestEnvoyFilterCompiles"},
	{path: "listenerFilter", note: "Ignored: the PROXY header is always read first.", test: "config TestEnvoyFilterCompiles"},
	{path: "filterChain.destinationPort", note: "Like `portNumber`.", test: "config TestEnvoyFilterCompiles"},
	{path: "filterChain.sni", note: "A host of a gateway's TLS server.", test: "rule/envoyfilter TestPatchesMatchPlaces"},
	{path: "filterChain.filter.name", values: []string{managerName, "envoy.http_connection_manager", tcpProxyName},
		test: envoyFilterTest},
	{path: "filterChain.filter.subFilter.name", note: "The [anchor](#order-of-filters).",
		test: "rule/envoyfilter TestFiltersKeepIstiosOrder"},
}), beneath([]string{"spec.configPatches.match.routeConfiguration"}, []field{
	{path: "portNumber", note: "Like the listener's.", test: envoyFilterTest},
	{path: "portName", note: "Of a gateway's TLS server.", test: "rule/envoyfilter TestPatchesMatchPlaces"},
	{path: "gateway", note: "`NAMESPACE/NAME`. As in Istio, it matches only TLS servers.",
		test: "rule/envoyfilter TestPatchesMatchPlaces"},
	{path: "name", note: "`http.PORT`, `https.PORT.PORT_NAME.GATEWAY.NAMESPACE`, or a sidecar's inbound name.",
		test: "config TestEnvoyFilterCompiles"},
	{path: "vhost.name", note: "A gateway's `HOST:PORT`, or a sidecar's inbound name.", test: envoyFilterTest},
	{path: "vhost.domainName", note: "A host at a gateway.", test: "config TestEnvoyFilterCompiles"},
	{path: "vhost.route.name", test: envoyFilterTest,
		note: "The [name](#hosts-and-routes) of a VirtualService's route or an HTTPRoute's rule. A sidecar has the route `default`."},
	{path: "vhost.route.action", standard: "ANY", test: "config TestEnvoyFilterCompiles"},
}))

// envoyPatch compiles one entry of configPatches.
type envoyPatch struct {
	*envoyReader
	out *envoyfilter.Extension
	in  *istio.EnvoyFilter_EnvoyConfigObjectPatch
	// at is the path of the entry, and value that of its patch.value.
	at, value step
	node      *yaml.Node // of the value
	match     envoyfilter.Match
}

func lowerEnvoyFilter(m *maker, spec *istio.EnvoyFilter) *rule.Object {
	e := &envoyfilter.Extension{Priority: spec.Priority}
	a := &rule.Access{Origin: m.origin(), Since: m.item.Created, Extension: e}
	a.Labels = m.selected(spec.GetWorkloadSelector().GetLabels(), "spec", "workloadSelector", "labels")
	for i, ref := range spec.TargetRefs {
		if ref.Group != gatewayAPIGroup || !mesh.IsObjectName(ref.Name) || cmp.Or(ref.Namespace, m.item.Namespace) != m.item.Namespace {
			m.invalid(step{"spec", "targetRefs", i}, "Gateway %q is not a Gateway API Gateway in the object's namespace", ref.Name)(
				"set group: %s and name, and create the object in the Gateway's namespace", gatewayAPIGroup)
		}
		a.Gateways = append(a.Gateways, ref.Name)
	}
	if len(a.Gateways) > 0 {
		if len(a.Labels) > 0 {
			m.invalid(step{"spec", "targetRefs"}, "only one of workloadSelector and targetRefs can be set")("remove one of them")
		}
		a.TargetField, a.Labels = "targetRefs", gatewayLabel(a.Gateways)
	}
	if len(spec.ConfigPatches) > maxPatches {
		m.invalid(step{"spec", "configPatches"}, "%d patches exceed the limit of %d", len(spec.ConfigPatches), maxPatches)("split the object")
		return nil
	}
	reader := &envoyReader{maker: m}
	for i, in := range spec.ConfigPatches {
		p := &envoyPatch{envoyReader: reader, out: e, in: in, at: step{"spec", "configPatches", i}}
		p.value = p.at.at("patch", "value")
		entry, _ := m.locate(p.at)
		p.node = child(child(entry, "patch"), "value")
		p.compile()
	}
	return &rule.Object{Name: m.item.ID(), Access: a, Source: m.whole}
}

var insertions = []istio.EnvoyFilter_Patch_Operation{
	istio.EnvoyFilter_Patch_ADD, istio.EnvoyFilter_Patch_INSERT_FIRST,
	istio.EnvoyFilter_Patch_INSERT_BEFORE, istio.EnvoyFilter_Patch_INSERT_AFTER,
}

func (p *envoyPatch) id() envoyfilter.Patch {
	return envoyfilter.Patch{Object: p.item.ID().String(), Path: p.path(p.at...)}
}

func (p *envoyPatch) compile() {
	if p.alreadyInEffect() {
		return
	}
	p.readMatch()
	applyTo, operation := p.in.ApplyTo, p.in.GetPatch().GetOperation()
	inserts := applyTo == istio.EnvoyFilter_HTTP_FILTER || applyTo == istio.EnvoyFilter_LISTENER_FILTER
	switch {
	case applyTo == istio.EnvoyFilter_INVALID || operation == istio.EnvoyFilter_Patch_INVALID:
		p.invalid(p.at, "the patch needs applyTo and patch.operation")("set both")
	case inserts && !slices.Contains(insertions, operation), !inserts && operation != istio.EnvoyFilter_Patch_MERGE:
		p.outsideSubset(p.at.at("patch", "operation"), "%s of %s", operation, applyTo)
	case applyTo == istio.EnvoyFilter_HTTP_FILTER:
		p.httpFilter()
	case applyTo == istio.EnvoyFilter_ROUTE_CONFIGURATION:
		p.routeSettings(envoyfilter.OfConfiguration)
	case applyTo == istio.EnvoyFilter_VIRTUAL_HOST:
		p.routeSettings(envoyfilter.OfHost)
	case applyTo == istio.EnvoyFilter_HTTP_ROUTE:
		p.routeSettings(envoyfilter.OfRoute)
	default:
		p.tuning()
	}
}

// readMatch translates the names that Istio gives its xDS resources into what they stand for.
func (p *envoyPatch) readMatch() {
	in, at := p.in.GetMatch(), p.at.at("match")
	listener, routes, m := in.GetListener(), in.GetRouteConfiguration(), &p.match
	m.Gateways, m.Sidecars = in.GetContext() != istio.EnvoyFilter_SIDECAR_INBOUND, in.GetContext() != istio.EnvoyFilter_GATEWAY
	m.Port = cmp.Or(listener.GetPortNumber(), listener.GetFilterChain().GetDestinationPort(), routes.GetPortNumber())
	m.SNI, m.Gateway, m.PortName = listener.GetFilterChain().GetSni(), routes.GetGateway(), routes.GetPortName()
	m.Host, m.Route = routes.GetVhost().GetDomainName(), routes.GetVhost().GetRoute().GetName()
	m.AnyDomain = m.Host != "" && routes.GetVhost().GetName() == ""
	if action := routes.GetVhost().GetRoute().GetAction(); action != istio.EnvoyFilter_RouteConfigurationMatch_RouteMatch_ANY {
		m.Action = action.String()
	}
	// port narrows the match to one kind of proxy, and to the port in a name.
	port := func(gateway bool, text, name string, at step) {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil || !m.For(gateway) {
			p.invalid(at, "%.200q names nothing in this context that Isthmus has", name)("match by portNumber instead")
		}
		m.Gateways, m.Sidecars, m.Port = gateway, !gateway, cmp.Or(m.Port, uint32(n))
	}
	after := func(name, separator string) string { return name[strings.LastIndex(name, separator)+1:] }
	if name, at := listener.GetName(), at.at("listener", "name"); name == "virtualInbound" {
		port(false, "0", name, at)
	} else if name != "" {
		port(true, after(name, "_"), name, at)
	}
	name, at := routes.GetName(), at.at("routeConfiguration")
	switch parts := strings.Split(name, "."); {
	case name == "":
	case len(parts) == 2 && parts[0] == "http":
		port(true, parts[1], name, at.at("name"))
	case len(parts) == 5 && parts[0] == "https":
		port(true, parts[1], name, at.at("name"))
		m.PortName, m.Gateway = parts[2], parts[4]+"/"+parts[3]
	default:
		port(false, strings.TrimSuffix(strings.TrimPrefix(name, "inbound|"), "||"), name, at.at("name"))
	}
	if name := routes.GetVhost().GetName(); strings.HasPrefix(name, "inbound|http|") {
		port(false, after(name, "|"), name, at.at("vhost", "name"))
	} else if name != "" {
		port(true, after(name, ":"), name, at.at("vhost", "name"))
		m.Host, _, _ = strings.Cut(name, ":")
	}
	if m.Sidecars && m.Gateways && !p.selectsGateways() {
		p.warning(mesh.CodeNoEffect, p.at, "the patch does not apply to the outbound traffic of sidecars, as it does in Istio")(
			"set match.context to GATEWAY or SIDECAR_INBOUND")
	}
}

// selectsGateways guesses from the selector, so that the usual patches of gateways get no warning about sidecars.
func (p *envoyPatch) selectsGateways() bool {
	spec := child(p.root, "spec")
	return childOf(spec, "targetRefs") != nil || containsAny(allText(nil, childOf(spec, "workloadSelector")), "gateway")
}

// gatewaysOnly narrows the match for a setting that sidecars do not have.
func (p *envoyPatch) gatewaysOnly(at step) envoyfilter.Match {
	m := p.match
	if m.Sidecars = false; !m.Gateways {
		p.outsideSubset(at, "at a sidecar, this setting")
	}
	return m
}

// envoyFilter returns where an invalid EnvoyFilter has guards of the supported kinds, or nil. Any other object is left to the
// [guard] of injection, because it may be meant for Istio's proxies, and harmless.
func (s *salvage) envoyFilter(stored any) *rule.Object {
	if guard.Of(s.Kind, s.Namespace, stored) == nil {
		return nil
	}
	e := &envoyfilter.Extension{Invalid: true}
	patches, _ := lookup(s.spec, "configPatches").([]any)
	for _, patch := range patches {
		config := lookup(patch, "patch", "value", "typedConfig")
		types, _ := cmp.Or(lookup(config, "typeUrl"), lookup(config, "@type")).(string)
		name, _ := lookup(patch, "patch", "value", "name").(string)
		guards := []envoyfilter.Kind{envoyfilter.Authorization, envoyfilter.JWT, envoyfilter.Lua}
		has := func(k envoyfilter.Kind) bool {
			return strings.Contains(types+" "+filterName(name)+".", ".http."+string(k)+".")
		}
		if i := slices.IndexFunc(guards, has); i >= 0 {
			context, _ := lookup(patch, "match", "context").(string)
			m := envoyfilter.Match{Gateways: !strings.HasPrefix(context, "SIDECAR_")}
			m.Sidecars = context != "GATEWAY" && context != "SIDECAR_OUTBOUND"
			e.Filters = append(e.Filters, envoyfilter.Filter{Match: m, Kind: guards[i]})
		}
	}
	if !e.Guards(true) && !e.Guards(false) || s.targeted() && s.labels("workloadSelector", "labels") == nil {
		return nil
	}
	a := s.access()
	if a.Extension = e; len(a.Gateways) == 0 {
		a.Labels = s.labels("workloadSelector", "labels")
	}
	return &rule.Object{Name: s.ID(), Access: a}
}
