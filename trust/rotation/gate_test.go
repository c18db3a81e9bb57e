package rotation

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// done is a report of a cluster whose n proxies have followed an order.
func done(o Order, c mesh.ClusterName, n int) Member {
	root, epoch := o.Issuer(c)
	return Member{Name: c, Connected: true, Heard: start, Report: &Report{Signer: root, Epoch: epoch, Proxies: Proxies{Total: n, Acked: n, Reissued: n, Drained: n}}}
}

func TestGate(t *testing.T) {
	canaries := Rotation{Canaries: []mesh.ClusterName{"west"}, Soak: time.Minute}
	tests := []struct {
		reason string
		phase  Phase
		change func(*Rotation, *Member) // of west
		after  time.Duration
		open   bool
		why    Reason // of the first that is waited for
	}{
		{"everybody trusts b", Distribute, nil, 0, true, ""},
		{"one Envoy has not acknowledged", Distribute, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Drained, m.Report.Proxies.Acked = 4, 4
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: NotAcked}}
		}, 0, false, NotAcked},
		{"more are behind than are named", Distribute, func(_ *Rotation, m *Member) { m.Report.Proxies.Drained = 4 }, 0, false, NotAcked},
		{"a handshake may be under way", Distribute, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Drained = 4
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: Draining}}
		}, 0, false, Draining},
		{"a proxy is away: the bridge is for it", Distribute, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Drained, m.Report.Proxies.Away = 4, 1
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: Absent}}
		}, 0, true, ""},
		{"a cluster is away: the bridge is for it", Distribute, func(_ *Rotation, m *Member) { m.Connected, m.Report = false, nil }, 0, true, ""},
		{"a report on an earlier document does not count", Distribute, func(_ *Rotation, m *Member) { m.Report = nil }, 0, false, Behind},
		{"the canary is done, and looked at for a while", Canary, nil, time.Minute, true, ""},
		{"not for long enough", Canary, nil, time.Minute - 1, false, ""},
		{"the canary still signs with a", Canary, func(_ *Rotation, m *Member) { m.Report.Signer, m.Report.Epoch = a, 3 }, time.Minute, false, Behind},
		{"all certificates are by b; the drain goes on while it soaks", Switch, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Drained = 0
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: Draining}}
		}, 0, true, ""},
		{"one is by a", Switch, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Reissued = 4
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: OldLeaf}}
		}, 0, false, OldLeaf},
		{"a proxy is away with one by a", Switch, func(_ *Rotation, m *Member) {
			p := &m.Report.Proxies
			p.Acked, p.Reissued, p.Drained, p.Away = 4, 4, 4, 1
			p.Laggards = []Laggard{{Proxy: "shop/x", Reason: Absent}}
		}, 0, false, Absent},
		{"who is not a member any more takes no catalogue", Switch, func(_ *Rotation, m *Member) { m.Report.CatalogueMissing = []mesh.ClusterName{"north"} }, 0, true, ""},
		{"a cluster is away: its certificates by a go on", Soak, func(_ *Rotation, m *Member) { m.Connected = false }, time.Hour, false, Absent},
		{"until the last has ended", Soak, func(_ *Rotation, m *Member) { m.Connected = false }, ca.IntermediateLife + 1, true, ""},
		{"which it may have got after the phase began", Soak, func(_ *Rotation, m *Member) { m.Connected, m.Heard = false, start.Add(time.Hour) }, ca.IntermediateLife + 1, false, Absent},
		{"or nobody knows when", Soak, func(_ *Rotation, m *Member) { m.Connected, m.Heard = false, time.Time{} }, 2 * ca.IntermediateLife, false, Absent},
		{"or the deadline has passed", Soak, func(r *Rotation, m *Member) { m.Connected, r.Deadline = false, start.Add(time.Hour) }, time.Hour, true, Absent},
		{"it passed before the phase began: who is connected can still follow", Switch, func(r *Rotation, m *Member) { m.Report, r.Deadline = nil, start }, grace - 1, false, Behind},
		{"but not for ever", Switch, func(r *Rotation, m *Member) { m.Report, r.Deadline = nil, start }, grace, true, Behind},
		{"somebody has not taken its catalogue", Soak, func(_ *Rotation, m *Member) { m.Report.CatalogueMissing = []mesh.ClusterName{"east"} }, time.Hour, false, OldCatalogue},
		{"it has not soaked", Soak, nil, time.Second, false, ""},
		{"not drained", Soak, func(_ *Rotation, m *Member) {
			m.Report.Proxies.Drained = 0
			m.Report.Proxies.Laggards = []Laggard{{Proxy: "shop/x", Reason: Draining}}
		}, time.Hour, false, Draining},
		{"a link may not know b yet: the bridge is for it", Distribute, func(_ *Rotation, m *Member) { *m = Member{Name: "partner", Follows: start.Add(time.Hour)} }, 0, true, ""},
		{"until a goes", Soak, func(_ *Rotation, m *Member) { *m = Member{Name: "partner", Follows: start.Add(time.Hour)} }, time.Hour - 1, false, Client},
		{"it has had the time to look", Soak, func(_ *Rotation, m *Member) { *m = Member{Name: "partner", Follows: start.Add(time.Hour)} }, time.Hour, true, ""},
		{"a deadline does not wait for it", Soak, func(r *Rotation, m *Member) {
			*m, r.Deadline = Member{Name: "partner", Follows: start.Add(time.Hour)}, start.Add(2*grace)
		}, 2 * grace, true, Client},
		{"a is gone; a cluster that sleeps has to catch up later", Retire, func(_ *Rotation, m *Member) { m.Connected = false }, 0, true, ""},
		{"one Envoy still trusts a", Retire, func(_ *Rotation, m *Member) { m.Report.Proxies.Acked = 4 }, 0, false, NotAcked},
	}
	for _, tt := range tests {
		r := canaries
		if tt.phase != Canary {
			r.Canaries = nil
		}
		o := to(t, begin(t, r), tt.phase)
		west := done(o, "west", 5)
		if tt.change != nil {
			tt.change(o.Rotation, &west)
		}
		g := o.Gate(start, []Member{done(o, "east", 3), west}, start.Add(tt.after))
		var why Reason
		if len(g.Waiting) > 0 {
			why = g.Waiting[0].Reason
		}
		if g.Open != tt.open || why != tt.why {
			t.Errorf("%s: in phase %s after %v open=%v, waiting for %+v; want %v, %q", tt.reason, tt.phase, tt.after, g.Open, g.Waiting, tt.open, tt.why)
		}
		if !g.Open && (len(g.Waiting) == 0 || !g.Waiting[0].Until.IsZero()) && !g.Look.After(start.Add(tt.after)) {
			t.Errorf("%s: it waits for time alone and does not say until when", tt.reason)
		}
	}
}

