package commit

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
)

func TestMovedSlotGetsANewGenerationBeforeItIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistry()
		r.moved = make(chan allocate.MovedPod)
		pod := func(name, address string, ready bool) mesh.Update {
			return mesh.SetWorkload{Workload: &mesh.Workload{
				Name: mesh.WorkloadName{Namespace: "shop", Name: name}, Labels: map[string]string{"app": "ratings"},
				Address: netip.MustParseAddr(address), Ready: ready,
			}}
		}
		o, _ := start(t, r, append(exported(), pod("ratings-2", "10.0.0.2", true), pod("ratings-3", "10.0.0.3", false))...)
		confirmed := make(chan struct{}, 2)
		expect := func(when string, confirmations int, want ...uint32) {
			t.Helper()
			time.Sleep(time.Minute)
			var got []uint32
			for _, s := range o.Snapshot().Backends.At(ratings).Slots {
				got = append(got, s.Slot.Generation)
			}
			if !slices.Equal(got, want) || len(confirmed) != confirmations {
				t.Errorf("%s: generations %v and %d confirmations, want %v and %d", when, got, len(confirmed), want, confirmations)
			}
		}
		expect("at the start", 0, 1, 1, 1)
		r.set(func(r *registry) { r.broken = errors.New("unavailable") })
		host := ratings.ClusterSetHost()
		r.moved <- allocate.MovedPod{Done: func() { confirmed <- struct{}{} }, Names: []string{
			mesh.SlotSNI(1+allocate.SlotStride, 80, "", host), mesh.SlotSNI(2, 80, "", host), mesh.SNI(80, "", host), "s0",
		}}
		expect("while the registry is down", 0, 1, 1, 1)
		r.set(func(r *registry) { r.broken = nil })
		expect("after a report of one ready slot and one unready", 1, 1, 2, 1)
	})
}
