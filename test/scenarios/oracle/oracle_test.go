package oracle

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

func TestOracleImportsNothingFromTheProduct(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range strings.Fields(string(out)) {
		if own, ok := strings.CutPrefix(path, "isthmus.dev/isthmus/"); ok && !strings.HasPrefix(own, "test/") {
			t.Errorf("the oracle depends on %s", path)
		}
	}
}

type events = []scenario.Event

// mesh has one pod of the service web in each cluster, named after it, and a client in east.
func mesh(list events) scenario.State {
	s := &scenario.Scenario{Clusters: 3, Pods: []scenario.Pod{{Name: "client", Cluster: "east", Namespace: "shop"}}}
	s.Services = []scenario.Service{{Name: "web", Namespace: "shop", Clusters: s.ClusterNames()}}
	for _, c := range s.ClusterNames() {
		s.Pods = append(s.Pods, scenario.Pod{Name: c, Cluster: c, Namespace: "shop", Service: "web", Version: "v1"})
	}
	state := s.Start()
	for _, e := range list {
		state = state.After(e)
	}
	return state
}

func apply(r scenario.Rule) scenario.Event {
	r.Namespace, r.Service = "shop", "web"
	return scenario.Event{Do: scenario.Apply, Rule: &r}
}

func policy(a scenario.Access) scenario.Event {
	return apply(scenario.Rule{Kind: scenario.AuthorizationPolicy, Access: a})
}

func event(do scenario.Action, t scenario.Target) scenario.Event {
	return scenario.Event{Do: do, Target: t}
}

var (
	post = scenario.Flow{Name: "post", From: "client", To: "web", Port: loadgen.HTTPPort, Kind: loadgen.CallPost}
	get  = scenario.Flow{Name: "get", From: "client", To: "web", Port: loadgen.HTTPPort, Kind: loadgen.CallGet}
	tcp  = scenario.Flow{Name: "tcp", From: "client", To: "web", Port: loadgen.TCPPort, Kind: loadgen.CallTCP}

	killLocal = event(scenario.Kill, "east/east/app")
	inEurope  = apply(scenario.Rule{Kind: scenario.DestinationRule, Destination: scenario.Destination{Boundary: []string{"region/eu"}}})
	subsets   = apply(scenario.Rule{Kind: scenario.DestinationRule})
)

func split(pinned bool) scenario.Event {
	return apply(scenario.Rule{Kind: scenario.VirtualService, Route: scenario.Route{
		Port: loadgen.HTTPPort, Pinned: pinned,
		Backends: []scenario.Backend{{Service: "web", Subset: "west", Weight: 90}, {Service: "web", Subset: "north", Weight: 10}},
	}})
}

func TestExpect(t *testing.T) {
	allowShop := policy(scenario.Access{Action: "ALLOW", Namespace: "shop"})
	denyShop := policy(scenario.Access{Action: "DENY", Namespace: "shop"})
	for _, tt := range []struct {
		reason  string
		flow    scenario.Flow
		events  events
		verdict Verdict
		servers string
	}{
		{"calls stay in their cluster", post, nil, Served, "east"},
		{"they fail over to the region first", post, events{killLocal}, Served, "north"},
		{"a drained cluster comes last", post, events{killLocal, event(scenario.Drain, "north")}, Served, "west"},
		{"a sidecar waits for a hung application", post, events{event(scenario.Hang, "east/east/app")}, Open, "north"},
		{"nothing is reachable", post, events{killLocal, event(scenario.Cut, "east")}, Down, ""},
		{"a split fails over", post, events{subsets, split(false), event(scenario.Cut, "west")}, Served, "north"},
		{"unless it is pinned", post, events{subsets, split(true), event(scenario.Cut, "west")}, Open, "north"},
		{"a namespace allows the same cluster", post, events{allowShop}, Served, "east"},
		{"but no other", post, events{allowShop, killLocal}, Refused, "north"},
		{"a namespace denies every cluster", post, events{denyShop, killLocal}, Refused, "north"},
		{"a path does not narrow a denial of TCP", tcp, events{policy(scenario.Access{Action: "DENY", Match: scenario.ByPath})}, Refused, "east"},
		{"it does for requests", post, events{policy(scenario.Access{Action: "DENY", Match: scenario.ByPath})}, Served, "east"},
		{"a drain avoids a denial", post, events{allowShop, event(scenario.Drain, "east")}, Served, "east"},
		{"a boundary stops failover", post, events{inEurope, killLocal, event(scenario.Cut, "north")}, Down, ""},
		{"a dry run denies nothing", post, events{policy(scenario.Access{Action: "DENY", DryRun: true})}, Served, "east"},
	} {
		e := Expect(mesh(tt.events), tt.flow)
		if servers := strings.Join(slices.Compact(e.Servers), " "); e.Verdict != tt.verdict || servers != tt.servers {
			t.Errorf("%s: got %s by %q, want %s by %q", tt.reason, e.Verdict, servers, tt.verdict, tt.servers)
		}
	}
}

