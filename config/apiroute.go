package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The Gateway API's limits for a route. Its CRDs enforce them on Kubernetes.
const (
	maxParents      = 32
	maxRouteItems   = 16 // hostnames, rules, and a rule's backends and filters
	maxRouteMatches = 128
	maxRouteWeight  = 1_000_000
)

const (
	attachTest = "controlplane/world/attach TestAttachment"
	routeTest  = "translate TestGatewayAPIRequests"
)

var routeFields = slices.Concat(beneath([]string{"spec.parentRefs"}, []field{
	{path: "group", producer: allow, note: "`\"\"` for a Service, `multicluster.x-k8s.io` for a ServiceImport.", standard: gatewayAPIGroup, test: attachTest},
	{path: "kind", producer: allow, standard: "Gateway", note: "A Gateway or a ListenerSet. HTTPRoute and GRPCRoute also attach to a Service or a ServiceImport; see [Gateway API](gateway-api.md#parents).", test: attachTest},
	{path: "name", producer: allow, test: attachTest},
	{path: "namespace", producer: allow, standard: "the route's", test: attachTest},
	{path: "sectionName", producer: allow, standard: "all", note: "The name of a listener, or of a Service port.", test: attachTest},
	{path: "port", producer: allow, standard: "all", test: attachTest},
}), []field{
	{path: "spec.hostnames", producer: allow, standard: "the listener's", note: "Applies only at Gateways. Sidecars select routes by the destination address.", test: attachTest},
	{path: "spec.rules.name", producer: allow, note: "Names the route in metrics and logs.", test: routeTest},
}, beneath([]string{"spec.rules.backendRefs"}, backendFields), []field{
	{path: "spec.rules.backendRefs.weight", producer: allow, standard: "1", note: "A backend that cannot be resolved keeps its share, and those requests fail.", test: routeTest},
})

var backendFields = []field{
	{path: "group", producer: allow, test: routeTest},
	{path: "kind", producer: allow, standard: "Service", note: "Service, ServiceImport of group `multicluster.x-k8s.io`, or Hostname of group `networking.istio.io`. A Hostname is the full name of a Service or of a ServiceEntry's host.", test: routeTest},
	{path: "name", producer: allow, note: siblingsNote, test: routeTest},
	{path: "namespace", producer: allow, standard: "the route's", note: "At a Gateway, another namespace must have a ReferenceGrant.", test: "controlplane/world/attach TestGrants"},
	{path: "port", producer: allow, test: routeTest},
}

var (
	tlsRouteFields = connectionRouteFields()
	tcpRouteFields = connectionRouteFields("spec.hostnames")
)

// connectionRouteFields returns the fields of a route for connections, which no export carries.
func connectionRouteFields(without ...string) support {
	all := slices.DeleteFunc(slices.Clone(routeFields), func(f field) bool { return slices.Contains(without, f.path) })
	for i := range all {
		all[i].producer, all[i].note = quarantine, strings.TrimPrefix(all[i].note, siblingsNote)
	}
	return fieldTable(all)
}

// apiRoute starts a route with what all kinds have in common.
func (m *maker) apiRoute(spec gatewayv1.CommonRouteSpec, hostnames []gatewayv1.Hostname, rules int) (out *rule.Route, ok bool) {
	out = &rule.Route{Traffic: rule.Traffic{Origin: m.origin(), Since: m.item.Created, Attached: true}}
	if !m.within(len(spec.ParentRefs), maxParents, step{"spec", "parentRefs"}) || !m.within(len(hostnames), maxRouteItems, step{"spec", "hostnames"}) ||
		!m.within(rules, maxRouteItems, step{"spec", "rules"}) {
		return out, false
	}
	for i, ref := range spec.ParentRefs {
		at := step{"spec", "parentRefs", i}
		p := parentOf(ref, m.origin(at...))
		if ref.Port != nil {
			m.portNumber(*ref.Port, at.at("port"))
		}
		if p.Host != "" && !inRegistry(string(p.Host)) || ref.Name == "" {
			m.invalid(at.at("name"), "%q is not a valid name for a %s", ref.Name, p.Written.Kind)
		}
		if p.Written.Kind == KindService && ref.Group == nil {
			m.warning(mesh.CodeNoEffect, at, "the parent is ignored: without a group it is no Kubernetes Service")(`add group: ""`)
		}
		out.Parents = append(out.Parents, p)
	}
	for i, name := range hostnames {
		if m.outside(string(name), "spec", "hostnames", i) && !slices.Contains(out.Hosts, mesh.Host(name)) {
			out.Hosts = append(out.Hosts, mesh.Host(name))
		}
	}
	if len(hostnames) == 0 {
		out.Hosts = []mesh.Host{"*"}
	}
	return out, true
}

