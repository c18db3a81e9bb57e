package build

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
)

// anyIngress is something that an ingress gateway has to do with: itself, its servers, their certificates, rules behind them.
func anyIngress(t *rapid.T, service mesh.ServiceName) mesh.Update {
	gateway := func(label string) mesh.ObjectName {
		return mesh.ObjectName{Kind: config.KindGateway, Namespace: "shop", Name: rapid.SampledFrom([]string{"g1", "g2"}).Draw(t, label)}
	}
	host := rapid.SampledFrom([]mesh.Host{"a.example.com", "b.example.com", "*.example.com", "*"})
	switch rapid.IntRange(0, 8).Draw(t, "of ingress") {
	case 8:
		idle := rapid.SampledFrom([]string{"1s", "600s"}).Draw(t, "idle timeout")
		return decodedUpdate(t, "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, "+
			"spec: {defaultConfig: {connectionSettings: {httpStreamIdleTimeout: "+idle+"}}}}")
	case 7:
		return decodedUpdate(t, fmt.Sprintf("{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: selects, namespace: %s}, "+
			"spec: {host: %s, workloadSelector: {matchLabels: {istio: %s}}, subsets: [{name: v}], trafficPolicy: {loadBalancer: {simple: RANDOM}}}}",
			rapid.SampledFrom(mesh.NamespacesOf(mesh.SystemNamespace)).Draw(t, "rule in"), service.LocalHost(), rapid.SampledFrom([]string{"x", "z"}).Draw(t, "selected")))
	case 6: // workloads call it
		name := mesh.ServiceName{Namespace: rapid.SampledFrom([]string{mesh.SystemNamespace, mesh.IstioNamespace}).Draw(t, "called in"), Name: "egress"}
		object := mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}
		if rapid.Bool().Draw(t, "delete its service") {
			return mesh.SetObject{Name: object}
		}
		port := rapid.SampledFrom([]uint32{80, 443}).Draw(t, "called at")
		return mesh.SetObject{Name: object, Value: &mesh.Service{Name: name, Selector: map[string]string{"istio": "x"}, Ports: []mesh.Port{{Number: port, TargetPort: port, Protocol: mesh.HTTP}},
			UDP: rapid.SampledFrom([][]mesh.Port{nil, {{Number: 443, TargetPort: 443}}, {{Number: 8443, TargetPort: 443}}}).Draw(t, "HTTP/3")}}
	case 0:
		return mesh.SetWorkload{Workload: ingressWorkload(rapid.SampledFrom([]string{"x", "y"}).Draw(t, "label"), rapid.SampledFrom([]string{"", "z1"}).Draw(t, "zone"))}
	case 1:
		name := mesh.CredentialName{Namespace: rapid.SampledFrom([]string{mesh.SystemNamespace, "shop"}).Draw(t, "secrets of"), Name: "c"}
		return rapid.SampledFrom([]mesh.Update{
			mesh.SetCredential{Name: name}, mesh.SetCredential{Name: name, Credential: &mesh.Credential{Name: name, Chain: []byte("1"), Hosts: []string{"*.example.com"}}},
			mesh.SetCredential{Name: name, Credential: &mesh.Credential{Name: name, Chain: []byte("2"), CA: []byte("ca")}},
		}).Draw(t, "credential")
	case 2, 3:
		name := gateway("gateway")
		if rapid.Bool().Draw(t, "delete gateway") {
			return mesh.SetObject{Name: name}
		}
		l := &rule.Listen{Origin: rule.Origin{Object: name}, Labels: rapid.SampledFrom([]map[string]string{nil, {"istio": "x"}}).Draw(t, "selector")}
		for i := range rapid.IntRange(1, 2).Draw(t, "servers") {
			s := rule.Server{
				Origin: rule.Origin{Object: name, Path: fmt.Sprint(i)}, Port: rapid.SampledFrom([]uint32{80, 443}).Draw(t, "port"),
				Hosts: []rule.Pattern{{Host: host.Draw(t, "served")}, {Namespace: "shop", Host: host.Draw(t, "served too")}}, Redirect: rapid.Bool().Draw(t, "redirect"),
			}
			if rapid.Bool().Draw(t, "tls") {
				s.TLS = &rule.Terminate{Credentials: []string{"c"}, Context: tlsOfTests, CA: rapid.SampledFrom([]string{"", "c"}).Draw(t, "ca")}
			} else if s.Passes = rapid.Bool().Draw(t, "passes"); !s.Passes {
				s.Mesh = rapid.Bool().Draw(t, "for the mesh")
			}
			s.Whole = s.Passes || rapid.Bool().Draw(t, "whole")
			l.Servers = append(l.Servers, s)
		}
		return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Listen: l}}
	}
	name := mesh.ObjectName{Kind: config.KindVirtualService, Namespace: service.Namespace, Name: rapid.SampledFrom([]string{"g1", "g2"}).Draw(t, "gated")}
	if rapid.Bool().Draw(t, "delete gated") {
		return mesh.SetObject{Name: name}
	}
	http := httpTo(rule.Target{Host: service.LocalHost(), Subset: rapid.SampledFrom([]string{"", "v"}).Draw(t, "subset")})
	http[0].Other = rule.Encode(rule.Action(time.Minute, nil))
	if rapid.Bool().Draw(t, "by one") {
		http[0].Matches[0].From = &rule.Source{Gateways: []mesh.ObjectName{gateway("by")}}
	}
	return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Gated: &rule.Gated{
		Traffic: rule.Traffic{Origin: rule.Origin{Object: name}, Hosts: []mesh.Host{host.Draw(t, "host")}, HTTP: http,
			TLS: []rule.TCP{{Names: []string{string(host.Draw(t, "server name"))}, Targets: http[0].Targets}}, TCP: []rule.TCP{{Targets: http[0].Targets}}},
		Gateways: []mesh.ObjectName{gateway("first"), gateway("second")},
	}}}
}