// A model that predicts nothing would pass every run.
func TestModelDecidesMostCases(t *testing.T) {
	count, reasons, total := map[Verdict]int{}, map[string]int{}, 0
	for seed := range 100 {
		s := scenario.Generate(seed)
		state := s.Start()
		for _, e := range s.Events {
			state = state.After(e)
			for _, f := range s.Flows {
				e := Expect(state, f)
				count[e.Verdict]++
				total++
				if e.Verdict == Open {
					reasons[e.Why]++
				}
			}
		}
	}
	if count[Served] < total/2 || count[Refused] < total/20 || count[Open] > total/8 {
		t.Errorf("want half served, a twentieth refused, and at most an eighth open")
	}
	t.Logf("verdicts of %d flow states: %v", total, count)
	for why, n := range reasons {
		t.Logf("%4.1f%% open: %s", 100*float64(n)/float64(total), why)
	}
}

func TestJudge(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	deny := policy(scenario.Access{Action: "DENY"})
	hash := apply(scenario.Rule{Kind: scenario.DestinationRule, Destination: scenario.Destination{Balancer: scenario.HashHeader}})
	served, failed := loadgen.Outcome{Answer: loadgen.Answer{Server: "east"}}, loadgen.Outcome{Err: "503"}
	// The event comes at second 100. With a hash, a call at second 50 was served in north.
	for _, tt := range []struct {
		reason   string
		before   events
		event    scenario.Event
		second   int
		outcome  loadgen.Outcome
		receipts []loadgen.Stage
		want     Law
	}{
		{"a call passes long after a denial", nil, deny, 200, served, []loadgen.Stage{loadgen.Begun}, Denied},
		{"a denial takes a moment", nil, deny, 101, served, []loadgen.Stage{loadgen.Begun}, ""},
		{"a rotation loses a call", nil, event(scenario.Rotate, ""), 101, failed, nil, Harmless},
		{"a distant fault loses a call", nil, event(scenario.Cut, "west"), 101, failed, nil, Harmless},
		{"a crash may lose a call", nil, killLocal, 101, failed, nil, ""},
		{"but may not repeat it", nil, killLocal, 101, served, []loadgen.Stage{loadgen.Complete, loadgen.Complete}, Once},
		{"or change it", nil, killLocal, 101, served, []loadgen.Stage{loadgen.Corrupt}, Intact},
		{"a control plane's restart moves a user", events{hash}, event(scenario.Restart, "west/controlplane"), 101, served, nil, Sticky},
		{"a crash may move a user", events{hash}, event(scenario.Kill, "north/north/app"), 101, served, nil, ""},
	} {
		s := mesh(tt.before)
		tt.outcome.ID = 2
		h := History{
			Steps: []Step{
				{After: s, Began: at(0), Done: at(1), Settled: at(2)},
				{Event: tt.event, During: s.During(tt.event), After: s.After(tt.event), Began: at(100), Done: at(100), Settled: at(102)},
			},
			Calls: []Call{
				{Outcome: loadgen.Outcome{ID: 1, Answer: loadgen.Answer{Server: "north"}}, Flow: post, Start: at(50), End: at(50)},
				{Outcome: tt.outcome, Flow: post, Start: at(tt.second), End: at(tt.second)},
			},
			Receipts: map[int][]Receipt{},
		}
		if tt.before == nil {
			h.Calls = h.Calls[1:]
		}
		for _, stage := range tt.receipts {
			h.Receipts[2] = append(h.Receipts[2], Receipt{loadgen.Receipt{ID: 2, Answer: served.Answer, Stage: stage}, at(tt.second)})
		}
		if got, _ := h.Judge(); len(got) != min(len(tt.want), 1) || len(got) == 1 && got[0].Law != tt.want {
			t.Errorf("%s: got %v, want %q", tt.reason, got, tt.want)
		}
	}
}
