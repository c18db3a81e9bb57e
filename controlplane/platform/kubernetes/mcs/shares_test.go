package mcs

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/watch"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/mesh/quota"
)

// exporting returns a catalogue with the services CLUSTER-first to CLUSTER-last.
func exporting(cluster mesh.ClusterName, first, last int) mesh.Update {
	catalogue := &mesh.Catalogue{Cluster: cluster, Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	for i := first; i <= last; i++ {
		service := *fromWest().(mesh.SetRemote).Catalogue.Services[web]
		service.Name.Name = fmt.Sprint(cluster, "-", i)
		catalogue.Services[service.Name] = &service
	}
	return mesh.SetRemote{Cluster: cluster, Catalogue: catalogue}
}

func serviceCIDR(cidrs ...any) unstructured.Unstructured {
	return unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR",
		"metadata": map[string]any{"name": "kubernetes"}, "spec": map[string]any{"cidrs": cidrs},
	}}
}

func TestMemberKeepsToItsShareOfClusterIPs(t *testing.T) {
	defer func(size int32) { watch.DefaultChanSize = size }(watch.DefaultChanSize)
	watch.DefaultChanSize = 1000 // the fake client panics when a watcher falls behind
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLab(t)
		expect := func(why string, want int) {
			t.Helper()
			held := func(name mesh.ServiceName) bool { return !heldAt(l.services.get(name)).IsZero() }
			if got := len(slices.DeleteFunc(l.services.names(), held)); got != want {
				t.Fatalf("%s: got %d derived Services, want %d", why, got, want)
			}
		}
		cidrs := l.api.Resource(serviceCIDRs)
		_, err := cidrs.Create(t.Context(), new(serviceCIDR("10.96.0.0/24")), metav1.CreateOptions{})
		l.must(err)
		l.lead(exporting("west", 1, 100))
		expect("a share of 256 addresses", 96)
		if got := fmt.Sprint(l.Checks()); !strings.Contains(got, "cluster west holds 96") || !strings.Contains(got, errNoClusterIP.Error()) {
			t.Errorf("the checks are %s", got)
		}
		trust := *l.state.Snapshot().Trust
		trust.Members = append(trust.Members, reachable("north"))
		l.send(mesh.SetTrust{Trust: &trust}, exporting("north", 1, 1))
		expect("another member", 97)
		l.lead()
		l.send(exporting("west", 1, 100))
		expect("a new leader that gets the catalogue late", 96)

		_, err = cidrs.Update(t.Context(), new(serviceCIDR("10.96.0.0/25")), metav1.UpdateOptions{})
		l.must(err)
		l.lead(exporting("west", 1, 100))
		expect("existing imports beyond the share", 96)
		l.send(localService(false, 1)...)
		expect("this cluster's export uses the reserve", 97)
		l.send(exporting("west", 200, 209))
		expect("withdrawn exports free the share", 11)
	})
}

func TestServiceRangeSize(t *testing.T) {
	overlapping := []unstructured.Unstructured{
		serviceCIDR("10.96.1.0/24"), serviceCIDR("10.96.0.0/20", "fd00::/108"), serviceCIDR("10.200.0.0/24"),
	}
	if got := declaredSize(overlapping, ipstack.IPv4); got != 4096+256 {
		t.Errorf("the ServiceCIDRs have %d addresses, want 4352", got)
	}
	if got := declaredSize(append(overlapping, serviceCIDR("fd00:1::/64")), ipstack.IPv6); got != 1<<20+1<<24 {
		t.Errorf("the ServiceCIDRs count as %d IPv6 addresses, want a /108 and the largest range", got)
	}
	if got := estimatedSize([]netip.Addr{netip.MustParseAddr("fd00::907"), netip.MustParseAddr("fd00::1")}); got != 4096 {
		t.Errorf("the estimate for IPv6 is %d, want 4096", got)
	}
	if got := estimatedSize([]netip.Addr{netip.MustParseAddr("10.96.9.7"), netip.MustParseAddr("10.96.0.1")}); got != 4096 {
		t.Errorf("the estimate is %d, want 4096", got)
	}
}

func TestMemberKeepsToItsShareOfEdgePorts(t *testing.T) {
	files, now := &memoryFiles{}, time.Unix(0, 0)
	ports, err := Load(files, "20000-20399")
	if err != nil {
		t.Fatal(err)
	}
	export := func(why string, party quota.Party, first uint32, want int) {
		t.Helper()
		name := mesh.ServiceName{Namespace: "shop", Name: string(party)}
		var needs []need
		for number := range uint32(200) {
			needs = append(needs, need{number: first + number, parties: []quota.Party{party}})
		}
		_, err := ports.assign(nameSet{name: true}, func(mesh.ServiceName) ([]need, bool) { return needs, true }, now)
		got := 0
		for _, at := range ports.byImport[name] {
			if at != 0 {
				got++
			}
		}
		if got != want || err != nil {
			t.Fatalf("%s: got %d ports, %v; want %d", why, got, err, want)
		}
	}
	export("a share", "west", 1, 150)
	if ports, err = Load(files, "20000-20399"); err != nil {
		t.Fatal(err)
	}
	export("a new leader", "west", 1, 150)
	export("released ports still count", "west", 1000, 0)
	now = now.Add(quarantine)
	export("after their quarantine", "west", 1000, 150)
	export("another member", "north", 1, 150)
	export("only the reserve is left", "south", 1, 0)
	export("this cluster exports it too", quota.Administrator, 1, 100)
}
