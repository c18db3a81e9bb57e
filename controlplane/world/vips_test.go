package world_test

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// TestClusterIPTakesPrecedenceOverAllocation: the registry and the allocator are not ordered, least of all on a follower.
func TestClusterIPTakesPrecedenceOverAllocation(t *testing.T) {
	name := mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	object := mesh.ObjectName{Kind: config.KindService, Namespace: name.Namespace, Name: name.Name}
	addresses := func(texts ...string) *rapid.Generator[netip.Addr] {
		return rapid.SampledFrom([]netip.Addr{{}, netip.MustParseAddr(texts[0]), netip.MustParseAddr(texts[1])})
	}
	rapid.Check(t, func(t *rapid.T) {
		var state world.Folded
		var clusterIP, allocated netip.Addr
		for range 6 {
			var batch []mesh.Update
			for _, change := range rapid.SliceOfN(rapid.IntRange(0, 2), 1, 3).Draw(t, "changes") {
				switch change {
				case 0:
					allocated = addresses("240.240.0.1", "240.240.0.2").Draw(t, "allocated")
					batch = append(batch, mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{name.LocalHost(): allocated}})
				case 1:
					clusterIP = addresses("10.96.0.1", "10.96.0.2").Draw(t, "cluster IP")
					batch = append(batch, mesh.SetObject{Name: object, Value: &mesh.Service{Name: name, Address: clusterIP}})
				default:
					clusterIP, batch = netip.Addr{}, append(batch, mesh.SetObject{Name: object})
				}
			}
			state = state.Apply(batch...)
			want := allocated
			if clusterIP.IsValid() {
				want = clusterIP
			}
			if got := state.Snapshot().VIP(name.LocalHost()); got != want {
				t.Fatalf("the address is %v, want %v", got, want)
			}
		}
	})
}
