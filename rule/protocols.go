package rule

import (
	"cmp"
	"time"
)

// DefaultDetectionTimeout is how long a proxy waits for a client's first bytes before it treats the connection as TCP.
const DefaultDetectionTimeout = 200 * time.Millisecond

// Protocols are the mesh's settings for protocol detection and for how proxies handle HTTP. The zero value is the default.
type Protocols struct {
	// NoDetection makes this cluster's proxies treat ports without a declared protocol as TCP.
	NoDetection bool
	// RouteByHost makes sidecars follow the Host header or the SNI at addresses without a listener.
	RouteByHost bool `json:",omitempty"`
	// Timeout replaces DefaultDetectionTimeout if it is not 0.
	Timeout time.Duration
	// PreserveHeaderCase keeps the case of HTTP/1.1 header names, at the price of HTTP/1.1 between sidecars.
	PreserveHeaderCase bool
	// NoTracing removes the tracer. Proxies then create no spans, and pass trace headers on unchanged.
	NoTracing bool
	// B3 makes proxies read and write Zipkin's trace headers too.
	B3 bool `json:",omitempty"`
	// NoCodeStats turns off Envoy's own statistics of response codes and times. Istio's request metrics do not use them.
	NoCodeStats bool
	// WideGateways gives ingress and egress gateways the sidecars' HTTP/2 stream window for responses.
	WideGateways bool
	// TCPKeepalive is the time and interval in seconds, and the number of probes, for pools without their own; all 0 if not set.
	TCPKeepalive [3]uint32 `json:",omitzero"`
}

// DetectionTimeout is how long a client may stay silent before its connection is treated as TCP.
func (p Protocols) DetectionTimeout() time.Duration {
	return cmp.Or(p.Timeout, DefaultDetectionTimeout)
}

// ProtocolSettings returns the mesh's settings; m may be nil.
func (m *Mesh) ProtocolSettings() Protocols {
	if m == nil {
		return Protocols{}
	}
	return m.Protocols
}
