//go:build integration

package dashboard

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

func TestServiceChangesShowAnotherClustersPolicyOnlyWithAGrant(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	west.Reconfigure(func(c *controlplane.Config) { c.DashboardURL = "https://west.test/" })
	for _, c := range []*meshtest.Cluster{east, west} {
		c.Register(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
	}
	// await returns the page once west's report satisfies ok.
	await := func(viewer scope.Scope, ok func(*adminrpc.ChangeReport) bool) string {
		t.Helper()
		a := must(findFor(viewer, serviceChangesPage+"/shop/reviews"))
		for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			data := must(pages[a.page](t.Context(), clientsOf(east.Admin(), time.Time{}).within(a.scope), a))
			text, page := must(json.Marshal(data)), &adminrpc.ServiceChangesResponse{}
			if err := protojson.Unmarshal(text, page); err != nil {
				t.Fatal(err)
			}
			if all := page.GetClusters(); len(all) == 2 && ok(all[1].GetReport()) {
				return string(text)
			}
			if time.Since(begun) > meshtest.Patience {
				t.Fatalf("the page stays at %s", text)
			}
		}
	}
	await(scope.All(), func(r *adminrpc.ChangeReport) bool { return r.GetPolicies() == 1 && r.GetRoutes() == 1 })
	west.Apply(`
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: lockdown, namespace: isthmus-system}
spec: {action: DENY, rules: [{to: [{operation: {paths: [/payroll]}}]}]}
`)
	text := await(scope.All(), func(r *adminrpc.ChangeReport) bool { return r.GetPolicies() == 2 && r.GetRoutes() == 1 })
	if strings.Contains(text, "AuthorizationPolicy") || !strings.Contains(text, `"https://west.test"`) {
		t.Errorf("without a grant, want the link and no change: %s", text)
	}
	west.Apply(`
apiVersion: isthmus.dev/v1alpha1
kind: ObserverGrant
metadata: {name: east, namespace: isthmus-system}
spec: {clusters: [east], namespaces: ["*"]}
`)
	listed := func(r *adminrpc.ChangeReport) bool {
		return slices.ContainsFunc(r.GetChanges(), func(c *adminrpc.ServiceChange) bool { return c.GetKind() == "AuthorizationPolicy" })
	}
	if text := await(scope.All(), listed); !strings.Contains(text, "lockdown") || strings.Contains(text, "payroll") {
		t.Errorf("with a grant, want the policy's name and not its contents: %s", text)
	}
	if text := await(scope.Of("shop"), listed); strings.Contains(text, "lockdown") {
		t.Errorf("a viewer of shop sees the name of a policy in another namespace: %s", text)
	}
}
