package proxies

import (
	"context"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/allocate"
)

// maxMovedSlots limits the names in one report.
const maxMovedSlots = 1024

// MovedSlots delivers the gateways' reports of slots that lead to other pods, to one receiver.
func (t *Tracker) MovedSlots() <-chan allocate.MovedPod { return t.moved }

// noteMoved queues a gateway's batch once. A gateway reports the next one only after a confirmation, so that replaces it.
func (s *session) noteMoved(report *workloadpb.HealthReport) {
	batch := report.GetMovedBatch()
	if len(report.GetMovedSlots()) == 0 || batch == s.movedBatch {
		return
	}
	s.movedBatch = batch
	select {
	case <-s.moved:
	default:
	}
	s.moved <- allocate.MovedPod{Names: report.GetMovedSlots(), Done: func() { s.order(Order{MovedBatch: batch}) }}
}

// forwardMoved keeps a receiver that waits for the registry from delaying health reports.
func (s *session) forwardMoved(ctx context.Context) {
	var next allocate.MovedPod
	var to chan<- allocate.MovedPod // nil while no batch waits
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
