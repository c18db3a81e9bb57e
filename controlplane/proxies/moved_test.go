package proxies

import (
	"slices"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
)

func TestEachBatchOfAGatewayIsDeliveredOnce(t *testing.T) {
	for kind, want := range map[mesh.ProxyKind][]uint64{mesh.EastWest: {1, 2}, mesh.Sidecar: nil} {
		synctest.Test(t, func(t *testing.T) {
			tracker := New(Config{})
			close(tracker.stopped) // nothing reads the health
			var confirmed []uint64
			session := tracker.Sink("")(mesh.ProxyID{Kind: kind}, func(o Order) { confirmed = append(confirmed, o.MovedBatch) })
			defer session.Close(0)
			for _, batch := range []uint64{1, 1, 2} {
				session.Report(&workloadpb.HealthReport{MovedSlots: []string{"slot"}, MovedBatch: batch})
				synctest.Wait()
				select {
				case moved := <-tracker.MovedSlots():
					moved.Done()
				default:
				}
			}
			if !slices.Equal(confirmed, want) {
				t.Errorf("%s: confirmed %v, want %v", kind, confirmed, want)
			}
		})
	}
}
