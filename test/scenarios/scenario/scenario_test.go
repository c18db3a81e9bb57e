package scenario

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

func TestGeneratedScenariosCanBeReplayed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "scenario.yaml")
	rapid.Check(t, func(t *rapid.T) {
		s := Generate(rapid.IntMin(0).Draw(t, "seed"))
		if err := os.WriteFile(file, []byte(s.YAML()), 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, err := Load(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(s.YAML(), loaded.YAML()); diff != "" {
			t.Fatalf("the file changes the scenario:\n%s", diff)
		}
		state := s.Start()
		for _, e := range s.Events {
			state = state.After(e)
		}
		for _, e := range state.Repairs() {
			state = state.After(e)
		}
		if len(state.Faults)+len(state.Stale)+len(state.Missed) > 0 {
			t.Fatalf("after the repairs, faults %v and stale %v remain", state.Faults, state.Stale)
		}
	})
}

func TestSeedDeterminesScenario(t *testing.T) {
	if !reflect.DeepEqual(Generate(7), Generate(7)) || reflect.DeepEqual(Generate(7), Generate(8)) {
		t.Error("want equal scenarios for equal seeds, and different ones for different seeds")
	}
}

func TestGeneratorDrawsEveryDimension(t *testing.T) {
	seen, early, events := map[any]bool{}, 0, 0
	for seed := range 200 {
		s := Generate(seed)
		seen[s.Clusters] = true
		for _, f := range s.Flows {
			seen[f.Kind], seen[f.From], seen[f.By], seen[f.Token] = true, true, true, true
		}
		seen[when(s.Sparse && s.Clusters == 3, "idle members")] = true
		seen[when(s.Older != "", "an older member")] = true
		seen[when(slices.ContainsFunc(s.Flows, func(f Flow) bool { return f.Sessions }), "sessions")] = true
		for _, p := range s.Pods {
			seen[p.Zone] = true
		}
		state := s.Start()
		for i, e := range s.Events {
			owner, _, part := e.Target.Split()
			seen[when(e.Do == Move && owner == state.Authority, "the authority moves")] = true
			seen[when(e.Do == Move && !state.Up(Of(state.Authority, ControlPlane)), "a move without the authority")] = true
			seen[when(e.Do == Rejoin && slices.Contains(s.Events[:i], e), "a repeated rejoin")] = true
			seen[e.Do], seen[string(e.Do)+" "+part] = true, true
			seen[e.Change], seen[when(e.Early, "early "+string(e.Do))] = true, true
			early, events = early+when(e.Early, 1), events+1
			state = state.After(e)
			seen[when(state.Rotating && state.ControlFault(), "a rotation meets a fault")] = true
			seen[when(state.Rotating && e.Do == Rejoin, "a rotation meets a rejoin")] = true
			for _, o := range state.Objects(East) {
				seen[o.Kind] = true
			}
		}
	}
	want := []any{
		1, 2, 3, Ingress, Plaintext, Clusterset, Local, Entry, ValidToken, ForgedToken,
		loadgen.CallGet, loadgen.CallPost, loadgen.CallGRPC, loadgen.CallWebSocket, loadgen.CallTCP, loadgen.CallTLS, loadgen.CallSend,
		VirtualService, HTTPRoute, GRPCRoute, TLSRoute, Kind("Gateway"), Kind("ReferenceGrant"), DestinationRule, ServiceEntry,
		SidecarScope, AuthorizationPolicy, PeerAuthentication, RequestAuthentication, RateLimit, Telemetry, ServiceExport,
		Apply, Delete, Add, Remove, Cut, Stall, Restore, Rotate, Rejoin, Evict, Drain, Undrain,
		Move, Rebuild, Transfer, "the authority moves", "a move without the authority", "a repeated rejoin",
		MeshSettings, SecondZone, "an older member", "sessions", ResponseHeader, ListedHosts, PortNames, Lean,
		"idle members",
		"early rejoin", "early rebuild", "early transfer", "early evict", "early move", "a rotation meets a fault", "a rotation meets a rejoin",
	}
	if percent := 100 * early / events; percent < 30 || percent > 40 {
		t.Errorf("%d%% of the events are early, want a third", percent)
	}
	for _, do := range []Action{Kill, Hang, Restart} {
		for _, part := range []string{App, Sidecar, Gateway, Ingress, ControlPlane} {
			want = append(want, string(do)+" "+part)
		}
	}
	for _, w := range want {
		if !seen[w] {
			t.Errorf("200 seeds never draw %T %v", w, w)
		}
	}
}

func TestReduceKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	s := Generate(3)
	s.Events = []Event{
		{Do: Rotate}, {Do: Kill, Target: "east/controlplane"}, {Do: Restore, Target: "east/controlplane"},
		{Do: Hang, Target: "east/gateway"}, {Do: Restart, Target: "east/ingress"},
	}
	restore := s.Events[2]
	reduced := Reduce(s, func(s *Scenario) bool { return slices.Contains(s.Events, restore) }, func() bool { return true })
	// A restore is impossible without its fault.
	if diff := cmp.Diff(s.Events[1:3], reduced.Events, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	if len(reduced.Flows) != 1 || len(reduced.Rules) != 0 || len(reduced.Pods) > 1 {
		t.Errorf("want one flow, its caller and no rules, got\n%s", reduced.YAML())
	}
	if got := Reduce(s, func(*Scenario) bool { return true }, func() bool { return false }); got != s {
		t.Error("Reduce went on after its time")
	}
}
