package event

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/trust/rotation"
)

var (
	noon   = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	oldID  = mesh.RootID{0xaa}
	newID  = mesh.RootID{0xbb}
	ready  = []mesh.Update{mesh.Synced{Source: mesh.SourceRegistry}, mesh.Synced{Source: mesh.SourceRemote}, mesh.Synced{Source: mesh.SourceTrust}, mesh.Synced{Source: mesh.SourceAllocated}, mesh.Synced{Source: mesh.SourceKeys}}
	web    = mesh.ServiceName{Namespace: "shop", Name: "web"}
	ports  = []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}
	webPod = mesh.WorkloadName{Namespace: "shop", Name: "web-1"}
	side   = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web-1"}
	gate   = mesh.ProxyID{Kind: mesh.EastWest, Namespace: "isthmus-system", Instance: "gateway"}
)

// east is a federation as east sees it.
func east(members ...string) *mesh.Trust {
	t := &mesh.Trust{Federation: "mesh.example.com", Self: "east"}
	for _, m := range members {
		t.Members = append(t.Members, mesh.Member{Name: mesh.ClusterName(m), Namespaces: []string{"shop"}})
	}
	return t
}

func papers(phase rotation.Phase, signer mesh.RootID, members ...string) *document.Sealed {
	d := &document.Document{Federation: "mesh.example.com"}
	for _, m := range members {
		d.Members = append(d.Members, document.Member{Member: mesh.Member{Name: mesh.ClusterName(m)}})
	}
	ends := map[mesh.RootID]time.Time{oldID: noon.Add(400 * day), newID: noon.Add(4000 * day)}
	for _, id := range []mesh.RootID{oldID, newID} {
		r := document.Root{ID: id, State: 2, Certificate: &x509.Certificate{NotAfter: ends[id]}}
		if id == signer {
			r.State = 1
		}
		d.Roots = append(d.Roots, r)
	}
	if phase != rotation.Idle {
		d.Rotation = &rotation.Rotation{ID: "r1", Phase: phase, From: oldID, To: newID}
	}
	return &document.Sealed{Document: d}
}

// exporting is a catalogue of west with one service.
func exporting(healthy uint32, producer mesh.Producer) mesh.Update {
	s := &mesh.ExportedService{Name: web, Ports: ports, Slots: []mesh.Slot{{Healthy: healthy, Total: 2}}, Producer: producer}
	return mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{web: s}}}
}

func object(kind string) mesh.ObjectName {
	return mesh.ObjectName{Kind: kind, Namespace: "shop", Name: "web"}
}

// quiet is a cluster with a service, whose only workload answers.
func quiet() (world.Folded, *Facts) {
	state := world.Folded{}.Apply(append(ready, mesh.SetTrust{Trust: east("east", "west")},
		mesh.SetObject{Name: object("Service"), Value: &mesh.Service{Name: web, Ports: ports, Selector: map[string]string{"app": "web"}}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: webPod, Address: netip.MustParseAddr("10.0.0.1"), Labels: map[string]string{"app": "web"}, Ready: true}})...)
	return state, &Facts{
		Now: noon, Version: "v1", Snapshot: state.Snapshot(), Document: papers(rotation.Idle, oldID, "east", "west"), Members: []Member{{"west", Up}},
		Proxies: immutable.From(map[mesh.ProxyID]*mesh.Standing{side: {Connected: true}, gate: {Connected: true}}),
	}
}

func texts(events []Event) (out []string) {
	for _, e := range events {
		out = append(out, fmt.Sprintf("%s %s %s (%s): %s", e.Type, e.Reason, e.About(), e.Cluster, e.Message))
	}
	return out
}

// happening is one change, as what it makes of a cluster's facts.
type happening struct {
	why  string
	do   func(f *Facts, state world.Folded)
	want string // what is said, as texts has it, one a line
	back string // what is said when it is undone
}

func updates(all ...mesh.Update) func(*Facts, world.Folded) {
	return func(f *Facts, state world.Folded) { f.Snapshot = state.Apply(all...).Snapshot() }
}

func standing(id mesh.ProxyID, s mesh.Standing) func(*Facts, world.Folded) {
	return func(f *Facts, _ world.Folded) { f.Proxies = f.Proxies.With(map[mesh.ProxyID]*mesh.Standing{id: &s}) }
}

func member(h Health) func(*Facts, world.Folded) {
	return func(f *Facts, _ world.Folded) { f.Members = Settle(f.Members, []Member{{"west", h}}) }
}