func TestUnbridgedRotationWaitsForThoseOffline(t *testing.T) {
	o := begin(t, Rotation{})
	away := done(o, "west", 5)
	away.Report.Proxies = Proxies{Total: 5, Acked: 4, Reissued: 4, Drained: 4, Away: 1, Laggards: []Laggard{{Proxy: "shop/x", Reason: Absent}}}
	for name, m := range map[string]Member{
		"a proxy": away, "a cluster": {Name: "west", Heard: start}, "a link": {Name: "partner", Follows: start.Add(time.Hour)},
	} {
		for _, o.Unbridged = range []bool{false, true} {
			if g := o.Gate(start, []Member{done(o, "east", 3), m}, start); g.Open == o.Unbridged {
				t.Errorf("%s is offline, unbridged %v: gate %+v", name, o.Unbridged, g)
			}
		}
	}
	if g := o.Gate(start, []Member{done(o, "east", 3), done(o, "west", 5)}, start); !g.Open {
		t.Errorf("everybody trusts the new root, but the gate is %+v", g)
	}
}

// TestUnkept: no deadline lets a root sign whose key is in one place only.
func TestUnkept(t *testing.T) {
	o := begin(t, Rotation{Deadline: start.Add(time.Minute)})
	g := o.Gate(start, []Member{done(o, "east", 1)}, start.Add(time.Hour)).Unkept("east", "no backup")
	if g.Open || g.Late || len(g.Waiting) != 1 || g.Waiting[0].Cluster != "east" || g.Waiting[0].Reason != Recovery {
		t.Errorf("gate %+v, want it closed for the authority's sake", g)
	}
}

