package admin

import (
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestReadinessChangeListsNoProxies(t *testing.T) {
	var state world.Folded
	web, lists := mesh.WorkloadName{Namespace: "shop", Name: "web"}, 0
	r := &Recorder{Proxies: func() []*adminpb.Proxy { lists++; return []*adminpb.Proxy{{Instance: web.String()}} }}
	for _, c := range []struct {
		update mesh.Update
		want   int
	}{
		{mesh.SetWorkload{Workload: &mesh.Workload{Name: web}}, 1},
		{mesh.SetHealth{Name: web, Ready: true}, 0},
		{mesh.SetHealth{Name: web}, 0},
		{mesh.DeleteWorkload{Name: web}, 1},
	} {
		state, lists = state.Apply(c.update), 0
		if list := r.proxyList(state.Snapshot()); len(list) == 0 || lists != c.want {
			t.Errorf("after %+v: %d bytes from %d lists, want %d lists", c.update, len(list), lists, c.want)
		}
	}
}
