package attach_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

var web = mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: "edge", Name: "web"}

func object(kind, id, spec string) string {
	namespace, name, _ := strings.Cut(id, "/")
	version := map[string]string{
		"Service": "v1", "VirtualService": "networking.istio.io/v1", "Telemetry": "telemetry.istio.io/v1",
		"AuthorizationPolicy": "security.istio.io/v1", "RequestAuthentication": "security.istio.io/v1",
	}[kind]
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: %s}, spec: %s}\n", cmp.Or(version, "gateway.networking.k8s.io/v1"), kind, name, namespace, spec)
}

func gateway(listeners string) string {
	return object("Gateway", "edge/web", "{gatewayClassName: isthmus, listeners: ["+listeners+"]}")
}

func apply(t *testing.T, state world.Folded, documents string) world.Folded {
	t.Helper()
	objects, findings := config.Decode([]config.File{{Name: "test.yaml", Data: []byte(documents)}}, "")
	if config.HasError(findings) {
		t.Fatalf("%s: %+v", documents, findings)
	}
	for _, o := range objects {
		state = state.Apply(mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	return state
}

func shop(t *testing.T) world.Folded {
	name := mesh.CredentialName{Namespace: "certs", Name: "tls"}
	return apply(t, world.Folded{}, object("Service", "shop/reviews", "{selector: {app: a}, ports: [{name: http, port: 80}, {name: http-admin, port: 81}, {name: tcp, port: 82}]}")).
		Apply(mesh.SetCredential{Name: name, Credential: &mesh.Credential{Name: name}}, mesh.SetTrust{Trust: &mesh.Trust{Self: "east", Federation: "mesh.test"}})
}

// listeners gives "served" or the first reason of each listener.
func listeners(s *world.Snapshot) string {
	var out []string
	for _, l := range s.GatewayAPI.ListenerStatuses(s.GatewayAPI.Own(web), nil, s) {
		if reason := cmp.Or(s.GatewayAPI.Own(web).Rejected.Reason, l.Rejected.Reason, l.Unresolved.Reason); l.Served {
			out = append(out, "served"+reason)
		} else {
			out = append(out, reason)
		}
	}
	return strings.Join(out, " ")
}

// parents gives "attached" or the first reason of each parent of the route shop/r.
func parents(s *world.Snapshot, kind string) string {
	var out []string
	for _, p := range s.GatewayAPI.RouteStatus(s.GatewayAPI.Routes.At(mesh.ObjectName{Kind: kind, Namespace: "shop", Name: "r"}), s) {
		out = append(out, cmp.Or(p.Rejected.Reason, p.Unresolved.Reason, "attached"))
	}
	return strings.Join(out, " ")
}

func codes(s *world.Snapshot) string {
	var out []string
	for _, f := range analyze.All(s) {
		if f.Code != mesh.CodeNobodyListens && !strings.HasPrefix(f.Object, "Service ") {
			out = append(out, f.Object+" "+f.Code)
		}
	}
	return strings.Join(out, ", ")
}

func TestListeners(t *testing.T) {
	const good = "{name: good, port: 80, protocol: HTTP}, "
	for more, want := range map[string]string{
		"{name: a, port: 81, protocol: HTTP, hostname: a.test}, {name: b, port: 81, protocol: HTTP, hostname: a.test}": "served HostnameConflict HostnameConflict",
		"{name: a, port: 81, protocol: HTTP}, {name: b, port: 81, protocol: TLS, tls: {mode: Passthrough}}":            "served ProtocolConflict ProtocolConflict",
		"{name: a, port: 80, protocol: UDP}, {name: b, port: 80, protocol: HTTP, hostname: a.test}":                    "served UnsupportedProtocol served",
		"{name: a, port: 15021, protocol: HTTP}":                                                             "served PortUnavailable",
		"{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: missing}]}}":                   "served InvalidCertificateRef",
		"{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{kind: ConfigMap, name: a}]}}":        "served InvalidCertificateRef",
		"{name: a, port: 443, protocol: HTTPS}":                                                              "served InvalidCertificateRef",
		"{name: a, port: 81, protocol: HTTP, allowedRoutes: {kinds: [{kind: TLSRoute}, {kind: HTTPRoute}]}}": "served servedInvalidRouteKinds",
	} {
		s := apply(t, shop(t), gateway(good+more)).Snapshot()
		if got := listeners(s); got != want || !strings.Contains(codes(s), mesh.CodeListener) {
			t.Errorf("%s: %s with findings %q, want %s with %s", more, got, codes(s), want, mesh.CodeListener)
		}
	}
	for field, want := range map[string]string{
		"addresses: [{type: Hostname, value: a.test}]": "UnsupportedAddress", "addresses: [{value: 192.0.2.1}], allowedListeners: {namespaces: {from: None}}": "served",
		"infrastructure: {parametersRef: {group: '', kind: ConfigMap, name: a}}": "InvalidParameters",
	} {
		s := apply(t, shop(t), object("Gateway", "edge/web", "{gatewayClassName: isthmus, listeners: ["+good+"], "+field+"}")).Snapshot()
		if got, servers := listeners(s), s.Fronts.At(web).Listen.Servers; got != want || (len(servers) == 1) != (want == "served") {
			t.Errorf("%s: %s and %d servers, want %s", field, got, len(servers), want)
		}
	}
}

func TestAttachment(t *testing.T) {
	selecting := func(name, selector string) string {
		return fmt.Sprintf(", {name: %s, port: 80, protocol: HTTP, hostname: %[1]s.test, allowedRoutes: {namespaces: {from: Selector, selector: %s}}}", name, selector)
	}
	state := apply(t, shop(t), gateway("{name: same, port: 81, protocol: HTTP}, {name: all, port: 82, protocol: HTTP, hostname: '*.b.test', allowedRoutes: {namespaces: {from: All}}}"+
		selecting("name", "{matchLabels: {kubernetes.io/metadata.name: shop}}")+selecting("team", "{matchExpressions: [{key: team, operator: In, values: [a]}]}")+
		selecting("open", "{matchExpressions: [{key: team, operator: DoesNotExist}]}")))
	const service = "group: '', kind: Service, name: "
	route := func(parent string) string {
		return object("HTTPRoute", "shop/r", "{parentRefs: [{"+parent+"}], hostnames: [name.test, team.test, open.test], rules: [{backendRefs: [{name: reviews, port: 80}]}]}")
	}
	const edge = "name: web, namespace: edge, "
	for parent, want := range map[string]string{
		edge: "attached", edge + "sectionName: name": "attached", edge + "sectionName: open": "attached", edge + "sectionName: team": "NotAllowedByListeners",
		edge + "port: 81": "NotAllowedByListeners", edge + "port: 82": "NoMatchingListenerHostname", edge + "sectionName: name, port: 81": "NoMatchingParent", "name: web": "",
		service + "reviews": "attached", service + "reviews, sectionName: http": "attached", service + "reviews, port: 82": "NoMatchingParent",
		service + "reviews, port: 83": "NoMatchingParent", service + "gone": "NoMatchingParent", "group: multicluster.x-k8s.io, kind: ServiceImport, name: reviews": "NoMatchingParent",
	} {
		s := apply(t, state, route(parent)).Snapshot()
		if got := parents(s, config.KindHTTPRoute); got != want || (want == "attached") != (codes(s) == "") {
			t.Errorf("%s: %q with findings %q, want %q", parent, got, codes(s), want)
		}
	}
	state = apply(t, state, route(edge)).Apply(mesh.SetNamespace{Name: "shop", Labels: map[string]string{"team": "a"}})
	if got := fmt.Sprint(state.Snapshot().Fronts.At(web).Routes[0].Listeners); got != "[team]" {
		t.Errorf("after the namespace is labelled, the route is attached to %s, want [team]", got)
	}
}

func TestGrants(t *testing.T) {
	grant := func(id, from, to string) string {
		return object("ReferenceGrant", id, "{from: [{group: gateway.networking.k8s.io, "+from+"}], to: [{group: '', "+to+"}]}")
	}
	state := apply(t, shop(t), gateway("{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls, namespace: certs}]}, allowedRoutes: {namespaces: {from: All}}}")+
		object("Service", "bank/ledger", "{selector: {app: a}, ports: [{name: http, port: 80}]}")+
		object("HTTPRoute", "shop/r", "{parentRefs: [{name: web, namespace: edge}, {group: '', kind: Service, name: reviews}], rules: [{backendRefs: [{name: ledger, namespace: bank, port: 80}]}]}")+
		grant("certs/kind", "kind: HTTPRoute, namespace: edge", "kind: Secret")+grant("certs/name", "kind: Gateway, namespace: edge", "kind: Secret, name: other")+
		grant("bank/namespace", "kind: HTTPRoute, namespace: edge", "kind: Service")+grant("shop/place", "kind: HTTPRoute, namespace: shop", "kind: Service"))
	check := func(why string, state world.Folded, want string) {
		t.Helper()
		s := state.Snapshot()
		target := s.Fronts.At(web).Routes[0].HTTP[0].Targets[0]
		if got := fmt.Sprintf("%s, reads %v, %s, sends to %q", listeners(s), s.ListenerSecrets(nil), parents(s, config.KindHTTPRoute), target.Host); got != want {
			t.Errorf("%s:\n got %s\nwant %s", why, got, want)
		}
	}
	const denied = `RefNotPermitted, reads [], RefNotPermitted attached, sends to ""`
	check("grants for something else", state, denied)
	state = apply(t, state, grant("certs/g", "kind: Gateway, namespace: edge", "kind: Secret, name: tls")+grant("bank/g", "kind: HTTPRoute, namespace: shop", "kind: Service"))
	check("granted", state, `served, reads [certs/tls], attached attached, sends to "ledger.bank.svc.cluster.local"`)
	for _, namespace := range []string{"certs", "bank"} {
		state = state.Apply(mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindReferenceGrant, Namespace: namespace, Name: "g"}})
	}
	check("withdrawn", state, denied)
}

