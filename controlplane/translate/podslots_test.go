package translate_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// endpointsOf returns the endpoints that a proxy gets, by Envoy cluster.
func endpointsOf(s *scene, proxy mesh.ProxyID) map[string][]*endpointv3.LbEndpoint {
	out := map[string][]*endpointv3.LbEndpoint{}
	for _, r := range ResourcesOf(s, proxy, testOptions)[xds.EndpointType] {
		for _, group := range r.Message.(*endpointv3.ClusterLoadAssignment).Endpoints {
			out[r.Name] = append(out[r.Name], group.LbEndpoints...)
		}
	}
	return out
}

func TestHashKeyReachesOnePodOfSharedSlots(t *testing.T) {
	for _, pods := range []int{allocate.SlotLimit + 1, 200} {
		l := newLab(t)
		var addresses []string
		for i := range pods {
			addresses = append(addresses, podIP(10+i))
		}
		west, east := l.cluster("west", addresses...), l.cluster("east")
		west.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "west-7"}].Ready = false
		instances := slices.DeleteFunc(slices.Collect(maps.Values(west.Workloads)), func(w *mesh.Workload) bool { return w.Labels == nil })
		west.Slots[reviews] = allocate.Slots(nil, instances, nil, 0)
		east.Remote["west"] = exported(west)
		export := east.Remote["west"].Services[reviews]
		for i, s := range allocate.Live(west.Slots[reviews], instances, nil, west.Config.Services[reviews].Ports) {
			export.Slots[i] = s.Slot
		}
		for _, s := range []*scene{east, west} {
			s.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost(), reviews.ClusterSetHost()})
		}
		caller, cluster := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, retryCluster
		if got := len(endpointsOf(east, caller)[cluster]); got > allocate.SlotLimit {
			t.Errorf("%d pods: without hashing east has %d endpoints, want at most %d", pods, got, allocate.SlotLimit)
		}

		// The gateway must serve the pods although only the importer has a rule.
		gateway := endpointsOf(west, mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"})
		podsByKey := func(s *scene) map[string]string {
			s.Config.Rules = compiled(t, byUser)
			out := map[string]string{}
			for _, e := range endpointsOf(s, caller)[cluster] {
				key, reached := e.Metadata.FilterMetadata["envoy.lb"].Fields["hash_key"].GetStringValue(), []*endpointv3.LbEndpoint{e}
				if sni := e.GetEndpoint().Hostname; sni != "" {
					reached = gateway[sni]
				}
				for _, pod := range reached {
					out[key] += fmt.Sprint(pod.GetEndpoint().Address.GetSocketAddress().Address, " ")
				}
			}
			return out
		}
		remote, local := podsByKey(east), podsByKey(west)
		if diff := cmp.Diff(local, remote); diff != "" || len(local) != pods-1 {
			t.Errorf("%d pods, one unready: west has %d hash keys; their pods differ (-west +east):\n%s", pods, len(local), diff)
		}
	}
}