func decodedUpdate(t *rapid.T, document string) mesh.Update {
	objects, findings := config.Decode([]config.File{{Data: []byte("---\n" + document)}}, "")
	if len(objects) != 1 {
		t.Fatalf("%s: %v", document, findings)
	}
	return mesh.SetObject{Name: objects[0].ID(), Value: objects[0].Value}
}

func ingressWorkload(label, zone string) *mesh.Workload {
	return &mesh.Workload{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}, Ingress: true, Labels: map[string]string{"istio": label}, Zone: zone, Ready: true}
}

// TestIngressLaw is TestLaw where most of what changes is about the ingress gateway.
func TestIngressLaw(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := world.Folded{}.Apply(append(base(), manyHosts(2)...)...)
		plan, own, id := From(state.Snapshot(), options), Own{}, clients()[len(clients())-1]
		before, own := plan.For(id, own)
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			update := anyUpdate(t)
			if rapid.IntRange(0, 3).Draw(t, "other") > 0 {
				update = anyIngress(t, mesh.ServiceName{Namespace: "shop", Name: rapid.SampledFrom(serviceNames).Draw(t, "to")})
			}
			state = state.Apply(update)
			plan = plan.Step(state.Snapshot())
			var got xds.State
			got, own = plan.For(id, own)
			want, _ := From(state.Snapshot(), options).For(id, Own{})
			if diff := cmp.Diff(content(want), content(got)); diff != "" {
				t.Fatalf("after %T: -fresh +stepped:\n%s", update, diff)
			}
			differs(t, before, got)
			before = got
		}
	})
}

// TestIngressCost: of a thousand hosts behind a gateway a change of one touches one route configuration, and links one virtual
// host; endpoints touch no route; what no route leads to is not there.
func TestIngressCost(t *testing.T) {
	for _, n := range []int{10, 1000} {
		state, gateway := world.Folded{}.Apply(append(base(), manyHosts(n)...)...), mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}
		plan := From(state.Snapshot(), options)
		before, own := plan.For(gateway, Own{})
		if got := before.Len(xds.ClusterType); got != 4 { // the service, the other cluster's gateways, the mirror queue, nobody
			t.Errorf("%d clusters, want 4", got)
		}
		for _, change := range []struct {
			why    string
			update mesh.Update
			want   string
		}{
			{"a route", behind("h1.example.com", "r1", 7), "routes 1 clusters 0 endpoints 0 listeners 0"},
			{"a pod", mesh.SetHealth{Name: mesh.WorkloadName{Namespace: "shop", Name: "w1"}}, "routes 0 clusters 0 endpoints 1 listeners 0"},
			{"another service", mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "bank", Name: "z"}, Value: &mesh.Service{
				Name: mesh.ServiceName{Namespace: "bank", Name: "z"}, Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}}}}, "routes 0 clusters 0 endpoints 0 listeners 0"},
		} {
			state = state.Apply(change.update)
			plan = plan.Step(state.Snapshot())
			var after xds.State
			kept := own.ingress.sites
			after, own = plan.For(gateway, own)
			count := func(typeURL string) int {
				changed, removed := xds.Diff(before, after, typeURL)
				return len(changed) + len(removed)
			}
			got := fmt.Sprintf("routes %d clusters %d endpoints %d listeners %d", count(xds.RouteType), count(xds.ClusterType), count(xds.EndpointType), count(xds.ListenerType))
			if got != change.want {
				t.Errorf("%d hosts, %s: %s, want %s", n, change.why, got, change.want)
			}
			linked := 0
			for key, l := range own.ingress.sites {
				if kept[key] != l {
					linked++
				}
			}
			if linked > 1 {
				t.Errorf("%d hosts, %s: %d virtual hosts were linked again", n, change.why, linked)
			}
			before = after
		}
	}
}

