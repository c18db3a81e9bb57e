package mcs

import (
	"net/netip"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/xds"
)

func reachable(name mesh.ClusterName) mesh.Member {
	return mesh.Member{Name: name, Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.1:15443")}}}
}

func TestEdgeIsListedOnlyWhileTheExporterHasAGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, west := newLeaderLab(t), reachable("west")
		with := func(m mesh.Member) mesh.Update {
			return mesh.SetTrust{Trust: &mesh.Trust{Federation: "mesh.example.com", Self: "east", Members: []mesh.Member{reachable("east"), m}}}
		}
		l.lead(append(localService(false, 1), fromWest(), mesh.SetDrained{Drained: true})...)
		l.send(with(mesh.Member{Name: "west", Namespaces: west.Namespaces}))
		l.expectEndpoints("east 10.0.1.1:8080 true")
		l.send(with(west))
		l.expectEndpoints("east 10.0.1.1:8080 false", "west 10.0.0.9:20000 true")
	})
}

var (
	httpPorts = []mesh.Port{{Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}
	edgeProxy = mesh.ProxyID{Kind: mesh.Edge, Namespace: mesh.SystemNamespace, Instance: "edge"}
	sidecar   = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "client"}
)

// anyExporters draws two to four exporters in addition to east. It returns their members by their condition.
func anyExporters(t *rapid.T) (world.Folded, map[string][]mesh.Member) {
	trust := &mesh.Trust{Federation: "mesh.example.com", Self: "east", AnchorPEM: []byte("anchor"), Members: []mesh.Member{reachable("east")}}
	trust.Members[0].Region = "eu"
	name := mesh.ObjectName{Kind: "DestinationRule", Namespace: web.Namespace, Name: "boundary"}
	policy := &rule.Policy{Origin: rule.Origin{Object: name}, Host: web.LocalHost()}
	policy.Boundary = &mesh.Boundary{By: "the test", Regions: []string{"eu", "us"}}
	labels, by := map[string]string{"app": "web"}, map[string][]mesh.Member{}
	updates := []mesh.Update{
		export, mesh.SetTrust{Trust: trust}, mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Policy: policy}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "web"}, Value: &mesh.Service{
			Name: web, Ports: httpPorts, Selector: labels, Traits: &mesh.Traits{Ports: declared},
		}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Namespace", Namespace: "shop", Name: "shop"}, Value: &mesh.Namespace{Global: true}},
		mesh.SetEdgePorts{Ports: map[mesh.ServiceName]mesh.EdgePorts{web: {80: 20000}}},
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{web.ClusterSetHost(): netip.MustParseAddr("240.240.0.1")}},
	}
	for i, w := range []*mesh.Workload{
		{Name: edgeProxy.Workload(), Edge: true}, {Name: sidecar.Workload()}, {Name: mesh.WorkloadName(web), Labels: labels},
	} {
		w.Address, w.Ready, w.ServiceAccount = netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), true, w.Name.Name
		updates = append(updates, mesh.SetWorkload{Workload: w})
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	conditions := []string{"healthy", "denies", "outside", "no gateway", "other port", "port down", "unready", "lost", "drained"}
	for _, cluster := range []mesh.ClusterName{"a", "b", "c", "d"}[:rapid.IntRange(2, 4).Draw(t, "others")] {
		m, condition := reachable(cluster), rapid.SampledFrom(conditions).Draw(t, "condition")
		m.Region = rapid.SampledFrom([]string{"eu", "us"}).Draw(t, "region")
		e := &mesh.ExportedService{Name: web, Ports: httpPorts, Slots: []mesh.Slot{{Healthy: 1, Total: 1}}, Clients: mesh.AllClients}
		e.Identities = []string{"shop/web"}
		switch condition {
		case "denies":
			e.Admission = (&admission.Summary{Guards: []admission.Guard{{Allow: "shop/nobody"}}}).Public("other")
		case "outside":
			m.Region = "ap"
		case "no gateway":
			m.Gateways = nil
		case "other port":
			e.Ports = []mesh.Port{{Name: "other", Number: 81, Protocol: mesh.TCP}}
			e.Slots[0].Healthy = 0 // or the preview would name it for that port
		case "port down":
			e.Slots[0].Down = []uint32{80}
		case "unready":
			e.Slots[0].Healthy = 0
		}
		trust.Members, by[condition] = append(trust.Members, m), append(by[condition], m)
		updates = append(updates, mesh.SetRemote{Cluster: cluster, Catalogue: &mesh.Catalogue{
			Cluster: cluster, StandIns: true, Lost: condition == "lost", Drained: condition == "drained",
			Services: map[mesh.ServiceName]*mesh.ExportedService{web: e},
		}})
	}
	return world.Folded{}.Apply(updates...), by
}

