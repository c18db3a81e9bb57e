package admin

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// TestRoutes: who may import a service is asked of its rules, and what a cluster does not speak of is in force there.
func TestRoutes(t *testing.T) {
	const yaml = `
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: reviews, namespace: shop, annotations: {isthmus.dev/export-to: "west,north,south"}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: all, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: own, namespace: shop}
spec: {hosts: [reviews], exportTo: [.], http: [{route: [{destination: {host: reviews}}]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: gated, namespace: shop}
spec: {hosts: [www.example.com], gateways: [g], http: [{route: [{destination: {host: reviews}}]}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: theirs, namespace: bank}
spec: {host: reviews.shop.svc.cluster.local}
`
	objects, findings := config.Decode([]config.File{{Name: "in.yaml", Data: []byte(yaml)}}, "")
	if config.HasError(findings) {
		t.Fatal(findings)
	}
	updates := []mesh.Update{mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{
		{Name: "east", Namespaces: []string{"shop"}}, {Name: "west"}, {Name: "north"}, {Name: "south"}, {Name: "other"},
	}}}}
	for _, o := range objects {
		updates = append(updates, mesh.SetObject{Name: o.ID(), Value: o.Value})
	}
	reviews := mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	asked := &acceptances{map[mesh.ClusterName]streams.Answer{
		"west": {}, "north": {Rules: []rule.Acceptance{{Service: reviews, Object: "VirtualService shop/all", Reason: "no"}}}, "other": {},
	}}
	snapshot := world.Folded{}.Apply(updates...).Snapshot()
	var got []string
	for _, r := range routes(snapshot, asked, &adminpb.ListRoutesRequest{}) {
		line := r.Host + " " + r.Object
		for _, a := range r.AcceptedBy {
			line += " " + a.Cluster + map[bool]string{true: "+", false: "-"}[a.Accepted] + a.Reason
		}
		got = append(got, line)
	}
	want := `reviews.shop.svc.cluster.local DestinationRule bank/theirs
reviews.shop.svc.cluster.local VirtualService shop/all west+ north-no south-the cluster is not responding
reviews.shop.svc.cluster.local VirtualService shop/own
www.example.com VirtualService shop/gated`
	if text := strings.Join(got, "\n"); text != want {
		t.Errorf("got\n%s\nwant\n%s", text, want)
	}
	if of := asked.of(snapshot, mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: "all"}); len(of) != 3 || of[1].Accepted {
		t.Errorf("the status has %v", of)
	}
}
