package kubernetes

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh/health"
)

func TestOnlyUnpinnedProxiesNeedARestart(t *testing.T) {
	_, pins := installation.ProxyPinsFromArgs([]string{`--injection={"tags":{"shop":"old"}}`})
	for instance, want := range map[string]health.Status{"shop/a": health.OK, "other/a": health.Warn} {
		got := checkPins(&world.Snapshot{}, pins, "v0.9.0", []*adminpb.Proxy{{Instance: instance, Version: "v0.8.0", Connected: true}})
		if len(got) != 1 || got[0].Status != want {
			t.Errorf("%s: got %v, want %s", instance, got, want)
		}
	}
}