func firstPriority(t *rapid.T, plan build.Plan, id mesh.ProxyID) (clusters []string) {
	config, _ := plan.For(id, build.Own{})
	r, _ := config.Get(xds.EndpointType, translate.ClusterName(80, "", web.ClusterSetHost()))
	assignment := &endpointv3.ClusterLoadAssignment{}
	if err := r.Body.UnmarshalTo(assignment); err != nil {
		t.Fatalf("%s has no endpoints: %v", id, err)
	}
	for _, group := range assignment.Endpoints {
		if group.Priority == 0 {
			clusters = append(clusters, group.Locality.SubZone)
		}
	}
	return clusters
}

// afterDrain returns where east's clients must go, and the preview's reason if they stay.
func afterDrain(by map[string][]mesh.Member) (to []string, stays string) {
	for _, region := range []string{"eu", "us"} {
		for _, m := range by["healthy"] {
			if m.Region == region {
				to = append(to, string(m.Name))
			}
		}
		if to != nil {
			return to, ""
		}
	}
	switch to = []string{"east"}; {
	case by["denies"] != nil:
		return to, "denied"
	case by["outside"] != nil:
		return to, "boundary"
	}
	return to, "no-other-exporter"
}

// retriesDenials matches a route whose retries can go to another cluster.
var retriesDenials = regexp.MustCompile(`"name":\s*"x-isthmus-denied"`)

func TestAllReadersAgreeOnExporters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state, by := anyExporters(t)
		want, stays := afterDrain(by)
		before, s := build.From(state.Snapshot(), translate.Options{}), state.Apply(mesh.SetDrained{Drained: true}).Snapshot()
		plan := before.Step(s)
		got := map[string][]string{"a sidecar": firstPriority(t, plan, sidecar), "a client without a sidecar": {"east"}, "explain": nil}
		if len(drainedPorts(s, s.Imports.At(web), s.Imports.At(web).Exporter("east"))) > 0 {
			got["a client without a sidecar"] = firstPriority(t, plan, edgeProxy)
		}
		call := explain.Call{From: "client.shop", Host: string(web.ClusterSetHost()), Port: 80}
		answer, err := explain.Explain(explain.Mesh{Snapshot: s, Plan: plan}, call)
		if err != nil {
			t.Fatal(err)
		}
		for _, share := range answer.Shares {
			if share.Predicted > 0 {
				got["explain"] = append(got["explain"], string(share.Cluster))
			}
		}
		previewer := clusterdrain.Previewer{Folded: func() world.Folded { return state }, Plan: func() build.Plan { return before }}
		preview, err := previewer.For("east", mesh.ServiceName{})
		if err != nil || len(preview.Services) != 1 || preview.Services[0].Stays != stays {
			t.Fatalf("the preview is %v, %v; want the reason %q", preview, err, stays)
		}
		if stays == "" {
			got["the preview"] = preview.Services[0].To
		}
		for reader, clusters := range got {
			if !slices.Equal(slices.Sorted(slices.Values(clusters)), want) {
				t.Errorf("%s uses %v, want %v", reader, clusters, want)
			}
		}
		config, _ := before.For(sidecar, build.Own{})
		routes, _ := config.Get(xds.RouteType, translate.RouteName(web.ClusterSetHost(), 80))
		if leaves := retriesDenials.MatchString(protojson.Format(routes.Body)); leaves != (stays == "") {
			t.Errorf("retries go to another cluster: %t; a drain moves clients to %v", leaves, want)
		}
	})
}