func papered(d *document.Sealed) func(*Facts, world.Folded) {
	return func(f *Facts, _ world.Folded) { f.Document = d }
}

func refused(t *mesh.Trust, names ...mesh.ClusterName) *mesh.Trust {
	t.Refused = names
	return t
}

var happenings = []happening{
	{"nothing", func(*Facts, world.Folded) {}, "", ""},
	{"a workload stops answering", updates(mesh.SetHealth{Name: webPod}),
		"Warning NoEndpoints Service shop/web (east): 0 of 1 endpoints are ready", "Normal HasEndpoints Service shop/web (east): 1 of 1 endpoints are ready"},
	{"a workload is taken away", updates(mesh.DeleteWorkload{Name: webPod}),
		"Warning NoEndpoints Service shop/web (east): the last endpoint was removed", "Normal HasEndpoints Service shop/web (east): 1 of 1 endpoints are ready"},
	{"a second one comes: the service has endpoints as before", updates(mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web-2"}, Labels: map[string]string{"app": "web"}, Ready: true}}), "", ""},
	{"a service is deleted: that it has no endpoints is no news", updates(mesh.SetObject{Name: object("Service")}),
		"Normal Deleted Service shop/web (east): deleted", "Normal Applied Service shop/web (east): created and applied\nNormal HasEndpoints Service shop/web (east): 1 of 1 endpoints are ready"},
	{"an object is applied", updates(mesh.SetObject{Name: object("VirtualService"), Value: &rule.Object{}}),
		"Normal Applied VirtualService shop/web (east): created and applied", "Normal Deleted VirtualService shop/web (east): deleted"},
	{"one is refused", updates(mesh.SetObject{Name: object("VirtualService"), Findings: []mesh.Finding{{Level: mesh.LevelWarning, Message: "hm"}, {Level: mesh.LevelError, Message: "no hosts"}}}),
		"Warning Invalid VirtualService shop/web (east): invalid and not applied: no hosts", "Normal Deleted VirtualService shop/web (east): deleted"},
	{"one has a warning: analyze says it", updates(mesh.SetObject{Name: object("VirtualService"), Findings: []mesh.Finding{{Level: mesh.LevelWarning, Message: "hm"}}}), "", ""},

	{"another cluster exports a service", updates(exporting(2, nil)),
		"Normal Exported Service shop/web (west): exported", "Normal Unexported Service shop/web (west): no longer exported"},
	{"with rules that are refused", updates(exporting(2, &rule.Producer{Found: []mesh.Finding{{Level: mesh.LevelWarning, Object: "VirtualService shop/web", Message: "too much"}}})),
		"Normal Exported Service shop/web (west): exported\nWarning RulesRefused Service shop/web (west): VirtualService shop/web does not apply as written: too much",
		"Normal Unexported Service shop/web (west): no longer exported"},
	{"this one exports a service", updates(mesh.SetObject{Name: object("ServiceExport"), Value: &mesh.Export{}}),
		"Normal Exported Service shop/web (east): exported\nNormal Applied ServiceExport shop/web (east): created and applied",
		"Normal Unexported Service shop/web (east): no longer exported\nNormal Deleted ServiceExport shop/web (east): deleted"},
	{"an export is refused", func(f *Facts, _ world.Folded) {
		f.LeftOut = map[mesh.ClusterName][]mesh.Finding{"west": {
			{Code: mesh.CodeImportNotGranted, Object: "Service hr/payroll", Message: "not granted"}, {Code: mesh.CodeImportReduced, Object: "Service shop/web", Message: "too large"},
		}}
	}, "Warning ExportRefused Service hr/payroll (west): not granted\nWarning ExportReduced Service shop/web (west): too large", ""},

	{"a cluster joins", func(f *Facts, s world.Folded) {
		updates(mesh.SetTrust{Trust: east("east", "west", "north")})(f, s)
		f.Document = papers(rotation.Idle, oldID, "east", "west", "north")
	}, `Normal Joined Cluster north (east): joined the federation; may export from namespaces ["shop"]`, "Normal Left Cluster north (east): left the federation"},
	{"one is evicted", func(f *Facts, s world.Folded) {
		updates(mesh.SetTrust{Trust: refused(east("east"), "west")})(f, s)
		f.Document = papers(rotation.Idle, oldID, "east")
	}, "Warning Evicted Cluster west (east): evicted from the federation", `Normal Joined Cluster west (east): joined the federation; may export from namespaces ["shop"]`},
	{"one is blocked here: the document has it still", updates(mesh.SetTrust{Trust: refused(east("east"), "west")}),
		"Warning Blocked Cluster west (east): blocked by this cluster", "Normal Unblocked Cluster west (east): unblocked by this cluster"},
	{"this cluster leaves", func(f *Facts, s world.Folded) {
		updates(mesh.SetTrust{})(f, s)
		f.Document, f.Members = nil, nil
	}, "Normal Left Cluster east (): this cluster left federation mesh.example.com", "Normal Joined Cluster east (east): this cluster joined federation mesh.example.com"},

	{"this cluster is drained", updates(mesh.SetDrained{Drained: true}),
		"Warning Drained Cluster east (east): drained; its exported services get traffic only if no other cluster can serve it",
		"Normal Undrained Cluster east (east): no longer drained"},
	{"a cluster is lost", member(Down),
		"Warning Lost Cluster west (east): control plane is unreachable; its last known services stay in use", "Normal Back Cluster west (east): control plane is reachable again"},
	{"a cluster is stopped", member(Stopped),
		"Warning Lost Cluster west (east): control plane was stopped; its last known services stay in use", "Normal Back Cluster west (east): control plane is reachable again"},
	{"nobody is sure", member(Unsure), "", ""},

	{"a proxy refuses its configuration", standing(side, mesh.Standing{Connected: true, Refused: "no such filter"}),
		"Warning ConfigRefused Proxy shop/web-1 (east): Envoy rejected the update: no such filter", "Normal ConfigAccepted Proxy shop/web-1 (east): Envoy accepted its configuration again"},
	{"a proxy is lost", standing(side, mesh.Standing{}),
		"Warning Disconnected Proxy shop/web-1 (east): sidecar proxy disconnected; if it is still running, it keeps its last configuration", "Normal Connected Proxy shop/web-1 (east): sidecar proxy connected"},
	{"a gateway is lost, which is no workload", standing(gate, mesh.Standing{}),
		"Warning Disconnected Proxy isthmus-system/gateway (east): gateway proxy disconnected; if it is still running, it keeps its last configuration", "Normal Connected Proxy isthmus-system/gateway (east): gateway proxy connected"},
	{"a proxy ends with its workload", func(f *Facts, s world.Folded) {
		updates(mesh.DeleteWorkload{Name: webPod})(f, s)
		standing(side, mesh.Standing{})(f, s)
	}, "Normal Disconnected Proxy shop/web-1 (east): sidecar proxy stopped with its workload\nWarning NoEndpoints Service shop/web (east): the last endpoint was removed",
		"Normal Connected Proxy shop/web-1 (east): sidecar proxy connected\nNormal HasEndpoints Service shop/web (east): 1 of 1 endpoints are ready"},

	{"a rotation begins, and is aborted", papered(papers(rotation.Distribute, oldID, "east", "west")),
		"Normal RotationDistribute Federation mesh.example.com (east): root CA bb00000000000000 is replacing aa00000000000000",
		"Warning RotationAborted Federation mesh.example.com (east): root CA aa00000000000000 stays in use; the rotation to bb00000000000000 was aborted"},
	{"time passes until a root ends within a year", func(f *Facts, _ world.Folded) { f.Now = noon.Add(36 * day) },
		"Warning CertificateEnds Certificate root aa00000000000000 (east): expires at 2027-02-05T12:00:00Z; run isthmus trust rotate on the authority cluster", ""},
	{"a gateway's certificate is to end soon", updates(mesh.SetCredential{Name: mesh.CredentialName{Namespace: "web", Name: "shop"}, Credential: &mesh.Credential{NotAfter: noon.Add(day)}}),
		"Warning CertificateEnds Certificate secret web/shop (east): expires at 2026-01-02T12:00:00Z; replace the secret under the same name with isthmus secret create tls", ""},
	{"the authority does not renew this cluster's", func(f *Facts, _ world.Folded) { f.IntermediateEnds = noon.Add(29 * day) },
		"Warning CertificateEnds Certificate intermediate (east): expires at 2026-01-30T12:00:00Z; automatic renewal is overdue, run isthmus check", ""},
}

func TestStep(t *testing.T) {
	for _, h := range happenings {
		t.Run(h.why, func(t *testing.T) {
			state, before := quiet()
			after := *before
			h.do(&after, state)
			if diff := cmp.Diff(h.want, strings.Join(texts(Step(before, &after)), "\n")); diff != "" {
				t.Errorf("when it happens: %s", diff)
			}
			if diff := cmp.Diff(h.back, strings.Join(texts(Step(&after, before)), "\n")); diff != "" {
				t.Errorf("when it is undone: %s", diff)
			}
		})
	}
}

// TestReference: the page about them has every reason, and no other; and each was seen here.
func TestReference(t *testing.T) {
	seen := map[string]bool{string(Started): true}
	note := func(events []Event) {
		for _, e := range events {
			seen[string(e.Reason)] = true
		}
	}
	for _, h := range happenings {
		state, before := quiet()
		after := *before
		h.do(&after, state)
		note(Step(before, &after))
		note(Step(&after, before))
	}
	_, f := quiet()
	for _, phase := range []rotation.Phase{rotation.Switch, rotation.Soak, rotation.Retire, rotation.Rollback} {
		next := *f
		next.Document = papers(phase, newID)
		note(Step(f, &next))
	}
	done, under := *f, *f
	done.Document, under.Document = papers(rotation.Idle, newID), papers(rotation.Retire, newID)
	note(Step(&under, &done))
	note(removal(true, false, false))
	page, err := os.ReadFile("../../../docs/reference/events.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "|---|---|---|")
	documented := map[string]bool{}
	for line := range strings.Lines(table) {
		// Package machines emits the events of machines, and compares them with the page.
		if cells := strings.Split(line, "|"); len(cells) > 2 && cells[2] != " Machine " {
			for _, reason := range strings.Split(cells[1], ",") {
				documented[strings.Trim(reason, " `")] = true
			}
		}
	}
	if diff := cmp.Diff(seen, documented); diff != "" {
		t.Errorf("seen (-) and in the page (+): %s", diff)
	}
}

// TestRotation: each phase is an event, and a part of one is none.
func TestRotation(t *testing.T) {
	_, f := quiet()
	var got []Reason
	for _, d := range []*document.Sealed{
		papers(rotation.Distribute, oldID), papers(rotation.Keys, oldID), papers(rotation.Canary, newID), papers(rotation.Switch, newID), papers(rotation.Soak, newID), papers(rotation.Retire, newID), papers(rotation.Idle, newID),
	} {
		next := *f
		next.Document = d
		for _, e := range Step(f, &next) {
			got = append(got, e.Reason)
		}
		f = &next
	}
	if diff := cmp.Diff([]Reason{RotationDistribute, RotationSwitch, RotationSoak, RotationRetire, RotationDone}, got); diff != "" {
		t.Error(diff)
	}
}

// TestStart: while a state is loaded nothing happens. Then there is one event, and what should have been seen before.
func TestStart(t *testing.T) {
	_, f := quiet()
	loading := *f
	loading.Snapshot = &world.Snapshot{}
	if got := Step(nil, &loading); got != nil {
		t.Errorf("while it is loaded: %q", texts(got))
	}
	f.IntermediateEnds = noon.Add(day)
	want := []string{
		"Normal Started ControlPlane east (east): version v1 started with 1 local services and 1 workloads",
		"Warning CertificateEnds Certificate intermediate (east): expires at 2026-01-02T12:00:00Z; automatic renewal is overdue, run isthmus check",
	}
	for why, before := range map[string]*Facts{"the first moment": nil, "after loading": &loading} {
		if diff := cmp.Diff(want, texts(Step(before, f))); diff != "" {
			t.Errorf("%s: %s", why, diff)
		}
	}
}

// TestSource: what another cluster has told is its own, in the ring's books.
func TestSource(t *testing.T) {
	state, before := quiet()
	after := *before
	updates(exporting(2, nil), mesh.DeleteWorkload{Name: webPod})(&after, state)
	for _, e := range Step(before, &after) {
		if e.Other != (e.Cluster == "west") {
			t.Errorf("%s: Other is %v", texts([]Event{e}), e.Other)
		}
	}
}

// TestCost: a step between two states looks at what has changed between them, whatever their size.
func TestCost(t *testing.T) {
	state, before := quiet()
	all := make([]mesh.Update, 0, 1000)
	for i := range 1000 {
		name := fmt.Sprintf("s%d", i)
		all = append(all, mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: name}, Value: &mesh.Service{Name: mesh.ServiceName{Namespace: "shop", Name: name}, Ports: ports, Selector: map[string]string{"app": name}}})
	}
	step := func(state world.Folded) float64 {
		before.Snapshot = state.Snapshot()
		after := *before
		updates(mesh.SetHealth{Name: webPod})(&after, state)
		return testing.AllocsPerRun(20, func() { Step(before, &after) })
	}
	if small, large := step(state), step(state.Apply(all...)); large > small+20 {
		t.Errorf("%v allocations with 1 service, %v with 1,001", small, large)
	}
}
