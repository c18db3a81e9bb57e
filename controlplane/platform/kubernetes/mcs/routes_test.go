package mcs

import (
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/api/meta"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func TestExportReportsSkippedRoutes(t *testing.T) {
	objects, findings := config.Decode([]config.File{{Data: []byte(`
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: canary}
spec: {hosts: [web], tcp: [{match: [{sourceNamespace: bank}], route: [{destination: {host: web}}]}, {route: [{destination: {host: next}}]}]}
---
{apiVersion: v1, kind: Service, metadata: {name: next}, spec: {selector: {app: next}, ports: [{name: tcp, port: 80}]}}
`)}}, "shop")
	if config.HasError(findings) {
		t.Fatal(findings)
	}
	route, backend := mesh.SetObject{Name: objects[0].ID(), Value: objects[0].Value}, objects[1]
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		warnsAtAdmission := func(o mesh.SetObject) {
			if found := analyze.PlannedExports(l.State.Snapshot(), o.Name, o.Value); len(found) != 1 || found[0].Code != mesh.CodeProducer {
				t.Errorf("admission of %s reports %v, want the skipped match", o.Name, found)
			}
		}
		l.lead(localService(false, 1)...)
		l.create(l.exports.kind, web)
		l.send()
		warnsAtAdmission(route)
		l.send(route)
		warnsAtAdmission(route)
		warnsAtAdmission(export)
		l.expectCondition("RoutesSkipped", "RestrictedInImporters",
			"VirtualService shop/canary spec.tcp[0].match[0]: importing clusters skip")
		l.send(mesh.SetObject{Name: backend.ID(), Value: backend.Value})
		l.expectCondition("RoutesSkipped", "RestrictedInImporters", "Service shop/next is not exported")
		l.send(mesh.SetObject{Name: route.Name})
		if stale := meta.FindStatusCondition(l.exports.get(web).Status.Conditions, "RoutesSkipped"); stale != nil {
			t.Errorf("the condition outlasts the route: %+v", stale)
		}
	})
}
