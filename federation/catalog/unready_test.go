package catalog

import (
	"net/netip"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestPublishedUnreadyPodsStayUsableForEarlierImporters(t *testing.T) {
	s := shared("db", 1, 2)
	s.Traits, s.Slots[0].Unready = &mesh.Traits{Headless: true}, 1
	s.Pods = []mesh.PodRecord{{Hostname: "db-0", Address: netip.MustParseAddr("10.0.0.1"), Ports: []uint32{1}, Ready: true, Unready: true}}
	got, err := decode(entriesOf(t, s)[0].encoded)
	if err != nil || got.Slots[0].Healthy != 2 || got.Slots[0].Unready != 1 || !got.Pods[0].Ready || !got.Pods[0].Unready {
		t.Errorf("got %+v, %v; want %+v", got, err, s)
	}
	if s.Slots[0].Unready = 3; validate(s) == nil {
		t.Error("a slot with more unready than published pods is valid")
	}
}
