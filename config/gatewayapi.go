package config

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The kinds of the Gateway API. Istio has a Gateway too, so this one's name includes its group, as in kubectl.
const (
	KindAPIGateway     = KindGateway + "." + gatewayAPIGroup
	KindListenerSet    = "ListenerSet"
	KindHTTPRoute      = "HTTPRoute"
	KindGRPCRoute      = "GRPCRoute"
	KindTLSRoute       = "TLSRoute"
	KindTCPRoute       = "TCPRoute"
	KindReferenceGrant = "ReferenceGrant"
)

// apiKind is a supported kind of the Gateway API.
type apiKind struct {
	name, short string
	// versions and protocols are separated by spaces. Only a route has protocols: those of the listeners that it attaches to.
	versions, protocols string
	compiler            kind
}

// gatewayAPITable is the one list of the supported kinds. Watches, attachment, the status of routes, the features of the
// GatewayClass and the CLI follow it, and the chart covers the whole API group.
func gatewayAPITable() []apiKind {
	return []apiKind{
		{KindAPIGateway, "gtw", "v1 v1beta1", "", typedKind(apiGatewayFields, lowerAPIGateway)},
		{KindListenerSet, "lset", "v1", "", typedKind(listenerSetFields, lowerListenerSet)},
		{KindHTTPRoute, "httpr", "v1 v1beta1", "HTTP HTTPS", typedKind(httpRouteFields, lowerHTTPRoute)},
		{KindGRPCRoute, "grpcr", "v1", "HTTP HTTPS", typedKind(grpcRouteFields, lowerGRPCRoute)},
		{KindTLSRoute, "tlsr", "v1 v1alpha3 v1alpha2", "TLS", typedKind(tlsRouteFields, lowerTLSRoute)},
		{KindTCPRoute, "tcpr", "v1 v1alpha2", "TCP", typedKind(tcpRouteFields, lowerTCPRoute)},
		{KindReferenceGrant, "refgrant", "v1beta1 v1", "", typedKind(referenceGrantFields, lowerReferenceGrant)},
		{KindBackendTLSPolicy, "btlspolicy", "v1 v1alpha3", "", typedKind(backendTLSPolicyFields, lowerBackendTLSPolicy)},
	}
}

func gatewayAPIKinds() (all []Kind) {
	for _, k := range gatewayAPITable() {
		all = append(all, Kind{Name: k.name, Short: k.short, Group: gatewayAPIGroup, Versions: strings.Fields(k.versions)})
	}
	return all
}

func gatewayAPIFields() map[string]kind {
	all := map[string]kind{}
	for _, k := range gatewayAPITable() {
		all[k.name] = k.compiler
	}
	return all
}

// routeKindsFor returns the kinds of routes that attach to the listeners of a protocol.
func routeKindsFor(protocol gatewayv1.ProtocolType) (names []string) {
	for _, k := range gatewayAPITable() {
		if slices.Contains(strings.Fields(k.protocols), string(protocol)) {
			names = append(names, k.name)
		}
	}
	return names
}

// typedKind is a kind whose objects are decoded into a Go type.
func typedKind[T any](fields support, lower func(*maker, *T) *rule.Object) kind {
	return kind{schema: goSchema{reflect.TypeFor[T]()}, support: fields, lower: func(m *maker) any {
		object := new(T)
		if err := json.Unmarshal(m.whole, object); err != nil {
			m.problem(nil, "spec", "%v", err)
			return nil
		}
		out := lower(m, object)
		out.Name, out.Source = m.item.ID(), m.whole
		return out
	}}
}

// Written is the kind as documents have it, without the group that tells it from another of the same name.
func (k Kind) Written() string {
	name, _, _ := strings.Cut(k.Name, ".")
	return name
}

// IsGatewayAPI reports whether the kind belongs to the Gateway API. A cluster need not have its CRDs, other controllers share
// its objects, and its status has the API's own form.
func (k Kind) IsGatewayAPI() bool { return k.Group == gatewayAPIGroup }

// IsRoute reports whether a kind is one of the Gateway API's routes.
func IsRoute(kind string) bool { return slices.Contains(RouteKinds(), kind) }

// RouteKinds lists the supported routes of the Gateway API.
func RouteKinds() (names []string) {
	for _, k := range gatewayAPITable() {
		if k.protocols != "" {
			names = append(names, k.name)
		}
	}
	return names
}

// qualifiedKind returns the name of a document's kind. Only Istio's Gateway has servers, so with them the group is a mistake.
func qualifiedKind(doc document) string {
	group, _ := splitAPIVersion(text(doc.root, "apiVersion"))
	kind := text(doc.root, "kind")
	if kind == KindGateway && group == gatewayAPIGroup && child(child(doc.root, "spec"), "servers") == nil {
		return KindAPIGateway
	}
	return kind
}

// valueOr returns an optional field, or its default.
func valueOr[T any](field *T, standard T) T {
	if field == nil {
		return standard
	}
	return *field
}

// groupOf returns the API group of a reference. The API's own examples also write "core" for the empty one.
func groupOf(group gatewayv1.Group) string {
	if group == "core" {
		return ""
	}
	return string(group)
}

// step is the path of a field, from the root of its object.
type step []any

func (s step) at(more ...any) step { return slices.Concat(s, more) }

