package proxies

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
)

// maxTunnelReport has room for every member of a hub, in bytes.
const maxTunnelReport = 32 << 10

// setTunnels records what the gateway on a stream reports about its tunnels. nil removes that.
func (g *gateways) setTunnels(stream uint64, report *workloadpb.TunnelReport) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.tunnels[stream]
	if proto.Equal(before, report) {
		return
	}
	if g.tunnels == nil {
		g.tunnels = map[uint64]*workloadpb.TunnelReport{}
	}
	if g.tunnels[stream] = report; report == nil {
		delete(g.tunnels, stream)
	}
	if before != nil && report.GetReconnects() > before.GetReconnects() {
		g.state.Reconnects++
	}
	g.changed.Ring()
}

// replicas returns [Order.Replicas]. It omits the gateways that drain.
func (g *gateways) replicas() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []string
	for stream, report := range g.tunnels {
		if at, err := netip.ParseAddrPort(report.GetAddress()); err == nil && g.reports[stream].round == 0 {
			all = append(all, at.String())
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}

// Tunnels returns what the connected east-west gateways report about tunnels. The reports must not be changed.
func (t *Tracker) Tunnels() (all []*workloadpb.TunnelReport) {
	t.gateways.mu.Lock()
	defer t.gateways.mu.Unlock()
	for _, stream := range slices.Sorted(maps.Keys(t.gateways.tunnels)) {
		if t.gateways.reports[stream].round == 0 {
			all = append(all, t.gateways.tunnels[stream])
		}
	}
	return all
}
