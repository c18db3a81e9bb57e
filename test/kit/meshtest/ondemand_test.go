//go:build integration

package meshtest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

func TestSidecarHearsOnlyOfItsHosts(t *testing.T) {
	east := meshtest.Start(t, meshtest.Clusters("east")).Cluster("east")
	service := func(name string, port int) {
		east.Apply(fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %[1]s, namespace: shop}, spec: {selector: {app: %[1]s}, ports: [{name: http, port: %d}]}}", name, port))
	}
	pod := func(name, app string) {
		east.Run(meshtest.Instance{Namespace: "shop", Name: name, Labels: map[string]string{"app": app}})
	}
	const used, unused mesh.Host = "used.shop.svc.cluster.local", "unused.shop.svc.cluster.local"
	service("used", 80)
	service("unused", 80)
	east.Register(meshtest.Instance{Namespace: "shop", Name: "client-1"})
	east.Register(meshtest.Instance{Namespace: "shop", Name: "older-1"})
	older := east.Proxy("shop", "older-1")
	client, err := east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "client-1", OnDemand: []string{string(used)}})
	if err != nil {
		t.Fatal(err)
	}
	client.Wait("the routes of the used host", func(s xds.State) bool { return s.Len(xds.RouteType) == 1 })
	client.Synced()
	before := len(client.Received().Resources())

	pod("unused-1", "unused")
	service("unused", 81)
	east.Apply("{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: unused, namespace: shop}, spec: {hosts: [unused], http: [{timeout: 1s, route: [{destination: {host: used}}]}]}}")
	service("new", 80)
	older.Wait("a sidecar of an earlier release gets every host", func(s xds.State) bool {
		return len(meshtest.Endpoints(s, unused, 81)) == 1 && meshtest.Names(s)["new.shop.svc.cluster.local"] != ""
	})
	// Changes arrive in order, so this one ends the observation.
	pod("used-1", "used")
	client.Wait("the new endpoint", func(s xds.State) bool { return len(meshtest.Endpoints(s, used, 80)) == 1 })
	got := client.Received().Resources()[before:]
	if slices.ContainsFunc(got, func(r string) bool { return !strings.HasSuffix(r, "|"+string(used)) }) {
		t.Errorf("the sidecar received %q, want only the Envoy cluster and endpoints of %s", got, used)
	}
}
