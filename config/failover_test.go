package config

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func annotated(t *testing.T, kind, name, annotations, spec string) (*rule.Object, []mesh.Finding) {
	t.Helper()
	text := fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: %s, metadata: {name: %s, annotations: {%s}}, spec: %s}",
		kind, name, annotations, spec)
	objects, findings := Decode([]File{{Name: "rule.yaml", Data: []byte(text)}}, "shop")
	if len(objects) != 1 {
		t.Fatalf("%s was rejected: %v", text, findings)
	}
	return objects[0].Value.(*rule.Object), findings
}

func TestSpillAnnotations(t *testing.T) {
	const plain, hashed = "{host: web}", "{host: web, trafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: true}}}}"
	for _, c := range []struct {
		annotations, spec string
		want              rule.Spill
		finding           string
	}{
		{`isthmus.dev/failover-threshold: "0"`, plain, rule.Spill{HasThreshold: true}, ""},
		{`isthmus.dev/failover-threshold: " 100"`, plain, rule.Spill{Threshold: 100, HasThreshold: true}, ""},
		{`isthmus.dev/failover-threshold: "101"`, plain, rule.Spill{}, "from 0 to 100"},
		{`isthmus.dev/failover-threshold: "-1"`, plain, rule.Spill{}, "from 0 to 100"},
		{`isthmus.dev/failover-threshold: "50%"`, plain, rule.Spill{}, "from 0 to 100"},
		{`isthmus.dev/failover-threshold: ""`, plain, rule.Spill{}, "from 0 to 100"},
		{`isthmus.dev/spill-on-load: "True"`, plain, rule.Spill{OnLoad: true, HasOnLoad: true}, ""},
		{`isthmus.dev/spill-on-load: "false"`, plain, rule.Spill{HasOnLoad: true}, ""},
		{`isthmus.dev/spill-on-load: "yes"`, plain, rule.Spill{}, "neither true nor false"},
		{`isthmus.dev/spill-on-load: "true"`, hashed, rule.Spill{OnLoad: true, HasOnLoad: true}, "consistentHash"},
		{`isthmus.dev/failover: "false"`, plain, rule.Spill{}, "no effect on a DestinationRule"},
	} {
		o, findings := annotated(t, KindDestinationRule, "web", c.annotations, c.spec)
		if o.Policy.Spill != c.want {
			t.Errorf("%s: got %+v, want %+v", c.annotations, o.Policy.Spill, c.want)
		}
		if c.finding == "" && len(findings) > 0 || c.finding != "" && (len(findings) != 1 || !strings.Contains(findings[0].Message, c.finding)) {
			t.Errorf("%s: findings %+v, want %q", c.annotations, findings, c.finding)
		}
	}
}

func TestFailoverAnnotationPinsDelegatedRoutes(t *testing.T) {
	const off = `isthmus.dev/failover: "false"`
	for _, c := range []struct {
		root, delegate string
		pinned         bool
	}{{"", "", false}, {off, "", true}, {"", off, true}} {
		root, _ := annotated(t, KindVirtualService, "root", c.root, "{hosts: [web], http: [{delegate: {name: part}}]}")
		delegate, _ := annotated(t, KindVirtualService, "part", c.delegate, "{http: [{route: [{destination: {host: web}}]}]}")
		linked, _ := WithDelegates(root, func(mesh.ObjectName) *rule.Traffic { return delegate.Routes() })
		if got := linked.Traffic.HTTP[0].Targets[0].Pinned; got != c.pinned {
			t.Errorf("root {%s}, delegate {%s}: pinned is %t", c.root, c.delegate, got)
		}
	}
}
