// Package flowcontrol has the HTTP/2 window sizes with which no stalled stream can delay another.
//
// A stalled stream holds its whole window, and that counts against the connection's window. Envoy renews a window only when
// half of it has been consumed. The connection's window must therefore exceed twice the sum of its streams' windows.
// See docs/design/routing.md#flow-control.
package flowcontrol

import (
	"math"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// ConnectionWindow is the largest that HTTP/2 allows, in bytes. It reserves no memory.
	ConnectionWindow = math.MaxInt32
	// MeshStreams is the most streams that a proxy opens on one connection to another proxy. Further ones open another.
	MeshStreams = 500
	// meshWindow is what a proxy buffers for a stalled stream, and the most that a stream carries per round trip, in bytes.
	meshWindow = 2 << 20
	// applicationWindow suits Envoy's default of 1,024 streams. It is also the largest request body that is retried.
	applicationWindow = 1 << 20
)

// Mesh returns the options for either end of a connection between proxies. The client must add [MeshStreams].
func Mesh() *corev3.Http2ProtocolOptions {
	o := options(meshWindow)
	o.AllowConnect = true // a WebSocket is an extended CONNECT (RFC 8441)
	return o
}

// Application returns the options for a connection between a sidecar and an application.
func Application() *corev3.Http2ProtocolOptions { return options(applicationWindow) }

func options(streamWindow uint32) *corev3.Http2ProtocolOptions {
	return &corev3.Http2ProtocolOptions{
		InitialStreamWindowSize:     wrapperspb.UInt32(streamWindow),
		InitialConnectionWindowSize: wrapperspb.UInt32(ConnectionWindow),
	}
}
