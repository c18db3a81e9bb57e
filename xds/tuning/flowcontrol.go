package tuning

import (
	"cmp"
	"math"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// This file has the HTTP/2 windows and limits with which one stream cannot delay or end another.
//
// A stalled stream holds its whole window, and that counts against the connection's window. Envoy renews a window only when
// half of it has been consumed. The connection's window must therefore exceed twice the sum of its streams' windows.
//
// A wide window is fast on a long link, and costs memory for each slow reader. Envoy has one window for all endpoints of an Envoy
// cluster, so a host with both local and remote endpoints gets a size in between. Splitting such a host into two Envoy clusters would
// double its cost in every sidecar.
//
// delayed_close_timeout is off, because any value either delays a close or cuts off a slow reader.

const (
	// ConnectionWindow is the largest that HTTP/2 allows, in bytes. It reserves no memory.
	ConnectionWindow = math.MaxInt32
	// MeshStreams is the most streams that a proxy opens on one connection to another proxy. Further ones open another.
	MeshStreams = 500
	// MeshWindow is what a proxy buffers for a stalled stream, in bytes. A stream carries about half of it per round trip.
	MeshWindow = 2 << 20
	// LocalWindow replaces MeshWindow for the responses from a proxy's own cluster, where a round trip takes a millisecond or two.
	LocalWindow = 512 << 10
	// WideWindow replaces MeshWindow for the responses over long links. Half of it is Linux's default limit for a TCP sender.
	WideWindow = 8 << 20
	// windowsPerLimit lets about 100 stalled downloads fit a memory limit. Each takes 1.5 windows, and 1 MiB for its client.
	windowsPerLimit = 512
	// wideStreams is MeshStreams for WideWindow. Servers keep MeshWindow for uploads, because a client may open MeshStreams.
	wideStreams = 120
	// applicationWindow suits Envoy's default of 1,024 streams. It is also the largest request body that is retried.
	applicationWindow = 1 << 20

	// unlimitedResets is more cancelled streams per second than a proxy can process.
	unlimitedResets = 1_000_000
	// queuedFrames is how many frames may wait for a stalled socket. Envoy stops reading at 1 MiB of them, which is about
	// 100,000 of the smallest, but each stream adds what it has already read.
	queuedFrames = 1_000_000
)

// MeshHTTP2 returns the options for either end of a connection between proxies. The client must add [MeshStreams].
func MeshHTTP2() *corev3.Http2ProtocolOptions {
	o := shared(options(MeshWindow))
	o.AllowConnect = true // a WebSocket is an extended CONNECT (RFC 8441)
	return o
}

// Widen gives a client's options from [MeshHTTP2] the largest stream window that is safe, up to [WideWindow]. If more connections
// may be opened, it lowers the default number of streams for that.
func Widen(o *corev3.Http2ProtocolOptions, moreConnections bool) {
	if moreConnections && o.MaxConcurrentStreams.GetValue() == MeshStreams {
		o.MaxConcurrentStreams = wrapperspb.UInt32(wideStreams)
	}
	window := wideStreams * WideWindow / max(o.MaxConcurrentStreams.GetValue(), wideStreams)
	o.InitialStreamWindowSize = wrapperspb.UInt32(max(window, MeshWindow))
}

// Narrow lowers the stream window of o, which may be nil, to at most window. It reports whether that changes o.
func Narrow(o *corev3.Http2ProtocolOptions, window uint32) bool {
	wide := o.GetInitialStreamWindowSize().GetValue() > window
	if wide {
		o.InitialStreamWindowSize = wrapperspb.UInt32(window)
	}
	return wide
}

// Affordable returns the largest stream window for a proxy with a memory limit in bytes. 0 means no limit.
func Affordable(memory uint64) uint32 {
	if memory == 0 {
		return WideWindow
	}
	return uint32(min(max(memory/windowsPerLimit, LocalWindow), WideWindow))
}

// HTTP2 returns the HTTP/2 options of a cluster, or nil.
func HTTP2(o *httpv3.HttpProtocolOptions) *corev3.Http2ProtocolOptions {
	return cmp.Or(o.GetExplicitHttpConfig().GetHttp2ProtocolOptions(), o.GetAutoConfig().GetHttp2ProtocolOptions(),
		o.GetUseDownstreamProtocolConfig().GetHttp2ProtocolOptions())
}

// ApplicationHTTP2 returns the options for a connection with an application that need not be trusted. They keep Envoy's defences
// against floods.
func ApplicationHTTP2() *corev3.Http2ProtocolOptions { return options(applicationWindow) }

// OwnApplicationHTTP2 returns the options for a connection from a sidecar's own application, which its users share.
func OwnApplicationHTTP2() *corev3.Http2ProtocolOptions { return shared(ApplicationHTTP2()) }

func options(streamWindow uint32) *corev3.Http2ProtocolOptions {
	return &corev3.Http2ProtocolOptions{
		InitialStreamWindowSize:     wrapperspb.UInt32(streamWindow),
		InitialConnectionWindowSize: wrapperspb.UInt32(ConnectionWindow),
	}
}

// shared lifts the limits at which Envoy closes a whole connection. They assume one client, but here the ordinary
// behaviour of many users adds up.
func shared(o *corev3.Http2ProtocolOptions) *corev3.Http2ProtocolOptions {
	o.StreamResetBurst, o.StreamResetRate = wrapperspb.UInt64(unlimitedResets), wrapperspb.UInt64(unlimitedResets)
	o.MaxOutboundFrames, o.MaxOutboundControlFrames = wrapperspb.UInt32(queuedFrames), wrapperspb.UInt32(queuedFrames)
	o.OverrideStreamErrorOnInvalidHttpMessage = wrapperspb.Bool(true)
	return o
}