// TestForwardOnly: neither the authority nor who receives its documents undoes such a rotation.
func TestForwardOnly(t *testing.T) {
	o := begin(t, Rotation{})
	undone, err := o.Abort()
	if err != nil {
		t.Fatal(err)
	}
	o = o.with(o.in(Distribute), o.Roots...)
	o.Rotation.ForwardOnly = true
	if _, err := o.Abort(); hint.CodeOf(err) != CodeTooLate || o.Abortable() {
		t.Errorf("undone: %v", err)
	}
	if err := Follows(o, undone); err == nil {
		t.Error("a document that undoes it is taken")
	}
	if next := to(t, o, Soak); !next.Rotation.ForwardOnly {
		t.Error("forgotten on the way")
	}
}

func TestPause(t *testing.T) {
	o := to(t, begin(t, Rotation{PauseAfter: Switch}), Switch)
	g := o.Gate(start, []Member{done(o, "east", 1)}, start)
	if !o.Paused(g) {
		t.Error("it goes on after the phase it is to pause after")
	}
	if _, err := o.Resume(start, start); err == nil {
		t.Error("resumed with a deadline that has passed: it would cut off whoever is waited for")
	}
	o, err := o.Resume(start.Add(time.Hour), start)
	if err != nil || o.Paused(g) || !o.Rotation.Deadline.Equal(start.Add(time.Hour)) {
		t.Errorf("resumed: %v, %+v; want no pause and the new deadline", err, o.Rotation)
	}
	if again, err := o.Resume(time.Time{}, start); err != nil || again.Rotation != o.Rotation {
		t.Errorf("resumed when nothing was paused: %v, want the same order, which makes no document", err)
	}
}

// TestKeys: a forced rotation waits for the next key of whoever is there, or was a moment ago, and for nothing else at first.
func TestKeys(t *testing.T) {
	o := begin(t, Rotation{Forced: true, Deadline: start.Add(time.Hour)})
	with := func(change func(*Member)) Member {
		m := done(o, "west", 5)
		m.Report.NextKey = [32]byte{1}
		change(&m)
		return m
	}
	tests := []struct {
		reason string
		west   Member
		after  time.Duration
		open   bool
		why    Reason
	}{
		{"it has made its key; what its Envoys have is for the next phase", with(func(m *Member) { m.Report.Proxies.Acked, m.Report.Proxies.Drained = 0, 0 }), 0, true, ""},
		{"it has made none", with(func(m *Member) { m.Report.NextKey = [32]byte{} }), 0, false, Behind},
		{"the deadline has passed", with(func(m *Member) { m.Report.NextKey = [32]byte{} }), time.Hour, true, Behind},
		{"it was there a moment ago", with(func(m *Member) { m.Connected = false }), backWithin - 1, false, Absent},
		{"it is away", with(func(m *Member) { m.Connected = false }), backWithin, true, ""},
		{"the authority has started anew, after the deadline", with(func(m *Member) { m.Connected, m.Heard = false, start.Add(time.Hour) }), time.Hour + 1, false, Absent},
		{"it was never heard", with(func(m *Member) { m.Connected, m.Heard = false, time.Time{} }), 0, true, ""},
	}
	for _, tt := range tests {
		east := with(func(m *Member) { m.Name = "east" })
		g := o.Gate(start, []Member{east, tt.west}, start.Add(tt.after))
		var why Reason
		if len(g.Waiting) > 0 {
			why = g.Waiting[0].Reason
		}
		if g.Open != tt.open || why != tt.why || why == Absent && !g.Look.After(start.Add(tt.after)) {
			t.Errorf("%s: %+v; want open %v, waiting %q", tt.reason, g, tt.open, tt.why)
		}
	}
	o = to(t, o, Switch)
	west := done(o, "west", 5)
	west.Keyless = true
	if g := o.Gate(start, []Member{west}, start); g.Open || !strings.Contains(g.Waiting[0].Message, "token create west --rejoin") {
		t.Errorf("who has missed it: %+v", g)
	}
	if o := begin(t, Rotation{Forced: true, PauseAfter: Distribute}); o.Paused(Gate{Open: true}) || !o.Next().Paused(Gate{Open: true}) {
		t.Error("it pauses between the two parts of distribute, or not after them")
	}
}
