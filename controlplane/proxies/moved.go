package proxies

import (
	"context"

	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/controlplane/internal/podslot"
)

// maxMovedSlots limits the names in one report.
const maxMovedSlots = 1024

// MovedSlots delivers the gateways' reports of slots that lead to other pods, to one receiver.
func (t *Tracker) MovedSlots() <-chan podslot.Moved { return t.moved }

// noteMoved queues a gateway's batch once. A gateway reports the next one only after a confirmation, so that replaces it.
func (s *session) noteMoved(report *workload.HealthReport) {
	batch := report.GetMovedBatch()
	if len(report.GetMovedSlots()) == 0 || batch == s.movedBatch {
		return
	}
	s.movedBatch = batch
	select {
	case <-s.moved:
	default:
	}
	s.moved <- podslot.Moved{Names: report.GetMovedSlots(), Done: func() { s.order(Order{MovedBatch: batch}) }}
}

// forwardMoved keeps a receiver that waits for the registry from delaying health reports.
func (s *session) forwardMoved(ctx context.Context) {
	var next podslot.Moved
	var to chan<- podslot.Moved // nil while no batch waits
	for {
		select {
		case next = <-s.moved:
			to = s.tracker.moved
		case to <- next:
			to = nil
		case <-ctx.Done():
			return
		}
	}
}
