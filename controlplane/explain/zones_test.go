package explain_test

import (
	"maps"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func setMesh(m *rule.Mesh) mesh.Update {
	name := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: m}}
}

func fromZoneA(service string) explain.Call {
	return explain.Call{From: "caller-eu-a.shop", Host: string(name(service).ClusterSetHost()), Port: 8080}
}

func TestExplainsZonePreference(t *testing.T) {
	spread := east(t).Apply(setMesh(&rule.Mesh{Localities: rule.LocalityDefaults{SpreadZones: true}}))
	a := ask(t, spread, fromZoneA("ratings"))
	if got, s := byCluster(a), step(t, a, explain.Locality); !maps.Equal(got, map[string]int{"east eu-a": 50, "east eu-b": 50}) || !strings.Contains(s.Reason, "without zone preference") {
		t.Errorf("by default: shares %v, step %+v", got, s)
	}
	service := applied(t, "{apiVersion: v1, kind: Service, metadata: {name: ratings}, spec: {selector: {app: ratings}, ports: [{name: http, port: 8080}], trafficDistribution: PreferClose}}")
	a = ask(t, spread.Apply(service...), fromZoneA("ratings"))
	if got, s := byCluster(a), step(t, a, explain.Locality); !maps.Equal(got, map[string]int{"east eu-a": 100}) || s.Origin.Object != "Service shop/ratings" || s.Origin.Path != "spec.trafficDistribution" {
		t.Errorf("with trafficDistribution: shares %v, step %+v", got, s)
	}
}

// TestExplainsWithdrawnExporter also covers the order of arrival: the policy applies to a catalogue that is already stale.
func TestExplainsWithdrawnExporter(t *testing.T) {
	north := remote("north", slot(0, "eu-c", "v1", 1)).(mesh.SetRemote)
	north.Catalogue.Lost, north.Catalogue.Stale = true, true
	a := ask(t, east(t).Apply(north).Apply(setMesh(&rule.Mesh{Unreachable: rule.UnreachableWithdraw})), fromZoneA("reviews"))
	last := a.Shares[len(a.Shares)-1]
	if last.Cluster != "north" || last.Predicted != 0 || !strings.Contains(last.Endpoints[0].Excluded, "MeshSettings withdraws") {
		t.Errorf("got shares %+v, want north's slot excluded", a.Shares)
	}
}