// within reports whether a list has at most limit items, and adds an error if not.
func (m *maker) within(count, limit int, at step) bool {
	if count > limit {
		m.invalid(at, "%d items exceed the Gateway API's limit of %d", count, limit)("split the object into several")
	}
	return count <= limit
}

func (m *maker) portNumber(port gatewayv1.PortNumber, at step) uint32 {
	if port < 1 || port > 65535 {
		m.invalid(at, "port %d is not in 1..65535", port)
	}
	return uint32(port)
}

func (m *maker) trouble(at step, reason, message string) rule.Problem {
	return rule.Problem{Origin: m.origin(at...), Reason: reason, Message: message}
}

var referenceGrantFields = fieldTable([]field{
	{path: "spec.from.group", test: "controlplane/world/attach TestGrants"},
	{path: "spec.from.kind", note: "`Gateway`, `ListenerSet`, or the kind of a route. A route needs a grant only for its Gateway parents.", test: "controlplane/world/attach TestGrants"},
	{path: "spec.from.namespace", test: "controlplane/world/attach TestGrants"},
	{path: "spec.to.group", test: "controlplane/world/attach TestGrants"},
	{path: "spec.to.kind", note: "`Secret`, `Service` or `ServiceImport`.", test: "controlplane/world/attach TestGrants"},
	{path: "spec.to.name", standard: "all", test: "controlplane/world/attach TestGrants"},
})

func lowerReferenceGrant(m *maker, in *gatewayv1.ReferenceGrant) *rule.Object {
	g := &rule.Grant{}
	for i, from := range in.Spec.From {
		if from.Namespace == "" {
			m.warning(mesh.CodeNoEffect, step{"spec", "from", i}, "the entry has no namespace, so it grants nothing")("set its namespace")
		}
		g.From = append(g.From, rule.Reference{Group: groupOf(from.Group), Kind: string(from.Kind), Namespace: string(from.Namespace)})
	}
	for i, to := range in.Spec.To {
		if to.Name != nil && *to.Name == "" {
			m.invalid(step{"spec", "to", i, "name"}, "the name is empty")("set a name, or remove the field to grant all")
		}
		g.To = append(g.To, rule.Reference{Group: groupOf(to.Group), Kind: string(to.Kind), Name: string(valueOr(to.Name, ""))})
	}
	if len(g.From) == 0 || len(g.To) == 0 {
		m.invalid(step{"spec"}, "a ReferenceGrant needs both from and to")
	}
	return &rule.Object{Grant: g}
}

// gatewayAPI keeps of an invalid Gateway, ListenerSet or route what decides whether Isthmus reports its status. It returns nil for other kinds.
func (s *salvage) gatewayAPI() *rule.Object {
	origin := rule.Origin{Object: s.ID(), Path: "spec", File: s.File}
	if s.Kind == KindAPIGateway {
		class, _ := lookup(s.spec, "gatewayClassName").(string)
		rejected := rule.Problem{Origin: origin, Reason: string(gatewayv1.GatewayReasonInvalid), Message: "the Gateway is invalid"}
		return &rule.Object{Name: s.ID(), Source: s.JSON, Gateway: &rule.Gateway{Origin: origin, Class: class, Rejected: rejected}}
	}
	if s.Kind == KindListenerSet {
		return s.listenerSet(origin)
	}
	if !IsRoute(s.Kind) {
		return nil
	}
	var object struct{ Spec gatewayv1.CommonRouteSpec }
	_ = json.Unmarshal(s.JSON, &object) // parents that cannot be read get no status
	route := &rule.Route{Traffic: rule.Traffic{Origin: origin}, Invalid: true}
	for _, ref := range object.Spec.ParentRefs {
		route.Parents = append(route.Parents, parentOf(ref, origin))
	}
	return &rule.Object{Name: s.ID(), Source: s.JSON, Route: route}
}

// parentOf resolves a parent reference of the route that origin belongs to.
func parentOf(ref gatewayv1.ParentReference, origin rule.Origin) rule.Parent {
	p := rule.Parent{Origin: origin, Section: string(valueOr(ref.SectionName, "")), Port: uint32(valueOr(ref.Port, 0)), Written: rule.Reference{
		Group: string(valueOr(ref.Group, gatewayAPIGroup)), Kind: string(valueOr(ref.Kind, KindGateway)), Namespace: string(valueOr(ref.Namespace, "")), Name: string(ref.Name),
	}}
	to := p.Written
	to.Group, to.Namespace = groupOf(gatewayv1.Group(to.Group)), cmp.Or(to.Namespace, origin.Object.Namespace)
	if to.Group == gatewayAPIGroup && to.Kind == KindGateway {
		p.Gateway = mesh.ObjectName{Kind: KindAPIGateway, Namespace: to.Namespace, Name: to.Name}
	} else if to.Group == gatewayAPIGroup && to.Kind == KindListenerSet {
		p.Gateway = mesh.ObjectName{Kind: KindListenerSet, Namespace: to.Namespace, Name: to.Name}
	} else {
		p.Host = hostOf(to)
	}
	return p
}

// hostOf returns the host of a Service or ServiceImport, and "" for any other kind.
func hostOf(ref rule.Reference) mesh.Host {
	switch name := (mesh.ServiceName{Namespace: ref.Namespace, Name: ref.Name}); {
	case ref.Group == "" && ref.Kind == KindService:
		return name.LocalHost()
	case ref.Group == multiclusterGroup && ref.Kind == "ServiceImport":
		return name.ClusterSetHost()
	}
	return ""
}
