// Package ping has the HTTP/2 keepalive settings on which the control plane and the agent must agree.
package ping

import (
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
)

const (
	// Timeout is how long a peer may be silent by default.
	Timeout = 8 * time.Second
	// RemoteInterval and RemoteIdle apply to hosts with endpoints in other clusters, where a new connection takes two long round
	// trips. An idle connection then sends as many PINGs as a local one does in its 30 s, and no TCP keepalive probe.
	RemoteInterval, RemoteIdle = 15 * time.Second, 7 * time.Minute
)

// IsDefault reports whether a keepalive is that of the default profile. A DestinationRule's sends no PING ahead of a request.
func IsDefault(k *corev3.KeepaliveSettings) bool {
	return k.GetConnectionIdleInterval() != nil && k.GetTimeout().AsDuration() == Timeout
}
