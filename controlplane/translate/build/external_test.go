package build

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/hostload"
)

var shopSidecar = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}

func TestExternalServicesAreKnownBeforeTheirFirstUse(t *testing.T) {
	for _, name := range []mesh.ServiceName{{Namespace: "default", Name: "kubernetes"}, {Namespace: "bank", Name: "database"}} {
		service := &mesh.Service{
			Name: name, Address: netip.MustParseAddr("10.96.0.1"), Listed: true,
			Ports: []mesh.Port{{Name: "https", Number: 443, TargetPort: 6443, Protocol: mesh.TCP}},
		}
		endpoint := mesh.Listed{Address: netip.MustParseAddr("192.0.2.1"), Ready: true, Ports: map[string]uint32{"https": 6443}}
		state := world.Folded{}.Apply(base()...).Apply(
			mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: name.Namespace, Name: name.Name}, Value: service},
			mesh.SetEndpoints{Service: name, Endpoints: []mesh.Listed{endpoint}})
		got, _ := From(state.Snapshot(), options).Select(shopSidecar, demandOf(), NewSelection(feature.Reserve))
		if _, ok := got.Get(xds.ListenerType, "10.96.0.1_443"); !ok {
			t.Errorf("%s has no listener", name)
		}
		state = state.Apply(stored(t, "MeshSettings", "isthmus-system/default", 1, "{defaultServiceExportTo: [.]}"))
		got, _ = From(state.Snapshot(), options).Select(shopSidecar, demandOf(), Selection{})
		if answer := answerOf(t, got, "10.96.0.1"); answer.Host != "" {
			t.Errorf("%s is hidden, but the agent gets %v", name, answer)
		}
	}
}

func TestAgentLearnsShortNamesAndReservedAddresses(t *testing.T) {
	const host, vip = "web.shop.svc.cluster.local", "240.255.200.1"
	state, demand := world.Folded{}.Apply(base()...), demandOf(hostload.ShortNamesKey)
	plan := From(state.Snapshot(), options)
	got, had := plan.Select(shopSidecar, demand, Selection{})
	excluded := func() bool {
		return hostload.ShortNames(answerOf(t, got, hostload.ShortNamesKey).ShortNames).Excludes(host)
	}
	if !excluded() {
		t.Error("web.shop counts as a Service before one exists")
	}
	state = state.Apply(stored(t, "Service", "shop/web", 1, "{selector: {app: web}, ports: [{port: 80}]}"),
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{host: netip.MustParseAddr(vip)}})
	got, _ = plan.Step(state.Snapshot()).Select(shopSidecar, demand, had)
	if excluded() {
		t.Error("the agent may resolve the Service web.shop as a public name")
	}
	if reserved := answerOf(t, got, xds.OnDemandIndex).Index.Reserved; !slices.Equal(reserved, []string{vip}) {
		t.Errorf("the reserved addresses are %v, want %s", reserved, vip)
	}
}

const partner, partnerListener = "partner.example", "240.240.9.9_80"

func partnerEntry(t *testing.T, fields string) []mesh.Update {
	const spec = "{hosts: [" + partner + "], resolution: DNS, ports: [{name: http, number: 80, protocol: HTTP}], %s}"
	return []mesh.Update{
		stored(t, "ServiceEntry", "shop/partner", 1, fmt.Sprintf(spec, fields)),
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{partner: netip.MustParseAddr("240.240.9.9")}},
	}
}

func TestServiceEntryLoadsOnDemandOnlyWithAReserve(t *testing.T) {
	for _, c := range []struct {
		why      string
		features feature.Set
		fields   string
		keys     []string
		services int
		want     bool
	}{
		{why: "unused", features: feature.Reserve},
		{why: "used by name", features: feature.Reserve, keys: []string{partner}, want: true},
		{why: "used by address", features: feature.Reserve, keys: []string{"240.240.9.9"}, want: true},
		{why: "it lists an address", features: feature.Reserve, fields: "addresses: [192.0.2.7]", want: true},
		{why: "the agent keeps no reserve", want: true},
		{why: "the cluster grows too large for a reserve", features: feature.Reserve, services: hostload.MaxReserveHosts, want: true},
	} {
		t.Run(c.why, func(t *testing.T) {
			state, demand := world.Folded{}.Apply(base()...).Apply(partnerEntry(t, c.fields)...), demandOf(c.keys...)
			plan := New(options).WithAllHosts(false).Step(state.Snapshot())
			_, had := plan.Select(shopSidecar, demand, NewSelection(c.features))
			got, _ := plan.Step(state.Apply(emptyServices(c.services)...).Snapshot()).Select(shopSidecar, demand, had)
			if _, has := got.Get(xds.ListenerType, partnerListener); has != c.want {
				t.Errorf("the sidecar has the listener: %t, want %t", has, c.want)
			}
			if _, has := got.Get(xds.NameTableType, partner); !has {
				t.Error("the sidecar lacks the name")
			}
		})
	}
}

// hugeNeighbours returns Services whose routes make the partner's shard too large, and the host of one.
func hugeNeighbours(t *testing.T) (updates []mesh.Update, host mesh.Host) {
	for i := 0; len(updates) < 6; i++ {
		name := fmt.Sprint("s", i)
		if host = mesh.Host(name + ".shop.svc.cluster.local"); shardOf(host) != shardOf(partner) {
			continue
		}
		var routes []string
		for j := range 100 {
			noise := make([]byte, 1000) // does not compress
			_, _ = rand.NewChaCha8([32]byte{byte(i), byte(j)}).Read(noise)
			routes = append(routes, fmt.Sprintf("{match: [{uri: {exact: /%x}}], route: [{destination: {host: %s}}]}", noise, name))
		}
		service := reservedService(t, name, "x")
		service.Value.(*mesh.Service).Address = netip.AddrFrom4([4]byte{10, 96, 1, byte(i)})
		spec := "{hosts: [" + name + "], http: [" + strings.Join(routes, ",") + "]}"
		updates = append(updates, service, stored(t, "VirtualService", "shop/"+name, 1, spec))
	}
	return updates, host
}

func TestServiceEntryReachesReserveAtOnce(t *testing.T) {
	huge, neighbour := hugeNeighbours(t)
	for why, others := range map[string][]mesh.Update{"alone": nil, "in a shard that is too large": huge} {
		r := newReserving(append(shopBase(t), others...)...)
		r.after(0, partnerEntry(t, "")...)
		if len(r.held) == 0 {
			t.Fatal("no sidecar has a reserve")
		}
		for id, held := range r.held {
			if reservedContent(t, held, partner)[xds.ListenerType+" "+partnerListener] == "" {
				t.Errorf("%s: the reserve of %s lacks the entry", why, id)
			}
			if len(reservedContent(t, held, neighbour)) > 0 {
				t.Errorf("%s: the reserve of %s has the huge Service", why, id)
			}
		}
	}
}

func TestForKeysTranslatesOnlyTheRequestedEntries(t *testing.T) {
	state := world.Folded{}.Apply(base()...).Apply(partnerEntry(t, "")...)
	plan := New(options).WithAllHosts(false).Step(state.Snapshot())
	for key, want := range map[string]bool{partner: true, "240.240.9.9": true, "other.example": false} {
		if _, has := plan.ForKeys(shopSidecar, key).Get(xds.ListenerType, partnerListener); has != want {
			t.Errorf("for %s, the entry's listener exists: %t, want %t", key, has, want)
		}
	}
}
