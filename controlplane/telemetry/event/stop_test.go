package event

import (
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestOnlyUnexpectedDisconnectionsWarn(t *testing.T) {
	type change func(*Facts, *world.Folded)
	proxy := func(id mesh.ProxyID, s mesh.Standing) change {
		return func(f *Facts, _ *world.Folded) { f.Proxies = f.Proxies.With(map[mesh.ProxyID]*mesh.Standing{id: &s}) }
	}
	apply := func(u mesh.Update) change { return func(_ *Facts, w *world.Folded) { *w = w.Apply(u) } }
	pod := func(uid string) change {
		return apply(mesh.SetWorkload{Workload: &mesh.Workload{Name: webPod, UID: uid}})
	}
	wait := func(d time.Duration) change { return func(f *Facts, _ *world.Folded) { f.Now = f.Now.Add(d) } }
	connected, crashed, stopped := mesh.Standing{Connected: true}, mesh.Standing{}, mesh.Standing{Draining: true}
	secondGateway := mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "second"}
	for name, c := range map[string]struct {
		changes  []change
		warnings int
	}{
		"a Job finishes":                       {[]change{proxy(side, stopped), wait(10 * time.Second), apply(mesh.DeleteWorkload{Name: webPod})}, 0},
		"a StatefulSet replaces its pod":       {[]change{proxy(side, stopped), pod("second")}, 0},
		"a sidecar restarts gracefully":        {[]change{proxy(side, stopped), wait(10 * time.Second), proxy(side, connected)}, 0},
		"a sidecar shuts down and stays away":  {[]change{proxy(side, stopped)}, 1},
		"a sidecar crashes":                    {[]change{proxy(side, crashed), proxy(side, connected)}, 1},
		"a gateway is replaced":                {[]change{proxy(secondGateway, connected), proxy(gate, stopped)}, 0},
		"a gateway crashes beside another one": {[]change{proxy(secondGateway, connected), proxy(gate, crashed)}, 1},
		"the last gateway shuts down":          {[]change{proxy(gate, stopped)}, 1},
	} {
		state := world.Folded{}.Apply(ready...)
		last, warnings := &Facts{Now: noon, Snapshot: state.Snapshot()}, 0
		for _, change := range slices.Concat([]change{pod("first"), proxy(side, connected), proxy(gate, connected)}, c.changes, []change{wait(stopGrace), wait(stopGrace)}) {
			next := *last
			change(&next, &state)
			next.Snapshot = state.Snapshot()
			next.Stops = Stops(last, &next)
			for _, e := range Step(last, &next) {
				if e.Type == Warning && e.Reason == Disconnected {
					warnings++
				}
			}
			last = &next
		}
		if warnings != c.warnings || len(last.Stops) > 0 {
			t.Errorf("%s: %d warnings and the stops %v, want %d and none", name, warnings, last.Stops, c.warnings)
		}
	}
}
