// Package sourcelimit keeps one source address from using up the connections of an east-west gateway.
//
// Envoy has only global connection limits, and a gateway has no capability to change the packet filter. The agent
// therefore counts Envoy's sockets by source (sock_diag), and steers the SYNs of a source that exceeds its share to a
// socket that never accepts (SO_ATTACH_REUSEPORT_CBPF). Neither needs a privilege, and neither touches the data path.
//
// A limit on the accept rate would instead hit the sidecars that reconnect after a restart.
package sourcelimit

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/proxy/tcpconn"
)

// Config describes the listener to protect.
type Config struct {
	// Listeners returns the ports on which Envoy listens now with SO_REUSEPORT, each with the address 0.0.0.0 or ::.
	Listeners func() []netip.AddrPort
	// Capacity is the number of connections that Envoy accepts.
	Capacity int
	Log      *slog.Logger
}

// Run limits sources until ctx ends. If the kernel lacks a feature, it logs that and the gateway runs unlimited.
func Run(ctx context.Context, config Config) error {
	l := &limiter{config: config, shares: newShares(config.Capacity), sinks: map[netip.AddrPort]*sink{}}
	defer func() {
		for _, s := range l.sinks {
			s.close()
		}
	}()
	sockstat, err := unix.Open("/proc/net/sockstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer func() { _ = unix.Close(sockstat) }()
	}
	sockstat6, err := unix.Open("/proc/net/sockstat6", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer func() { _ = unix.Close(sockstat6) }()
	}
	pace, warnings := pace{burst: l.shares.burst}, rate.Sometimes{Interval: time.Hour}
	for total := -1; backoff.Sleep(ctx, pace.pause(total)); {
		now := time.Now()
		if total = socketsInUse(sockstat, sockstat6); !pace.due(now, total, len(l.limited) > 0) {
			continue
		}
		if err := l.recount(now); err != nil {
			warnings.Do(func() { config.Log.Warn("cannot limit connections per source address", "err", err) })
		}
	}
	return ctx.Err()
}

// limiter is owned by Run.
type limiter struct {
	config  Config
	shares  *shares
	sinks   map[netip.AddrPort]*sink // by listener, while a source is limited
	limited []netip.Addr
}

func (l *limiter) recount(now time.Time) error {
	var open []connection
	listeners := map[netip.AddrPort][]uint32{}
	for _, port := range l.config.Listeners() {
		connections, inodes, err := listSockets(port)
		if err != nil {
			return err
		}
		open, listeners[port] = append(open, connections...), inodes
	}
	limited, surplus := l.shares.update(now, open)
	for _, source := range limited {
		if !slices.Contains(l.limited, source) {
			l.config.Log.Warn("source exceeds its share of the gateway's connections, dropping its new connections", "address", source)
		}
	}
	l.limited = limited
	err := l.steer(listeners)
	for _, c := range surplus {
		// Without CAP_NET_ADMIN the surplus stays until Envoy's timeouts close it.
		if err := tcpconn.Close(c.local, c.remote); err != nil && !errors.Is(err, tcpconn.ErrGone) {
			break
		}
	}
	return err
}

// steer gives each port a sink for the limited sources, or none if there are none.
func (l *limiter) steer(listeners map[netip.AddrPort][]uint32) error {
	for port, s := range l.sinks {
		listeners[port] = slices.DeleteFunc(listeners[port], func(inode uint32) bool { return inode == s.inode })
		if len(l.limited) == 0 || !slices.Equal(s.after, listeners[port]) {
			s.close()
			delete(l.sinks, port)
		}
	}
	for port, envoy := range listeners {
		if len(l.limited) == 0 || len(envoy) == 0 {
			continue
		}
		s := l.sinks[port]
		if s == nil {
			var err error
			if s, err = openSink(port, envoy); err != nil {
				return err
			}
			l.sinks[port] = s
		}
		if err := s.attract(l.limited); err != nil {
			s.close() // without its program it would get a part of every source's connections
			delete(l.sinks, port)
			return err
		}
	}
	return nil
}
