package tuning

import (
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestWidenedStreamsCannotFillTheConnectionWindow(t *testing.T) {
	for streams := uint32(1); streams <= MeshStreams; streams++ {
		for _, moreConnections := range []bool{false, true} {
			o := MeshHTTP2()
			o.MaxConcurrentStreams = wrapperspb.UInt32(streams)
			Widen(o, moreConnections)
			got, window := o.MaxConcurrentStreams.Value, o.InitialStreamWindowSize.Value
			if 2*uint64(got)*uint64(window) >= ConnectionWindow || window < MeshWindow || got <= wideStreams && window != WideWindow {
				t.Errorf("%d streams become %d with a window of %d bytes", streams, got, window)
			}
			if got != streams && (streams != MeshStreams || !moreConnections) {
				t.Errorf("a limit of %d streams became %d (more connections: %t)", streams, got, moreConnections)
			}
		}
	}
}
