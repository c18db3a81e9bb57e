package replica

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
)

// ProtocolDismiss tells a leader that it has been replaced. The handshake is the whole message.
const ProtocolDismiss = "isthmus-dismiss/1"

// maxPredecessors limits the earlier leaders that an announcement lists.
const maxPredecessors = 4

// linkRecord is a stored announcement. It lists earlier leaders, because one of them may stay frozen for longer than its successor leads.
type linkRecord struct {
	Announcement
	Predecessors []Announcement `json:"predecessors,omitempty"`
}

// Succeed returns the data that replaces the stored announcement, and the latest earlier leaders at other addresses.
func (a Announcement) Succeed(stored []byte) (data []byte, predecessors []Announcement, err error) {
	var earlier linkRecord
	if json.Unmarshal(stored, &earlier) == nil { // absent or damaged data must not prevent a leader
		for _, p := range append([]Announcement{earlier.Announcement}, earlier.Predecessors...) {
			if p.Address != a.Address && p.Address.IsValid() {
				predecessors = append(predecessors, p)
			}
		}
	}
	predecessors = slices.Clip(predecessors[:min(len(predecessors), maxPredecessors)])
	data, err = json.Marshal(linkRecord{Announcement: a, Predecessors: predecessors})
	return data, predecessors, err
}

// Dismiss tells a leader that it has been replaced, until it has stopped listening or ctx ends.
func (a Announcement) Dismiss(ctx context.Context) {
	for wait := (backoff.Backoff{Min: 100 * time.Millisecond, Max: 3 * time.Second}); ctx.Err() == nil; wait.Wait(ctx) {
		conn, err := a.Dial(ctx, ProtocolDismiss)
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errOtherKey) {
			return
		} else if err != nil {
			continue
		}
		// With TLS 1.3 the client finishes its handshake first. The leader closes the connection once it has finished too.
		if conn.SetReadDeadline(time.Now().Add(handshakeTimeout)) == nil {
			_, _ = io.Copy(io.Discard, conn) // the next attempt shows whether it has had an effect
		}
		conn.Close()
	}
}