// inMesh completes a route for requests, and derives its rules for each service that it attaches to.
func (m *maker) inMesh(r *rule.Route) *rule.Object {
	size := 0
	for i := range r.HTTP {
		size += repeatedSize(&r.HTTP[i])
	}
	m.repeated(size, allowanceFor(len(r.Hosts)))
	for _, p := range r.Parents {
		if p.Host == "" {
			continue
		}
		at := slices.IndexFunc(r.InMesh, func(t *rule.Traffic) bool { return t.Hosts[0] == p.Host })
		if at < 0 {
			t := r.Traffic
			t.Hosts, t.HTTP, t.Source = []mesh.Host{p.Host}, slices.Clone(r.HTTP), m.whole
			for i := range t.HTTP {
				t.HTTP[i].Matches = nil
			}
			if service, _, _ := mesh.ParseHost(p.Host); service.Namespace != m.item.Namespace {
				t.Audience = rule.Audience{m.item.Namespace}
			}
			at, r.InMesh = len(r.InMesh), append(r.InMesh, &t)
		}
		for i := range r.HTTP {
			match, to := r.HTTP[i].Matches[0], &r.InMesh[at].HTTP[i]
			match.Port, match.PortName = p.Port, p.Section
			to.Matches = append(to.Matches, match)
		}
	}
	return &rule.Object{Route: r}
}

// backend resolves a reference. One of an unknown kind keeps its share of the traffic, which fails.
func (m *maker) backend(ref gatewayv1.BackendObjectReference, weight int32, at step) rule.Target {
	to := rule.Reference{
		Group: groupOf(valueOr(ref.Group, "")), Kind: string(valueOr(ref.Kind, KindService)),
		Namespace: cmp.Or(string(valueOr(ref.Namespace, "")), m.item.Namespace), Name: string(ref.Name),
	}
	out := rule.Target{Origin: m.origin(at...), Host: hostOf(to), Weight: uint32(weight)}
	hostname := to.Group == "networking.istio.io" && to.Kind == "Hostname"
	if hostname {
		out.Host = mesh.Host(m.item.ClusterDomain.Canonical(to.Name))
	}
	switch {
	case weight < 0 || weight > maxRouteWeight:
		m.invalid(at.at("weight"), "weight %d is not in 0..%d", weight, maxRouteWeight)
	case hostname && (ref.Namespace != nil || ref.Port == nil || !isHostName(strings.TrimPrefix(to.Name, "*."))):
		out.Host, out.Refused = "", "a backend of kind Hostname needs a fully qualified name, a port and no namespace"
	case out.Host == "":
		out.Refused = fmt.Sprintf("backend kind %.64q of group %.64q is not supported; use a Service or a ServiceImport", to.Kind, to.Group)
	case !hostname && !inRegistry(string(out.Host)):
		m.invalid(at.at("name"), "%q is not a valid name for a %s", to.Namespace+"/"+to.Name, to.Kind)("set name to the Service's name alone, and namespace if it differs from the route's")
	case ref.Port == nil:
		m.invalid(at.at("port"), "the backend has no port")("set port to a port of the %s", to.Kind)
	default:
		out.Port = m.portNumber(*ref.Port, at.at("port"))
	}
	return out
}

func hasWeight(targets []rule.Target) bool {
	return slices.ContainsFunc(targets, func(t rule.Target) bool { return t.Weight > 0 })
}

// lowerTLSRoute gives the route's rules for listeners that pass TLS through, and the same for those that terminate it.
func lowerTLSRoute(m *maker, in *gatewayv1.TLSRoute) *rule.Object {
	out, ok := m.apiRoute(in.Spec.CommonRouteSpec, in.Spec.Hostnames, len(in.Spec.Rules))
	if m.oneRule(len(in.Spec.Rules)) && ok {
		out.TLS = m.connectionRule(in.Spec.Rules[0].BackendRefs, "*")
		out.TCP = out.TLS
	}
	return &rule.Object{Route: out}
}

func lowerTCPRoute(m *maker, in *gatewayv1.TCPRoute) *rule.Object {
	out, ok := m.apiRoute(in.Spec.CommonRouteSpec, nil, len(in.Spec.Rules))
	if m.oneRule(len(in.Spec.Rules)) && ok {
		out.TCP = m.connectionRule(in.Spec.Rules[0].BackendRefs)
	}
	return &rule.Object{Route: out}
}

// oneRule reports whether a route for connections has one rule, and adds an error if not. No match could select a second one.
func (m *maker) oneRule(rules int) bool {
	if rules != 1 {
		m.invalid(step{"spec", "rules"}, "a %s needs exactly one rule", m.item.Kind)("list all backends in one rule")
	}
	return rules == 1
}

// connectionRule compiles the only rule of a route for connections. names are the SNI names that it matches.
func (m *maker) connectionRule(backends []gatewayv1.BackendRef, names ...string) []rule.TCP {
	at := step{"spec", "rules", 0}
	if !m.within(len(backends), maxRouteItems, at.at("backendRefs")) {
		return nil
	}
	r := rule.TCP{Origin: m.origin(at...), Names: names}
	for i, ref := range backends {
		r.Targets = append(r.Targets, m.backend(ref.BackendObjectReference, valueOr(ref.Weight, 1), at.at("backendRefs", i)))
	}
	if !hasWeight(r.Targets) {
		r.Targets = nil
	}
	return []rule.TCP{r}
}
