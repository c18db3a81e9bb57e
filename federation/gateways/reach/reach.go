// Package reach probes the east-west gateways of other members. It finds out whether a cluster whose control plane is
// unreachable still serves traffic (probe.go), and how far away each region is (band.go).
//
// A [Monitor] sits between the catalogue streams and the owner of the mesh state, and adds both results to each catalogue.
// Replicas therefore get them from the leader, like the rest of a catalogue.
package reach

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

const (
	tick = 500 * time.Millisecond
	// late is the silence of a stream after which its member is probed. With lateTimeout, the result is there when the
	// stream is given up, so a cluster that is gone is demoted no later than it would be without a probe.
	late, lateTimeout = streams.Heartbeat * 5 / 4, streams.Lost / 2
	// A silent member is probed every second, and every 5 s once it has been silent for longOutage.
	probeEvery, probeRarely, longOutage = time.Second, 5 * time.Second, time.Minute
	// sampleEvery is the time between two measurements of the round trip to a member.
	sampleEvery = 30 * time.Second
)

// Config configures a Monitor. All fields but Probe are required.
type Config struct {
	// Dir stores the latency bands, so that a restart or a new leader moves no traffic.
	Dir *store.Dir
	// Trust returns the members with their resolved gateway addresses, or nil.
	Trust func() *mesh.Trust
	// Contacts returns what has been heard from each member.
	Contacts func() []members.Contact
	// Send passes updates to the owner of the mesh state.
	Send func(context.Context, ...mesh.Update) error
	// Probe replaces the probe of a member's gateways in tests.
	Probe func(ctx context.Context, gateways []netip.AddrPort, timeout time.Duration) (roundTrip time.Duration, up bool)
	Log   *slog.Logger
}

// Monitor adds [mesh.Catalogue].GatewayUp and LatencyBand to catalogues. Use New.
type Monitor struct {
	config  Config
	changed bell.Bell // rung when a member may need a probe at once
	moved   bell.Bell // rung when a band changes

	mu      sync.Mutex // guards both maps and their values, and orders the calls of Config.Send
	members map[mesh.ClusterName]*member
	bands   map[string]band // by place
}

// member is another cluster whose catalogue is held.
type member struct {
	catalogue *mesh.Catalogue // as last sent
	probing   bool
	probed    time.Time // when the last probe started
	// silentSince is zero while the stream is healthy. The last probe since then has set either answered or down.
	silentSince    time.Time
	answered, down bool
	// place is the result of that function for placedBy.
	place    string
	placedBy *mesh.Trust
}

// New returns a Monitor with the stored bands.
func New(config Config) *Monitor {
	if config.Probe == nil {
		config.Probe = probe
	}
	m := &Monitor{config: config, members: map[mesh.ClusterName]*member{}}
	var err error
	if m.bands, err = loadBands(config.Dir); err != nil {
		config.Log.Warn("cannot read the stored latency bands, measuring them again", "err", err)
	}
	return m
}

// Send completes the catalogues among updates, and passes all of them on.
func (m *Monitor) Send(ctx context.Context, updates ...mesh.Update) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]mesh.Update, len(updates))
	for i, u := range updates {
		out[i] = u
		remote, ok := u.(mesh.SetRemote)
		switch {
		case !ok:
		case remote.Catalogue == nil:
			delete(m.members, remote.Cluster)
		default:
			p := m.members[remote.Cluster]
			if p == nil || remote.Catalogue.Lost {
				m.changed.Ring()
			}
			if p == nil {
				p = &member{}
				m.members[remote.Cluster] = p
			}
			p.catalogue = m.completed(remote.Catalogue, p, placeOf(m.config.Trust(), remote.Cluster))
			out[i] = mesh.SetRemote{Cluster: remote.Cluster, Catalogue: p.catalogue}
		}
	}
	return m.config.Send(ctx, out...)
}

// completed returns a copy of c with the results of the probes. A gateway counts as up until a probe fails.
func (m *Monitor) completed(c *mesh.Catalogue, p *member, place string) *mesh.Catalogue {
	next := *c
	next.GatewayUp, next.LatencyBand = c.Lost && !p.down, m.bands[place].number
	return &next
}

// Run probes until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { m.saveBands(ctx) })
	ticker, changed := time.NewTicker(tick), m.changed.Watch(ctx)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-changed:
		}
		if err := m.step(ctx, &work); err != nil && ctx.Err() == nil {
			return fmt.Errorf("update the state of other clusters' gateways: %w", err)
		}
	}
}

