package drain

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/xds/tuning"
)

const (
	// closing are the states of a socket that has queued its FIN. Its process may have closed it.
	closing = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
	open    = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_FIN_WAIT2
)

// Deliver returns when the peers' kernels have all that an application wrote before it exited, or with an error as [Wait] does.
// Connections that are merely open do not delay it.
func Deliver(ctx context.Context, envoy Admin) error {
	for before := false; ; {
		load, err := read(ctx, envoy)
		if err != nil {
			return err
		}
		// Data that moves between two queues is in neither, so an open connection needs two readings.
		idle := !undelivered(load)
		if idle && (before || load.Inbound+load.Outbound == 0) {
			return nil
		}
		before = idle
		if !backoff.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// undelivered reports whether data waits for a handshake, or in a socket's queue. Without sock_diag it sees only the former.
func undelivered(load Load) (waits bool) {
	states := uint32(closing)
	if load.Inbound+load.Outbound > 0 {
		states, waits = closing|open, load.Outbound > 0 && load.connecting > 0
	}
	lister := tcpconn.NewLister(states, 0)
	defer lister.Close()
	_ = lister.List(true, func(c tcpconn.Connection) { waits = waits || holdsData(c) }) // isthmus check reports the cause
	return waits
}

// holdsData ignores a lost path. The socket may be any of the proxy's, such as one to a control plane that is cut off.
func holdsData(c tcpconn.Connection) bool {
	lost := c.Retransmits > 0 && time.Duration(c.Last_ack_recv)*time.Millisecond >= tuning.PingTimeout
	return c.Queued > 0 && !lost || c.State == unix.BPF_TCP_CLOSE_WAIT && c.Unread > 1
}
