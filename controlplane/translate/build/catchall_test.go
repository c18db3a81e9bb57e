package build

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

func headlessService(namespace, name, app string) mesh.Update {
	return mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: namespace, Name: name}, Value: &mesh.Service{
		Name: mesh.ServiceName{Namespace: namespace, Name: name}, Selector: map[string]string{"app": app}, Headless: true,
		Ports: []mesh.Port{{Number: 5432, TargetPort: 5432, Protocol: mesh.TCP}},
	}}
}

func TestSidecarHasOnlyItsHeadlessServices(t *testing.T) {
	state := world.Folded{}.Apply(large(4)...)
	for i := range 3 {
		state = state.Apply(headlessService(fmt.Sprint("ns", i), fmt.Sprint("db", i), fmt.Sprint("s", i)))
	}
	state = state.Apply(headlessService("ns2", "peers", "s2"))
	const table, all = hostload.HeadlessKey, "db0 db1 db2"
	listed := scope("ns3", "own", &rule.Scope{Shown: []rule.Pattern{{Namespace: "ns1", Host: "*"}}})
	for _, c := range []struct {
		why    string
		app    int
		demand *Demand
		with   []mesh.Update
		want   string
	}{
		{"an unrelated sidecar", 3, demandOf(table), nil, ""},
		{"a member", 0, demandOf(table), nil, "db0"},
		{"a client", 3, demandOf(table, "db1.ns1.svc.cluster.local"), nil, "db1"},
		{"a client of pods that two Services have", 3, demandOf(table, "peers.ns2.svc.cluster.local"), nil, "db2"},
		{"a Sidecar", 3, demandOf(table), []mesh.Update{listed}, "db1"},
		{"a client outside its Sidecar", 3, demandOf(table, "db0.ns0.svc.cluster.local"), []mesh.Update{listed}, "db0 db1"},
		{"loadHosts: All", 3, demandOf(table), []mesh.Update{settings(&rule.Mesh{LoadAllHosts: true})}, all},
		{"an agent of 0.5.0", 3, demandOf(), nil, all},
		{"an agent that loads nothing on demand", 3, nil, nil, all},
	} {
		id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: fmt.Sprint("ns", c.app), Instance: fmt.Sprintf("s%d-0", c.app)}
		has, _ := From(state.Apply(c.with...).Snapshot(), options).Select(id, c.demand, Selection{})
		r, _ := has.Get(xds.ListenerType, translate.OutboundListener)
		l := &listenerv3.Listener{}
		if err := r.Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, chain := range l.FilterChains {
			if _, host, ok := strings.Cut(chain.Name, "||"); ok {
				got = append(got, strings.Split(host, ".")[0])
			}
		}
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s has the filter chains of %v, want %q", c.why, got, c.want)
		}
		for i := range 3 {
			if !bytes.Contains(r.Body.Value, fmt.Appendf(nil, "10.0.%d.9", i)) {
				t.Errorf("%s passes connections to db%d through", c.why, i)
			}
		}
	}
}
