package config

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/rule"
)

func TestLoadHostsAnnotation(t *testing.T) {
	decode := func(value string) ([]Object, string) {
		objects, findings := Decode([]File{{Data: fmt.Appendf(nil,
			"{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/load-hosts: %q}}, spec: {}}", value)}}, "")
		return objects, string(render(findings))
	}
	for value, all := range map[string]bool{"": false, "OnDemand": false, "All": true, "all": true} {
		if objects, findings := decode(value); len(objects) != 1 || objects[0].Value.(*rule.Object).Mesh.LoadAllHosts != all {
			t.Errorf("%q: got %d objects and findings %q, want LoadAllHosts %t", value, len(objects), findings, all)
		}
	}
	if objects, findings := decode("true"); len(objects) != 0 || !strings.Contains(findings, "use OnDemand or All") {
		t.Errorf("an unknown value: got %d objects and findings %q", len(objects), findings)
	}
}

func TestPreloadedHostBesideWildcardGetsNoWarning(t *testing.T) {
	for hosts, warned := range map[string]bool{"'*/*', ./a.example": false, "'*/*', '*/a.example'": false, "'*/*', '*/*'": true, "./*, ./a.example": true} {
		_, findings := Decode([]File{{Data: fmt.Appendf(nil,
			"{apiVersion: networking.istio.io/v1, kind: Sidecar, metadata: {name: s, namespace: shop}, spec: {egress: [{hosts: [%s]}]}}", hosts)}}, "")
		if text := string(render(findings)); strings.Contains(text, "has no effect") != warned {
			t.Errorf("%s: got findings %q, want a warning: %t", hosts, text, warned)
		}
	}
}
