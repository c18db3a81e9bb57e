// Package pathloss ends a busy TCP connection of Envoy whose path is lost, when TCP keepalive would end an idle one.
//
// Linux sends no keepalive probe while data is unacknowledged, and retransmits for about 15 minutes.
//
// Rejected alternatives:
//   - TCP_USER_TIMEOUT. It also cuts off a reader that pauses.
//   - TCP_RTO_MAX_MS. It needs Linux 6.15, and discards a closed socket's unsent bytes after a pause of about 20 s.
//   - tcp_retries2. A pod cannot set it without privileges.
package pathloss

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
)

const (
	// While every peer acknowledges, scans aim at a thousandth of a CPU, within these intervals.
	routineSpacing, minInterval, maxInterval = 1000, 5 * time.Second, 20 * time.Second
	// Otherwise they take at most 4%.
	urgentSpacing, urgentInterval = 25, time.Second
	// unanswered retransmissions or window probes in a row suggest a lost path. A peer that only stops reading answers each probe.
	unanswered = 2

	// sending are the states in which an open socket can have data to send.
	sending = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_FIN_WAIT1
)

// Run watches the connections of the network namespace until ctx ends.
func Run(ctx context.Context, envoy reset.Socket, log *slog.Logger) error {
	lister, failures := tcpconn.NewLister(sending, 0), rate.Sometimes{Interval: time.Hour}
	defer lister.Close()
	for pause := minInterval; backoff.Sleep(ctx, backoff.UntilBeat(pause)); {
		var silent []reset.Target
		start, count := time.Now(), 0
		err := lister.List(true, func(c tcpconn.Connection) {
			if c.Queued > 0 && max(c.Retransmits, c.Probes) >= unanswered {
				silent = append(silent, reset.Target{Cookie: c.Cookie, Silence: time.Duration(max(c.Last_ack_recv, 1)) * time.Millisecond})
			}
		})
		cost := time.Since(start)
		pause = max(routineSpacing*cost, minInterval)
		if len(silent) > 0 {
			pause = max(urgentSpacing*cost, urgentInterval)
			count, err = envoy.Reset(ctx, silent)
		}
		pause = min(pause, maxInterval)
		if count > 0 {
			log.Warn("closed connections whose path is lost", "connections", count)
		}
		if err != nil && ctx.Err() == nil {
			failures.Do(func() {
				log.Warn("cannot end lost connections; a busy one can outlast its peer by 15 minutes", "err", err)
			})
		}
	}
	return ctx.Err()
}
