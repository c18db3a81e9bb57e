package tuning

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
)

// An HTTP/2 connection is one queue: a request waits behind all that its proxy has accepted for other streams. These limits, in
// bytes, keep that queue short on a slow link. Envoy reads up to a buffer's limit at once, so each upload that starts adds one
// such read. Smaller ones would cost CPU.
//
// TCP_NOTSENT_LOWAT limits only what is not yet in flight, so a long link keeps its rate. Routes have their own limit for bodies, so
// that 1 MiB is still retried.
//
// Rejected alternatives:
//   - The same limits at the server's sidecar and its gateway. Requests beside 24 downloads at 10 Mbit/s then waited 1.3 s, but every
//     download between clusters cost 11 to 22 % more CPU.
//   - A smaller buffer for internal listeners. It is one setting for all of them, and a close_notify that finds one full is lost.
//   - Smaller buffers for a client's undeclared ports. Their listeners and Envoy clusters also carry TCP sessions.
//   - Smaller HTTP/2 windows. They would slow every transfer on a long link.
const (
	// ClientBuffer is for a connection from an application to an HTTP port.
	ClientBuffer = 128 << 10
	// LinkBuffer is for each hop from there to another cluster's gateway.
	LinkBuffer = 128 << 10
	// BodyBuffer is the largest body that is retried, or that a filter can buffer.
	BodyBuffer = 1 << 20

	// unsent is what a socket accepts beyond the bytes in flight. It therefore does not limit the rate of a long link.
	unsent = 128 << 10
)

// LimitUnsent returns the socket option TCP_NOTSENT_LOWAT. Without it, Linux queues up to 4 MiB.
func LimitUnsent() *corev3.SocketOption {
	return &corev3.SocketOption{Description: "TCP_NOTSENT_LOWAT", Level: 6, Name: 25, Value: &corev3.SocketOption_IntValue{IntValue: unsent}}
}