// behind is a rule for one host behind the gateway object g.
func behind(host mesh.Host, name string, version int) mesh.SetObject {
	object := mesh.ObjectName{Kind: config.KindVirtualService, Namespace: "shop", Name: name}
	http := httpTo(rule.Target{Host: "a.shop.svc.cluster.local"})
	safe, other := resilience.Policies(nil)
	http[0].Name, http[0].Idempotent, http[0].Other = fmt.Sprint("r", version), rule.Encode(rule.Action(0, safe)), rule.Encode(rule.Action(0, other))
	return mesh.SetObject{Name: object, Value: &rule.Object{Name: object, Gated: &rule.Gated{
		Traffic:  rule.Traffic{Origin: rule.Origin{Object: object}, Hosts: []mesh.Host{host}, HTTP: http},
		Gateways: []mesh.ObjectName{{Kind: config.KindGateway, Namespace: "shop", Name: "g"}},
	}}}
}

// manyHosts are so many rules, each for a host of its own, behind one gateway.
func manyHosts(n int) []mesh.Update {
	gateway, service := mesh.ObjectName{Kind: config.KindGateway, Namespace: "shop", Name: "g"}, mesh.ServiceName{Namespace: "shop", Name: "a"}
	out := []mesh.Update{
		mesh.SetObject{Name: gateway, Value: &rule.Object{Name: gateway, Listen: &rule.Listen{Origin: rule.Origin{Object: gateway}, Servers: []rule.Server{
			{Origin: rule.Origin{Object: gateway}, Port: 80, Hosts: []rule.Pattern{{Host: "*"}}}}}}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "a"}, Value: &mesh.Service{
			Name: service, Selector: map[string]string{"app": "a"}, Ports: []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "w1"}, Labels: map[string]string{"app": "a"}, Ready: true, Address: netip.MustParseAddr("10.0.0.1")}},
		mesh.SetWorkload{Workload: ingressWorkload("x", "")},
	}
	for i := range n {
		out = append(out, behind(mesh.Host(fmt.Sprintf("h%d.example.com", i)), fmt.Sprintf("r%d", i), 1))
	}
	return out
}

// BenchmarkIngressChange changes one route of 1,000 behind a gateway.
func BenchmarkIngressChange(b *testing.B) {
	state, gateway := world.Folded{}.Apply(append(base(), manyHosts(1000)...)...), mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}
	plan := From(state.Snapshot(), options)
	_, own := plan.For(gateway, Own{})
	var next [2]Plan
	for i := range next {
		state = state.Apply(behind("h1.example.com", "r1", i+7))
		next[i] = plan.Step(state.Snapshot())
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		_, own = next[i%2].For(gateway, own)
	}
}

// BenchmarkIngressNew makes the listener and the routes of 1,000 hosts from nothing.
func BenchmarkIngressNew(b *testing.B) {
	state := world.Folded{}.Apply(append(base(), manyHosts(1000)...)...)
	plan, gateway := From(state.Snapshot(), options), mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}
	b.ReportAllocs()
	for b.Loop() {
		plan.For(gateway, Own{})
	}
}

var tlsOfTests = func() rule.Fragment {
	objects, _ := config.Decode([]config.File{{Data: []byte(`{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: g}, spec: {servers: [
		{port: {number: 443, name: https, protocol: HTTPS}, hosts: ["*"], tls: {mode: MUTUAL, credentialName: c}}]}}`)}}, "")
	return objects[0].Value.(*rule.Object).Listen.Servers[0].TLS.Context
}()
