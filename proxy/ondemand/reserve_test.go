package ondemand

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// until: 10, because an agent of 0.8.0 adds filters to the listeners in a cache that lack the mark
func TestListenerFromTheReserveHasTheMark(t *testing.T) {
	var host hostload.ReserveHost
	for _, r := range (translate.OnDemand{Self: "east", Federation: "mesh.test", Loaded: &mesh.Dialled{}}).Resources()[xds.ListenerType] {
		host.Resources = append(host.Resources, hostload.ReserveResource{Name: r.Name, Body: r.Body})
	}
	first := withHost(xds.State{}, xds.State{}, host, nil)
	for why, state := range map[string]xds.State{"added": first, "merged": withHost(xds.State{}, first, host, nil)} {
		r, _ := state.Get(xds.ListenerType, xds.LoadedListener)
		if n := strings.Count(string(r.Body.GetValue()), "DOWNSTREAM_LOCAL_CLOSE_REASON"); n != 1 || !strings.HasSuffix(r.Version, "+final") {
			t.Errorf("the %s listener lacks the mark, or reports a close %d times", why, n)
		}
	}
}
