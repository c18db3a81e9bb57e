package config

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestZonePreference(t *testing.T) {
	const (
		field, annotations = "spec.trafficDistribution", "metadata.annotations."
		mode, hints        = "service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"
	)
	for _, c := range []struct{ annotations, distribution, want, finding string }{
		{"", "null", "", ""},
		{"", "PreferClose", field, ""},
		{"", "PreferSameZone", field, ""},
		{"", "PreferSameNode", field, "acts as PreferSameZone"},
		{"", "PreferSameRack", "", "unknown traffic distribution"},
		{annotationDistribution + ": preferclose", "null", annotations + annotationDistribution, ""},
		{annotationDistribution + ": near", "null", "", "unknown traffic distribution"},
		{mode + ": Auto", "null", annotations + mode, ""},
		{mode + ": Disabled", "null", "", ""},
		{mode + ": Disabled", "PreferClose", field, ""},
		{hints + ": auto", "null", annotations + hints, ""},
		{hints + ": Disabled, " + mode + ": Auto", "null", "", ""},
	} {
		objects, findings := Decode([]File{{Name: "s.yaml", Data: []byte("{apiVersion: v1, kind: Service, metadata: {name: web, annotations: {" + c.annotations + "}}, " +
			"spec: {ports: [{name: http, port: 80}], trafficDistribution: " + c.distribution + "}}")}}, "shop")
		if HasError(findings) || (len(findings) == 0) != (c.finding == "") || len(findings) > 0 && !strings.Contains(findings[0].Message, c.finding) {
			t.Errorf("%+v: findings %v", c, findings)
		} else if got := objects[0].Value.(*mesh.Service).ZonePreference; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestServiceEntryRequestsZonePreference(t *testing.T) {
	objects, findings := Decode([]File{{Name: "e.yaml", Data: []byte("{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: db, annotations: {" + annotationDistribution + ": PreferClose}}, " +
		"spec: {hosts: [db.example.com], ports: [{name: http, number: 80, protocol: HTTP}], resolution: STATIC, endpoints: [{address: 192.0.2.1, locality: eu/a}]}}")}}, "shop")
	if HasError(findings) || objects[0].Value.([]*mesh.Service)[0].ZonePreference == "" {
		t.Errorf("got %+v with %v, want a zone preference", objects, findings)
	}
}

func TestUnknownUnreachablePolicyIsRejected(t *testing.T) {
	_, findings := Decode([]File{{Name: "m.yaml", Data: []byte("{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, " +
		"metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/unreachable-exporters: drop}}, spec: {}}")}}, "")
	if !HasError(findings) || findings[0].Fix != "use Serve, Demote or Withdraw" {
		t.Errorf("got %v, want an error that lists the values", findings)
	}
}