// step sends the catalogues whose results have changed, and starts the probes that are due.
func (m *Monitor) step(ctx context.Context, work *sync.WaitGroup) error {
	trust := m.config.Trust()
	if trust == nil {
		return nil
	}
	all := m.config.Contacts()
	status := make(map[mesh.ClusterName]*members.Contact, len(all))
	for i := range all {
		status[all[i].Cluster] = &all[i]
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	self, _ := trust.Member(trust.Self)
	var updates []mesh.Update
	var none members.Contact
	for i := range trust.Members {
		peer := &trust.Members[i]
		p := m.members[peer.Name]
		if p == nil {
			continue
		}
		if p.placedBy != trust {
			p.placedBy, p.place = trust, place(self, peer)
		}
		at := p.place
		contact := cmp.Or(status[peer.Name], &none)
		timeout, due := p.due(now, contact, at != "", m.bands[at].number != 0)
		if due && len(peer.Via) > 0 && p.silentSince.IsZero() {
			// A probe would measure only the way to the hub, and use up a parked connection.
			if p.probed = now; contact.RoundTrip > 0 {
				m.observe(peer.Name, at, contact.RoundTrip)
			}
		} else if due {
			p.probing, p.probed = true, now
			work.Go(func() { m.probe(ctx, p, peer, at, timeout) })
		}
		if c := p.catalogue; c.GatewayUp != (c.Lost && !p.down) || c.LatencyBand != m.bands[at].number {
			p.catalogue = m.completed(c, p, at)
			updates = append(updates, mesh.SetRemote{Cluster: peer.Name, Catalogue: p.catalogue})
		}
	}
	if len(updates) == 0 {
		return nil
	}
	return m.config.Send(ctx, updates...)
}

// due notes the state of the member's stream, and reports whether to probe now. remote is set for a member of another
// region, and measured once that has a band.
func (p *member) due(now time.Time, s *members.Contact, remote, measured bool) (timeout time.Duration, due bool) {
	if !s.Monitored() { // no request depends on it
		p.silentSince, p.answered, p.down = time.Time{}, false, p.catalogue.Lost
		return 0, false
	}
	recent, idle := now.Sub(s.LastSeen) < late+max(0, s.Period-streams.Heartbeat)*5/4, now.Sub(p.probed)
	if s.Responds() && recent && !s.Unreachable {
		p.silentSince, p.answered, p.down = time.Time{}, false, false
		return streams.Lost, !p.probing && remote && s.Via == "" && (idle >= sampleEvery || !measured && idle >= tick/2)
	}
	every := probeEvery
	if p.silentSince.IsZero() {
		p.silentSince, p.probed, idle = now, time.Time{}, every
	} else if now.Sub(p.silentSince) > longOutage {
		every = probeRarely
	}
	if timeout = lateTimeout; recent || p.answered {
		timeout = streams.Lost
	}
	return timeout, !p.probing && idle >= every
}

// probe probes one member and records the result.
func (m *Monitor) probe(ctx context.Context, p *member, peer *mesh.Member, place string, timeout time.Duration) {
	gateways := make([]netip.AddrPort, len(peer.Gateways))
	for i, g := range peer.Gateways {
		gateways[i] = g.Address
	}
	roundTrip, up := m.config.Probe(ctx, gateways, timeout)
	if ctx.Err() != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.catalogue.Lost && !up && !p.down {
		m.config.Log.Info("neither the control plane nor the gateway of a member responds", "peer", peer.Name)
	}
	if p.down == up {
		m.changed.Ring()
	}
	p.probing, p.answered, p.down = false, up, !up
	if up && place != "" && len(peer.Via) == 0 {
		m.observe(peer.Name, place, roundTrip)
	}
}

// observe adds a round trip to the band of a place. It needs mu.
func (m *Monitor) observe(peer mesh.ClusterName, place string, roundTrip time.Duration) {
	before := m.bands[place]
	m.bands[place] = before.observe(time.Now(), roundTrip)
	if m.bands[place].number != before.number {
		m.config.Log.Debug("latency band changed", "peer", peer, "band", m.bands[place].number, "roundTrip", roundTrip)
		m.moved.Ring()
		m.changed.Ring()
	}
}

// place names the clusters that share a band with peer: its region, or only itself if it has none. It is empty for this
// cluster's region, which needs no band.
func place(self, peer *mesh.Member) string {
	switch {
	case self == nil || peer == nil || peer.Region != "" && peer.Region == self.Region:
		return ""
	case peer.Region == "":
		return "cluster/" + string(peer.Name)
	}
	return "region/" + peer.Region
}

func placeOf(trust *mesh.Trust, name mesh.ClusterName) string {
	if trust == nil {
		return ""
	}
	self, _ := trust.Member(trust.Self)
	peer, _ := trust.Member(name)
	return place(self, peer)
}
