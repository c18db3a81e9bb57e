package config

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestExternalNameIsAnAlias(t *testing.T) {
	for spec, want := range map[string]mesh.Host{
		"type: ExternalName, externalName: db.example.com.":                                    "db.example.com",
		"type: ExternalName, externalName: db.example.com, ports: [{port: 53, protocol: UDP}]": "db.example.com",
		"type: ExternalName, externalName: 'not a name'":                                       "",
		"type: ExternalName": "",
		"externalName: db.example.com, ports: [{port: 80}]": "",
	} {
		objects, findings := Decode([]File{{Data: []byte("{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {" + spec + "}}")}}, "")
		var got mesh.Host
		if !HasError(findings) {
			got = objects[0].Value.(*mesh.Bypassed).ExternalName
		}
		if got != want {
			t.Errorf("%s: an alias of %q, want %q: %s", spec, got, want, render(findings))
		}
	}
}
