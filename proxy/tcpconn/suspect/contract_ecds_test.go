//go:build integration

package suspect

import (
	"maps"
	"slices"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/proxy/xdsproxy/ecds"
	"isthmus.dev/isthmus/xds"
)

const limitedGateway = `
{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: door}, spec: {selector: {app: door},
 servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [a.example, b.example], tls: {httpsRedirect: true}}]}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: a}, spec: {hosts: [a.example], gateways: [door],
 http: [{route: [{destination: {host: web}}]}]}}
---
{apiVersion: isthmus.dev/v1alpha1, kind: RateLimit, metadata: {name: few}, spec: {limits: [{requests: 2, unit: DAY}]}}`

func limitedGatewayState() xds.State {
	objects, _ := config.Decode([]config.File{{Data: []byte(limitedGateway)}}, mesh.SystemNamespace)
	id := mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "door"}
	folded := world.Folded{}.Apply(mesh.SetTrust{Trust: hubTrust()},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: id.Workload(), Ingress: true, Labels: map[string]string{"app": "door"}}})
	for _, o := range objects {
		folded = folded.Apply(mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	for _, source := range mesh.Sources {
		folded = folded.Apply(mesh.Synced{Source: source})
	}
	state, _ := build.From(folded.Snapshot(), translate.Options{}).For(id, build.Own{})
	return state
}

func movesFilters(t *testing.T, s *sidecar) {
	const limit, slot = "isthmus.limit", "isthmus.limit|http.80"
	sent := limitedGatewayState()
	var names []string
	for _, f := range everywhere[*hcmv3.HttpFilter](s.serve(t, xdsproxy.Config{Kind: mesh.Ingress}, sent), xds.ExtensionType) {
		names = append(names, f.Name)
	}
	if at := slices.Index(names, slot); at < 0 || names[at+1] != limit {
		t.Fatalf("the gateway's filters are %q, want %s before %s", names, slot, limit)
	}

	slots := ecds.New(true)
	driver, envoy := rewrite.New(slots.Steps()...), slots.Stream()
	envoy.Asked(xds.Request{TypeURL: xds.ExtensionType, Subscribe: []string{slot}})
	for _, typeURL := range []string{xds.RouteType, xds.ExtensionType} {
		envoy.Sent(xds.Response{TypeURL: typeURL, Nonce: "1", Resources: slices.Collect(driver.Apply(sent).All(typeURL))})
		envoy.Asked(xds.Request{TypeURL: typeURL, Nonce: "1"})
	}
	served := driver.Apply(sent)
	if got := everywhere[*routev3.RouteConfiguration](served, xds.RouteType)[0].TypedPerFilterConfig; got[slot] == nil {
		t.Errorf("the routes enable %q, want the slot too", slices.Sorted(maps.Keys(got)))
	}
	for _, typeURL := range []string{xds.RouteType, xds.ExtensionType} {
		if got := everywhere[*localv3.LocalRateLimit](served, typeURL); len(got) != 1 {
			t.Errorf("%s has %d limits, want one", typeURL, len(got))
		}
	}
	redirects := 0
	for _, r := range everywhere[*routev3.Route](served, xds.RouteType) {
		if r.TypedPerFilterConfig[limit] == nil {
			continue
		}
		redirects++
		if r.TypedPerFilterConfig[slot] == nil {
			t.Errorf("the route %s disables the limit, and not its slot", r.Name)
		}
	}
	if redirects == 0 {
		t.Error("no route is exempt from the limit")
	}
}
