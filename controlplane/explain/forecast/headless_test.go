package forecast_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/mesh"
)

func TestHeadlessImportDoesNotFailOver(t *testing.T) {
	state := east(t)
	for i, cluster := range []mesh.ClusterName{"west", "north"} {
		update := offers(cluster, "reviews").(mesh.SetRemote)
		s := update.Catalogue.Services[name("reviews")]
		s.Traits = &mesh.Traits{Headless: true, Ports: []mesh.DeclaredPort{{Name: "http", Number: 8080, Transport: mesh.TransportTCP}}}
		s.Pods = []mesh.PodRecord{{Hostname: "a", Address: netip.MustParseAddr("10.0.0.9"), Ports: []uint32{8080}, Ready: true}}
		vip := netip.AddrFrom4([4]byte{240, 240, 9, byte(i + 1)})
		state = state.Apply(update, mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{s.Name.PodHost(cluster, "a"): vip}})
	}
	window := counted(called("reviews", "west", 540), called("reviews", "north", 60))
	for texts, want := range map[string]string{
		"cluster:west=gone":                    "map[:9 north:1 west:0] []",
		"link:east-west=cut":                   "map[:9 north:1 west:0] []",
		"zone:north/north-a=gone":              "map[:1 north:0 west:9] []",
		"cluster:west=drained":                 "map[north:1 west:9] []",
		"cluster:west=gone gateway:north=gone": "map[:10 north:0 west:0] [reviews.shop.svc.clusterset.local]",
	} {
		next := state
		for text := range strings.FieldsSeq(texts) {
			change, err := explain.ParseChange(text)
			if err == nil {
				next, err = explain.Apply(next, []explain.Change{change}, nil, "shop")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		f, after := forecast.Of(meshOf(state), meshOf(next), window), map[mesh.ClusterName]string{}
		for _, e := range f.Edges {
			after[e.Cluster] = fmt.Sprintf("%.0f", e.After)
		}
		if got := fmt.Sprint(after, f.Unserved); got != want {
			t.Errorf("%s: got %s, want %s", texts, got, want)
		}
	}
}
