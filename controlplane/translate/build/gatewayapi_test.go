package build

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

var sharedGateway = mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}

func apiObject(t rapid.TB, kind, id, spec string) mesh.SetObject {
	namespace, name, _ := strings.Cut(id, "/")
	text := fmt.Sprintf("{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: %s, namespace: %s}, spec: %s}", kind, name, namespace, spec)
	objects, findings := config.Decode([]config.File{{Data: []byte(text)}}, "")
	if len(objects) != 1 {
		t.Fatalf("%s: %v", text, findings)
	}
	return mesh.SetObject{Name: objects[0].ID(), Value: objects[0].Value}
}

// anyGatewayAPI draws an update, and a key that is equal for updates that replace each other.
func anyGatewayAPI(t *rapid.T) (key string, update mesh.Update) {
	one := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "choice") }
	var o mesh.SetObject
	switch what := one("Gateway", "ListenerSet", "HTTPRoute", "HTTPRoute", "GRPCRoute", "ReferenceGrant", "class", "namespace"); what {
	case "class":
		return what, mesh.SetGatewayClass{Name: "isthmus", Controller: one("", "other", mesh.GatewayController)}
	case "namespace":
		name := one("shop", "bank")
		return name, mesh.SetNamespace{Name: name, Labels: rapid.SampledFrom([]map[string]string{nil, {}, {"team": "a"}}).Draw(t, "labels")}
	case "Gateway":
		o = apiObject(t, what, one("shop/a", "shop/b"), fmt.Sprintf("{gatewayClassName: isthmus, allowedListeners: {namespaces: %s}, listeners: [{name: a, port: 80, protocol: HTTP, allowedRoutes: {namespaces: %s}}, {name: b, port: %s, protocol: HTTP, hostname: '*.a.test'}]}",
			one("{from: Same}", "{from: All}", "{from: Selector, selector: {matchLabels: {team: a}}}"),
			one("{}", "{from: All}", "{from: Selector, selector: {matchExpressions: [{key: team, operator: DoesNotExist}]}}"), one("80", "81")))
	case "ListenerSet":
		o = apiObject(t, what, one("shop/l", "bank/l"), fmt.Sprintf("{parentRef: {namespace: shop, name: %s}, listeners: [{name: a, port: %s, protocol: %s}]}",
			one("a", "b"), one("80", "82"), one("HTTP", "HTTP, hostname: x.a.test", "TCP")))
	case "ReferenceGrant":
		o = apiObject(t, what, "shop/g", "{from: [{group: gateway.networking.k8s.io, kind: "+one("HTTPRoute", "GRPCRoute")+", namespace: bank}], to: [{group: '', kind: Service}]}")
	default:
		parent := func() string {
			return one("{namespace: shop, name: a}", "{kind: ListenerSet, name: l}", "{namespace: shop, name: b, sectionName: b}", "{group: '', kind: Service, namespace: shop, name: a}", "{group: multicluster.x-k8s.io, kind: ServiceImport, namespace: shop, name: a}")
		}
		o = apiObject(t, what, one("shop/r", "shop/s", "bank/r"), fmt.Sprintf("{parentRefs: [%s, %s], hostnames: [%s], rules: [{matches: [%s], backendRefs: [{namespace: shop, name: %s, port: 80}]}]}",
			parent(), parent(), one("", "x.a.test", "'*.test'"), one("", "{headers: [{name: a, value: b}]}"), one("a", "b")))
	}
	if one("set", "set", "delete") == "delete" {
		o.Value = nil
	}
	return o.Name.String(), o
}

func TestGatewayAPIStepsEqualFreshStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first := append(base(), mesh.SetWorkload{Workload: ingressWorkload("ingressgateway", "")})
		state, last := world.Folded{}.Apply(first...), map[string]mesh.Update{}
		plan, owns := From(state.Snapshot(), options), map[mesh.ProxyID]Own{}
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			key, update := anyGatewayAPI(t)
			last[key], state = update, state.Apply(update)
			plan = plan.Step(state.Snapshot())
			all := first
			for _, u := range last {
				all = append(all, u)
			}
			fresh := From(world.Folded{}.Apply(all...).Snapshot(), options)
			for _, id := range []mesh.ProxyID{sharedGateway, {Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}, {Kind: mesh.Sidecar, Namespace: "bank", Instance: "w1"}} {
				var got xds.State
				got, owns[id] = plan.For(id, owns[id])
				want, _ := fresh.For(id, Own{})
				for _, typeURL := range append(got.Types(), want.Types()...) {
					if changed, removed := xds.Diff(want, got, typeURL); len(changed)+len(removed) > 0 {
						t.Fatalf("%v: %s differs from a fresh start: %v %v", id, typeURL, changed, removed)
					}
				}
			}
		}
	})
}

func TestOneMoreHTTPRouteTranslatesOneHost(t *testing.T) {
	route := func(i int, parent string) mesh.Update {
		return apiObject(t, "HTTPRoute", fmt.Sprint("shop/r", i), fmt.Sprintf("{parentRefs: [%s], hostnames: [h%d.test], rules: [{backendRefs: [{name: a, port: 80}]}]}", parent, i))
	}
	updates := append(base(), mesh.SetWorkload{Workload: ingressWorkload("ingressgateway", "")},
		apiObject(t, "Gateway", "shop/web", "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}"))
	for i := range 1000 {
		name := mesh.ServiceName{Namespace: "shop", Name: fmt.Sprint("s", i)}
		updates = append(updates, route(i, "{name: web}, {group: '', kind: Service, name: "+name.Name+"}"), mesh.SetObject{
			Name: mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}, Value: &mesh.Service{Name: name, Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}}},
		})
	}
	state := world.Folded{}.Apply(updates...)
	before := From(state.Snapshot(), options)
	_, own := before.For(sharedGateway, Own{})
	kept := own.ingress.sites

	after := before.Step(state.Apply(route(1000, "{name: web}, {group: '', kind: Service, name: s7}")).Snapshot())
	_, own = after.For(sharedGateway, own)
	linked := 0
	for key, site := range own.ingress.sites {
		if kept[key] != site {
			linked++
		}
	}
	if hosts := after.Work().Hosts - before.Work().Hosts; hosts != 1 || linked != 1 || len(kept) < 1000 {
		t.Errorf("translated %d services and %d of the gateway's %d virtual hosts, want 1 and 1 of at least 1000", hosts, linked, len(kept))
	}
}
