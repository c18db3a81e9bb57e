package event

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestSummarizeNamesTheChangedFields(t *testing.T) {
	name := object("VirtualService")
	with := func(spec string) *world.Snapshot {
		o := &rule.Object{Name: name, Source: []byte(`{"spec": ` + spec + `}`)}
		return world.Folded{}.Apply(mesh.SetObject{Name: name, Value: o}).Snapshot()
	}
	for _, test := range []struct {
		why, was, is  string
		onlyWeights   bool
		before, after string
	}{
		{"an Istio weight defaults to 0", `{"http": [{"route": [{"weight": 100}, {}]}]}`,
			`{"http": [{"route": [{"weight": 50}, {"weight": 50}]}]}`,
			false, "http[0].route weights: 100/0", "http[0].route weights: 50/50"},
		{"a Gateway API weight defaults to 1", `{"rules": [{"backendRefs": [{}, {}]}]}`, `{"rules": [{"backendRefs": [{"weight": 3}, {}]}]}`,
			true, "rules[0].backendRefs weights: 1/1", "rules[0].backendRefs weights: 3/1"},
		{"an added field", `{"hosts": ["a"]}`, `{"hosts": ["a"], "action": "DENY"}`, false, "action: unset", "action: DENY"},
		{"many fields", `{"a": 1, "b": 1, "c": 1, "d": 1}`, `{}`,
			false, "a: 1, b: 1, c: 1, and 1 more", "a: unset, b: unset, c: unset, and 1 more"},
		{"only weights", `{"rules": [{"paths": ["/a"]}]}`, `{"rules": [{"paths": ["/b"]}]}`, true, "", ""},
		{"a credential", `{"set": {"authorization": "old"}}`, `{"set": {"authorization": "new"}}`, false, "", ""},
	} {
		before, after := Summarize(with(test.was), with(test.is), name, test.onlyWeights)
		if before != test.before || after != test.after {
			t.Errorf("%s: got %q to %q, want %q to %q", test.why, before, after, test.before, test.after)
		}
	}
}

func TestLostTellsAStoppedControlPlaneFromADeadCluster(t *testing.T) {
	state, last := quiet()
	var got []bool
	for _, next := range []struct {
		health    Health
		catalogue mesh.Catalogue
	}{
		{Up, mesh.Catalogue{}},
		{Stopped, mesh.Catalogue{}},
		{Stopped, mesh.Catalogue{Lost: true, GatewayUp: true}},
		{Stopped, mesh.Catalogue{Lost: true}},
		{Up, mesh.Catalogue{}},
		{Down, mesh.Catalogue{Lost: true}},
	} {
		next.catalogue.Cluster = "west"
		state = state.Apply(mesh.SetRemote{Cluster: "west", Catalogue: &next.catalogue})
		facts := *last
		facts.Snapshot, facts.Members = state.Snapshot(), []Member{{"west", next.health}}
		for _, e := range Step(last, &facts) {
			if e.Reason == Lost {
				got = append(got, e.GatewayUp)
			}
		}
		last = &facts
	}
	if want := []bool{true, false, false}; !slices.Equal(got, want) {
		t.Errorf("the Lost events have GatewayUp %v, want %v", got, want)
	}
}
