package admin

import (
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestApplyWarnsOfConnectionsThatClose(t *testing.T) {
	registry, s := filled(1)
	state := s.config.State.Folded().Apply(mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "a-1"}, Labels: map[string]string{"app": "a"}, ServiceAccount: "a", Address: netip.MustParseAddr("10.0.0.1"),
	}})
	s.config.State = fakeState{s.config.State.Snapshot, state}
	s.config.Proxies = &fakeProxies{}
	closes := func(name, port string, dryRun bool) (out []string) {
		t.Helper()
		policy := "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: " + name + ", namespace: shop}, " +
			`spec: {action: DENY, rules: [{from: [{source: {namespaces: [other]}}], to: [{operation: {ports: ["` + port + `"]}}]}]}}`
		response, err := s.Apply(t.Context(), &adminpb.ApplyRequest{DryRun: dryRun, Files: []*adminpb.File{{Name: "deny.yaml", Yaml: []byte(policy)}}})
		if err != nil || response.GetApplied() == dryRun {
			t.Fatalf("apply: %v, %v", response, err)
		}
		for _, f := range response.GetFindings() {
			if f.GetCode() == mesh.CodeClosesConnections {
				out = append(out, f.GetFile()+" "+f.GetObject()+": "+f.GetMessage())
			}
		}
		return out
	}
	if got := closes("unrelated", "81", true); len(got) > 0 {
		t.Errorf("a policy for another port: got %q, want no warning", got)
	}
	const want = "deny.yaml AuthorizationPolicy shop/deny: 30s after this change, the sidecar of shop/a-1 closes its open inbound TCP connections to port 80"
	for _, dryRun := range []bool{true, false} {
		if got := closes("deny", "80", dryRun); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("dry run %t: got %q, want %q", dryRun, got, want)
		}
	}
	if got := closes("deny", "80", false); len(got) > 0 {
		t.Errorf("an unchanged policy: got %q, want no warning", got)
	}
	name := mesh.ObjectName{Kind: config.KindAuthorizationPolicy, Namespace: "shop", Name: "deny"}
	value, _ := config.Compile(registry.objects[name].Object())
	s.config.State = fakeState{s.config.State.Snapshot, state.Apply(mesh.SetObject{Name: name, Value: value})}
	if got := s.drained(nil, name); len(got) != 1 || got[0].Object != name.String() {
		t.Errorf("deleting the policy: got %+v, want one warning for it", got)
	}
}
