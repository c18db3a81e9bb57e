package build

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

// dualStackPlan has the pod shop/web behind a dual-stack Service at port 80, an IPv6 one at port 81, and a headless one.
func dualStackPlan() Plan {
	ip, labels := netip.MustParseAddr, map[string]string{"app": "web"}
	pod := &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Labels: labels, ServiceAccount: "web", Ready: true,
		Address: ip("10.0.0.1"), SecondAddress: ip("fd00::1"),
	}
	updates := append(base(), settings(&rule.Mesh{IPStack: ipstack.Dual, Open: true}), mesh.SetWorkload{Workload: pod})
	add := func(name string, port uint32, endpoint netip.Addr, s mesh.Service) {
		s.Name, s.Selector, s.Listed = mesh.ServiceName{Namespace: "shop", Name: name}, labels, true
		s.Ports = []mesh.Port{{Name: "tcp", Number: port, TargetPort: port, Protocol: mesh.TCP}}
		listed := mesh.Listed{Workload: pod.Name, Address: endpoint, Ready: true, Ports: map[string]uint32{"tcp": port}}
		updates = append(updates, mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: name}, Value: &s},
			mesh.SetEndpoints{Service: s.Name, Endpoints: []mesh.Listed{listed}})
	}
	add("both", 80, pod.Address, mesh.Service{Address: ip("10.96.0.7"), SecondAddress: ip("fd00:96::7")})
	add("six", 81, pod.SecondAddress, mesh.Service{Address: ip("fd00:96::8")})
	add("pods", 82, pod.Address, mesh.Service{Headless: true})
	return From(world.Folded{}.Apply(updates...).Snapshot(), options)
}

func TestEverySecondAddressGetsMTLS(t *testing.T) {
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}
	demand := demandOf(hostload.HeadlessKey, "fd00:96::7", "fd00:96::8")
	for features, endpoints := range map[feature.Set]string{0: "[10.0.0.1:82]", feature.IPv6: "[10.0.0.1:82 [fd00::1]:82]"} {
		state, _ := dualStackPlan().Select(id, demand, NewSelection(features))
		if got := answerOf(t, state, "fd00:96::7").Listeners; !slices.Equal(got, []string{"10.96.0.7_80", "fd00:96::7_80"}) {
			t.Errorf("the second cluster IP loads the listeners %v", got)
		}
		ranges := answerOf(t, state, xds.OnDemandIndex).GetIndex().GetRanges()
		if want := []string{"10.96.0.7/32", "fd00:96::/124", "240.240.0.0/12"}; !slices.Equal(ranges, want) {
			t.Errorf("the index has %v, want %v", ranges, want)
		}
		var table hostload.Headless
		if err := json.Unmarshal(answerOf(t, state, hostload.HeadlessKey).Headless, &table); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(slices.Collect(table.Endpoints("pods.shop.svc.cluster.local"))); got != endpoints {
			t.Errorf("with the features %v, the headless endpoints are %s, want %s", features.Names(), got, endpoints)
		}
		r, _ := state.Get(xds.EndpointType, translate.ClusterName(81, "", "six.shop.svc.cluster.local"))
		if !bytes.Contains(r.Body.GetValue(), []byte("fd00::1")) {
			t.Error("the IPv6 Service lacks its endpoint")
		}
	}
}

func TestOnlySidecarsThatAnnounceIPv6ListenOnIt(t *testing.T) {
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}
	for features, want := range map[feature.Set]string{0: "10.0.0.1 10.0.0.1", feature.IPv6: "10.0.0.1 fd00::1"} {
		state, _ := dualStackPlan().Select(id, demandOf(hostload.HeadlessKey), NewSelection(features))
		for name, address := range map[string]string{translate.OutboundListener: "::1\x18", mesh.InboundListener: "::\x18"} {
			r, _ := state.Get(xds.ListenerType, name) // 0x18 is the tag of the port
			if got := bytes.Contains(r.Body.GetValue(), []byte(address)); got != features.Has(feature.IPv6) {
				t.Errorf("with the features %v, %s listens on IPv6: %v", features.Names(), name, got)
			}
		}
		var got []any
		for _, name := range []string{"inbound|80|tcp|", "inbound|81|tcp|"} {
			r, _ := state.Get(xds.ClusterType, name)
			c := &clusterv3.Cluster{}
			if err := r.Body.UnmarshalTo(c); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			got = append(got, c.GetLoadAssignment().GetEndpoints()[0].GetLbEndpoints()[0].GetEndpoint().GetAddress().GetSocketAddress().GetAddress())
		}
		if text := fmt.Sprintf("%s %s", got...); text != want {
			t.Errorf("with the features %v, the application is called at %s, want %s", features.Names(), text, want)
		}
	}
}
