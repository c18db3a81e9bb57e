//go:build integration

package suspect

import (
	"net/netip"
	"testing"
	"time"

	"isthmus.dev/isthmus/xds"
)

// pooledDirectory stands in for the Envoy clusters that make a slot's connections HTTP/2.
type pooledDirectory struct{ *directory }

func (d pooledDirectory) stranded(at ends) (target, bool) {
	t, ok := d.directory.stranded(at)
	t.pooled = true
	return t, ok
}

func TestSlotReconnectsOnceWhenItsGatewayAddressIsGone(t *testing.T) {
	connection := socket{ends: ends{netip.MustParseAddrPort("10.0.0.9:4000"), gatewayAddress}, received: 1000}
	d := &directory{slots: &slotTable{open: map[ends]endpoint{connection.ends: {peer: slot.peer}}}}
	m, state := newMachine(pooledDirectory{d}), assign(t, xds.State{}, "reviews", "west/s0")
	for _, step := range []struct {
		why        string
		gateways   []string
		reconnects int
	}{
		{"its address is listed", []string{gatewayAddress.String()}, 0},
		{"one more address", []string{gatewayAddress.String(), "192.0.2.2:15443"}, 0},
		{"no address to go to", nil, 0},
		{"its address is gone", []string{"192.0.2.2:15443"}, 1},
		{"the old connection is still draining", []string{"192.0.2.3:15443"}, 1},
	} {
		d.use(assign(t, state, "gateway|west", step.gateways...))
		m.scan(time.Unix(1e9, 0), []socket{connection})
		if got := m.moves[slot.peer].count; got != step.reconnects {
			t.Errorf("%s: %d reconnects, want %d", step.why, got, step.reconnects)
		}
	}
}
