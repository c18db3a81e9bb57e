package reach

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// lab is the federation around a Monitor in cluster east. A member's index is its gateway's port.
type lab struct {
	*Monitor
	t    *testing.T
	stop func()

	mu         sync.Mutex
	roundTrips map[mesh.ClusterName]time.Duration // absent: the gateway is silent
	lastSeen   map[mesh.ClusterName]time.Time     // absent: the stream is healthy
	sent       map[mesh.ClusterName][]mesh.Catalogue
}

var labMembers = []mesh.Member{
	{Name: "east", Region: "eu"}, {Name: "north", Region: "eu"}, {Name: "west", Region: "us"}, {Name: "texas", Region: "us"},
	{Name: "tokyo", Region: "ap"},
}

func newLab(t *testing.T, path string, roundTrips map[mesh.ClusterName]time.Duration) *lab {
	dir, err := store.Open(filepath.Join(path, "latency"))
	if err != nil {
		t.Fatal(err)
	}
	trust := &mesh.Trust{Self: "east", Members: slices.Clone(labMembers)}
	for i := range trust.Members {
		trust.Members[i].Gateways = []mesh.Gateway{{Address: netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(i))}}
	}
	l := &lab{t: t, roundTrips: roundTrips, lastSeen: map[mesh.ClusterName]time.Time{}, sent: map[mesh.ClusterName][]mesh.Catalogue{}}
	l.Monitor = New(Config{
		Dir: dir, Trust: func() *mesh.Trust { return trust }, Send: l.receive, Probe: l.answer,
		Contacts: members.New(members.Config{Streams: l.streams}).Contacts, Log: slog.New(slog.DiscardHandler),
	})
	for _, m := range labMembers[1:] {
		l.publish(m.Name, false)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- l.Run(ctx) }()
	l.stop = func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	return l
}

func (l *lab) streams() (out []streams.PeerStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range labMembers[1:] {
		seen, silent := l.lastSeen[m.Name]
		if !silent {
			seen = time.Now()
		}
		out = append(out, streams.PeerStatus{Cluster: m.Name, LastSeen: seen, Connected: l.sent[m.Name][len(l.sent[m.Name])-1].Reachable})
	}
	return out
}

func (l *lab) receive(_ context.Context, updates ...mesh.Update) error {
	l.change(func() {
		for _, u := range updates {
			c := u.(mesh.SetRemote).Catalogue
			l.sent[c.Cluster] = append(l.sent[c.Cluster], *c)
		}
	})
	return nil
}

func (l *lab) answer(ctx context.Context, gateways []netip.AddrPort, timeout time.Duration) (roundTrip time.Duration, up bool) {
	l.change(func() { roundTrip, up = l.roundTrips[labMembers[gateways[0].Port()].Name] })
	if up {
		timeout = roundTrip
	}
	select {
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return roundTrip, up
}

func (l *lab) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *lab) publish(name mesh.ClusterName, lost bool) {
	c := &mesh.Catalogue{Cluster: name, Lost: lost, Reachable: !lost}
	if err := l.Send(l.t.Context(), mesh.SetRemote{Cluster: name, Catalogue: c}); err != nil {
		l.t.Fatal(err)
	}
}

// after waits, and returns the catalogues of a member that were sent so far.
func (l *lab) after(d time.Duration, name mesh.ClusterName) (sent []mesh.Catalogue) {
	time.Sleep(d)
	synctest.Wait()
	l.change(func() { sent = slices.Clone(l.sent[name]) })
	return sent
}

func demoted(c mesh.Catalogue) bool { return c.Lost && !c.GatewayUp }

func last(all []mesh.Catalogue) mesh.Catalogue { return all[len(all)-1] }

func TestLostControlPlaneDemotesOnlyWithItsGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, t.TempDir(), map[mesh.ClusterName]time.Duration{"north": ms})
		defer l.stop()
		l.change(func() { l.lastSeen["north"] = time.Now() })
		l.publish("north", true)
		if sent := l.after(time.Hour, "north"); slices.ContainsFunc(sent, demoted) || len(sent) != 2 {
			t.Errorf("while the gateway responds, got %+v", sent)
		}
		l.change(func() { delete(l.roundTrips, "north") })
		if !demoted(last(l.after(probeRarely+streams.Lost+tick, "north"))) {
			t.Error("the cluster keeps its rank after its gateway fell silent")
		}
		l.change(func() { l.roundTrips["north"] = ms })
		if demoted(last(l.after(probeRarely+streams.Lost+tick, "north"))) {
			t.Error("the cluster stays demoted after its gateway returned")
		}
	})
}

func TestSilentClusterIsDemotedWhenItsStreamIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, t.TempDir(), map[mesh.ClusterName]time.Duration{})
		defer l.stop()
		l.change(func() { l.lastSeen["north"] = time.Now() })
		if slices.ContainsFunc(l.after(streams.Lost, "north"), demoted) {
			t.Error("the cluster was demoted while its stream was open")
		}
		l.publish("north", true)
		if !demoted(last(l.after(0, "north"))) {
			t.Error("the cluster is not demoted when its stream ends")
		}
	})
}

func TestRegionsKeepTheirBandsOverARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, want := t.TempDir(), map[mesh.ClusterName]uint8{"north": 0, "west": 4, "texas": 4, "tokyo": 6}
		l := newLab(t, path, map[mesh.ClusterName]time.Duration{"north": ms, "west": 130 * ms, "texas": 70 * ms, "tokyo": 230 * ms})
		time.Sleep(time.Hour)
		for name, band := range want {
			if sent := l.after(0, name); last(sent).LatencyBand != band || len(sent) > 2 {
				t.Errorf("%s: got %+v, want at most one change, to band %d", name, sent, band)
			}
		}
		l.stop()

		l = newLab(t, path, map[mesh.ClusterName]time.Duration{"west": time.Second, "tokyo": time.Second}) // congested
		defer l.stop()
		time.Sleep(fartherAfter - time.Minute)
		for name, band := range want {
			if sent := l.after(0, name); len(sent) != 1 || sent[0].LatencyBand != band {
				t.Errorf("%s after a restart: got %+v, want band %d from the start", name, sent, band)
			}
		}
	})
}
