package resilience

import (
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/xds/tuning"
)

// Bounds of what callers from outside send and of how long they may take, as Envoy advises at the edge
// (https://www.envoyproxy.io/docs/envoy/v1.40.0/configuration/best_practices/edge). No bound on a whole request: uploads and
// streams may last.
const (
	// StrangerHeaderFields and StrangerHeaderKB are Envoy's own: a browser stays far below.
	StrangerHeaderFields = 100
	StrangerHeaderKB     = 60
	// StrangerHeaderTimeout is how long the header of a request may take.
	StrangerHeaderTimeout = 10 * time.Second
	// StrangerStreamIdle ends requests on which nothing moves; StrangerIdle connections without any.
	StrangerStreamIdle = 5 * time.Minute
	StrangerIdle       = time.Hour
	// StrangerQUICIdle ends connections by UDP on which no packet arrives: nobody says so who is gone. Clients that wait for an answer send some.
	StrangerQUICIdle = 30 * time.Second
	// StrangerBuffer is what is kept of one connection when the other side is slow, in bytes.
	StrangerBuffer = 32 << 10
)

// Stranger has the settings of connections from outside.
func Stranger() *corev3.HttpProtocolOptions {
	return &corev3.HttpProtocolOptions{IdleTimeout: durationpb.New(StrangerIdle), MaxHeadersCount: wrapperspb.UInt32(StrangerHeaderFields)}
}

// StrangerHTTP2 bounds how much one connection from outside can ask for at once.
func StrangerHTTP2() *corev3.Http2ProtocolOptions {
	return &corev3.Http2ProtocolOptions{
		MaxConcurrentStreams: wrapperspb.UInt32(100), InitialStreamWindowSize: wrapperspb.UInt32(64 << 10),
		InitialConnectionWindowSize: wrapperspb.UInt32(tuning.ConnectionWindow), OverrideStreamErrorOnInvalidHttpMessage: wrapperspb.Bool(true),
	}
}

// StrangerQUIC is the same for HTTP/3. Envoy would keep 16 MiB for a request.
func StrangerQUIC() *corev3.QuicProtocolOptions {
	http2 := StrangerHTTP2()
	return &corev3.QuicProtocolOptions{
		MaxConcurrentStreams: http2.MaxConcurrentStreams, InitialStreamWindowSize: http2.InitialStreamWindowSize,
		InitialConnectionWindowSize: wrapperspb.UInt32(24 << 20), // the most that Envoy allows
	}
}
