package tuning

import (
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
)

// This file has the HTTP/2 keepalive settings on which the control plane and the agent must agree.

const (
	// PingTimeout is how long a peer may be silent by default.
	PingTimeout = 8 * time.Second
	// RemotePingInterval and RemoteTimeout apply to hosts with endpoints in other clusters, where a PING can wait behind an upload on a
	// slow link. With Envoy's jitter of 15% on the interval, they add up to less than 30 s.
	RemotePingInterval, RemotePingTimeout = 5 * time.Second, 24 * time.Second
	// SlowPingTimeout replaces RemoteTimeout in an Envoy whose agent ends a connection after RemoteTimeout without progress.
	SlowPingTimeout = 2 * time.Minute
	// RemoteIdle keeps such a host's idle connections, because a new one takes two long round trips.
	RemoteIdle = 7 * time.Minute
)

// IsDefaultPing reports whether a keepalive is that of the default profile. A DestinationRule's sends no PING ahead of a request.
func IsDefaultPing(k *corev3.KeepaliveSettings) bool {
	return k.GetConnectionIdleInterval() != nil && k.GetTimeout().AsDuration() == PingTimeout
}

// IsFrequentPing reports whether a live peer replies more often than Timeout, and no DestinationRule has chosen when to give up.
func IsFrequentPing(k *corev3.KeepaliveSettings) bool {
	return k.GetConnectionIdleInterval() != nil && k.GetInterval() != nil && k.Interval.AsDuration() <= RemotePingInterval
}