func TestOtherControllerIsLeftAlone(t *testing.T) {
	state := apply(t, shop(t), object("Gateway", "edge/web", "{gatewayClassName: other, listeners: [{name: a, port: 80, protocol: UDP}]}")+
		object("HTTPRoute", "shop/r", "{parentRefs: [{name: web, namespace: edge}], rules: [{backendRefs: [{name: gone, port: 80}]}]}"))
	for controller, ours := range map[string]bool{"": false, "example.com/other": false, mesh.GatewayController: true} {
		s := state.Apply(mesh.SetGatewayClass{Name: "other", Controller: controller}).Snapshot()
		if (s.Fronts.At(web) != nil) != ours || (parents(s, config.KindHTTPRoute) != "") != ours || strings.Contains(codes(s), "HTTPRoute") != ours {
			t.Errorf("controller %q: parents %q, findings %q; want some: %v", controller, parents(s, config.KindHTTPRoute), codes(s), ours)
		}
	}
}

func TestMeshRoutePrecedence(t *testing.T) {
	route := func(id, parent string) string {
		return object("HTTPRoute", id, "{parentRefs: [{group: '', kind: Service, name: reviews, namespace: shop, "+parent+"}], rules: [{matches: [{path: {value: /a}}], backendRefs: [{name: reviews, namespace: shop, port: 80}]}]}")
	}
	s := apply(t, shop(t), route("shop/r", "")+route("all/r", "")+route("one/r", "port: 81")+
		object("VirtualService", "shop/old", "{hosts: [reviews], http: [{route: [{destination: {host: reviews}}]}]}")).Snapshot()
	host := build.Host(s, "reviews.shop.svc.cluster.local")
	for client, want := range map[string]string{"shop": "shop/r[0]", "bank": "shop/r[0]", "all": "all/r[0]", "one": "one/r[0]:81 none:81 shop/r[0]"} {
		var got []string
		for _, r := range host.For(client).Traffic.HTTP {
			got = append(got, strings.TrimSuffix(fmt.Sprint(r.Name, ":", r.Matches[0].Port), ":0"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("clients in %s get %v, want %s", client, got, want)
		}
	}
	for _, want := range []string{"HTTPRoute shop/r " + mesh.CodeTwoAPIs, "VirtualService shop/old " + mesh.CodeTwoAPIs} {
		if !strings.Contains(codes(s), want) {
			t.Errorf("findings %q lack %s", codes(s), want)
		}
	}
}
