package analyze_test

import (
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestLoserOfAnAddressGetsTheFinding(t *testing.T) {
	workload := func(namespace, spec string) string {
		return object("WorkloadEntry", namespace, "w", "{labels: {app: x}, "+spec+"}")
	}
	entry := func(namespace string) string {
		return object("ServiceEntry", namespace, "e",
			"{hosts: [pay.example.com], addresses: [192.0.2.1], resolution: DNS, ports: [{number: 80, name: http}]}")
	}
	const machine, server = "address: 192.0.2.1, serviceAccount: vm", "address: 192.0.2.1"
	const exported = "---\n{apiVersion: v1, kind: Service, metadata: {name: s, namespace: aaa}, " +
		"spec: {selector: {app: x}, ports: [{name: http, port: 80}]}}\n" +
		"---\n{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: s, namespace: aaa}}\n"
	unexported := []string{"ServiceExport aaa/s", "WorkloadEntry aaa/w"}
	for _, c := range []struct {
		reason, oldestFirst string
		losers              []string
	}{
		{"a newer WorkloadEntry", entry("shop") + workload("aaa", machine), []string{"WorkloadEntry aaa/w"}},
		{"a newer ServiceEntry", workload("shop", machine) + entry("aaa"), []string{"ServiceEntry aaa/e"}},
		{"one namespace names its machine", workload("shop", machine) + entry("shop"), nil},
		{"another namespace's pod", exported + workload("aaa", "address: 10.0.0.1"), unexported},
		{"another namespace's machine", exported + workload("shop", machine) + workload("aaa", server), unexported},
		{"even beside a claim of its own", exported + workload("shop", machine) +
			object("WorkloadEntry", "aaa", "v", "{"+machine+"}") + workload("aaa", server),
			[]string{"ServiceExport aaa/s", "WorkloadEntry aaa/v", "WorkloadEntry aaa/w"}},
		{"a newer machine ends no export", exported + workload("aaa", server) + workload("shop", machine), nil},
		{"two namespaces use one server", exported + workload("shop", server) + workload("aaa", server), nil},
		{"a node's address", exported + workload("aaa", "address: 10.1.0.1"), nil},
	} {
		state, objects := world.Folded{}, decodeAll(t, c.oldestFirst)
		for i, o := range objects {
			o.Created = int64(i + 1)
			o.Value, _ = config.Compile(o)
			for _, value := range []any{o.Value, objects[i].Value} {
				if w, ok := value.(*mesh.Workload); ok {
					w.Machine = true
				}
			}
			state = analyze.Applied(state, []config.Object{o})
		}
		for address, hostNetwork := range map[string]bool{"10.0.0.1": false, "10.1.0.1": true} { // pods win at any age
			state = state.Apply(mesh.SetWorkload{Workload: &mesh.Workload{
				Name: mesh.WorkloadName{Namespace: "shop", Name: address}, Address: netip.MustParseAddr(address),
				Bare: true, HostNetwork: hostNetwork,
			}})
		}
		for when, findings := range map[string][]mesh.Finding{
			"stored": analyze.All(state.Snapshot()), "applied again": analyze.Planned(state, objects),
		} {
			var losers []string
			for _, f := range findings {
				if f.Code == mesh.CodeAddressOwned || f.Code == mesh.CodeSecondEntry {
					losers = append(losers, f.Object)
				}
			}
			if !slices.Equal(losers, c.losers) {
				t.Errorf("%s, %s: findings on %q, want %q", c.reason, when, losers, c.losers)
			}
		}
	}
}
