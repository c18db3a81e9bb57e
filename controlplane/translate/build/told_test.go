package build

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// logging is a Telemetry that has the calls of some workloads logged; off: that has none logged.
func logging(namespace, name string, labels map[string]string, off bool) mesh.SetObject {
	id := mesh.ObjectName{Kind: "Telemetry", Namespace: namespace, Name: name}
	return mesh.SetObject{Name: id, Value: &rule.Object{Name: id, Telemetry: &rule.Telemetry{
		Origin: rule.Origin{Object: id}, Labels: labels, Logging: []rule.Logging{{Sides: rule.Sides{Caller: true, Server: true}, Off: &off}},
	}}}
}

func anyTelemetry(t *rapid.T) mesh.Update {
	set := logging(
		rapid.SampledFrom([]string{"shop", "bank", mesh.SystemNamespace}).Draw(t, "of"), rapid.SampledFrom([]string{"t1", "t2"}).Draw(t, "telemetry"),
		rapid.SampledFrom([]map[string]string{nil, {"app": "x"}, {"version": "y"}}).Draw(t, "labels"), rapid.Bool().Draw(t, "off"),
	)
	if rapid.Bool().Draw(t, "traces") {
		set.Value.(*rule.Object).Telemetry.Tracing = []rule.Tracing{{Sides: rule.Sides{Caller: true}}}
	}
	if rapid.Bool().Draw(t, "delete") {
		set.Value = nil
	}
	return set
}

// TestTelling: of a thousand workloads those of which an object says the same share what is made of it, once; nothing else of any
// proxy changes, so that no connection is cut.
func TestTelling(t *testing.T) {
	updates := large(1)
	for i := range 1000 {
		updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("w", i)}, Labels: map[string]string{"app": fmt.Sprint(i % 2)},
		}})
	}
	state := world.Folded{}.Apply(updates...)
	plan, owns, held := From(state.Snapshot(), options), map[mesh.ProxyID]Own{}, map[mesh.ProxyID]xds.State{}
	// each gives how many proxies have another resource, how many of those there are, and how many were made.
	each := func() (changed int, kinds map[*anypb.Any]int, made int) {
		plan, kinds = plan.Step(state.Snapshot()), map[*anypb.Any]int{}
		for i := range 1000 {
			id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: fmt.Sprint("w", i)}
			now, own := plan.For(id, owns[id])
			for _, typeURL := range xds.Types {
				put, gone := xds.Diff(held[id], now, typeURL)
				switch {
				case len(put)+len(gone) == 0 || held[id].Empty():
				case typeURL == xds.TelemetryType:
					changed++
				default:
					t.Fatalf("%s: a Telemetry changes %s: %v %v", id, typeURL, put, gone)
				}
			}
			if r, ok := now.Get(xds.TelemetryType, "telemetry"); ok {
				kinds[r.Body]++
			}
			owns[id], held[id] = own, now
		}
		plan.telling.by.Range(func(any, any) bool { made++; return true })
		return changed, kinds, made
	}
	each()
	for _, c := range []struct {
		why            string
		update         mesh.Update
		changed, kinds int
	}{
		{"all of the mesh", logging(mesh.SystemNamespace, "mesh", nil, false), 1000, 1},
		{"off for one half", logging("shop", "half", map[string]string{"app": "0"}, true), 500, 1},
		{"another namespace", logging("bank", "all", nil, true), 0, 1},
		{"off for all of the namespace", logging("shop", "all", nil, true), 500, 0},
	} {
		state = state.Apply(c.update)
		changed, kinds, made := each()
		if changed != c.changed || len(kinds) != c.kinds || made > 2 {
			t.Errorf("%s: %d proxies have another, want %d; there are %d, want %d; %d were made, 2 at most", c.why, changed, c.changed, len(kinds), c.kinds, made)
		}
		for body := range kinds {
			var told workloadpb.Telemetry
			if err := body.UnmarshalTo(&told); err != nil || len(told.Caller.Logs) != 1 || told.Server.Logs[0].File != "/dev/stdout" {
				t.Errorf("%s: %v, %v", c.why, &told, err)
			}
		}
	}
}
