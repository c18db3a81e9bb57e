package analyze_test

import (
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestExportedEntryWithoutSidecarIsReported(t *testing.T) {
	entry, export := object("WorkloadEntry", "shop", "legacy", "{address: 192.0.2.1, labels: {app: ledger}}"), exportOf("ledger")
	decode := func(yaml string) []config.Object {
		objects, _ := config.Decode([]config.File{{Name: "in.yaml", Data: []byte(yaml)}}, "shop")
		return objects
	}
	for there, applied := range map[string]string{registry + entry: export, registry + export: entry} {
		state, objects := analyze.Applied(world.Folded{}, decode(there)), decode(applied)
		if got := analyze.Planned(state, objects); len(got) != 1 || got[0].Code != mesh.CodeExportNoSidecar {
			t.Errorf("%s: %v, want %s", applied, got, mesh.CodeExportNoSidecar)
		}
		if b := analyze.Applied(state, objects).Snapshot().Backends.At(mesh.ServiceName{Namespace: "shop", Name: "ledger"}); len(b.Instances) != 1 || len(b.Callable()) > 0 {
			t.Errorf("%s: want a local endpoint that gets no slot: %+v", applied, b)
		}
	}
}
