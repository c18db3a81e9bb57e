package resilience

import (
	"cmp"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/xds/tuning"
)

// Profile selects when a proxy gives up on a silent peer and ends the requests in flight to it. Under every profile the
// agent steers new requests away after about a second (docs/design/routing.md#failure-detection). The zero value means that
// none is selected, and acts as Patient.
type Profile string

// The profiles.
const (
	// Patient lets requests survive a peer that is only slow.
	Patient Profile = "Patient"
	// Fast retries elsewhere after about a second, and fails the requests that cannot be retried.
	Fast Profile = "Fast"
)

const (
	// GiveUpTimeout is how long a peer may be silent under the Patient profile.
	GiveUpTimeout = tuning.PingTimeout
	// GatewayAddressTimeout limits the TCP handshake with one of several gateway addresses. It allows for one lost SYN,
	// and leaves time to try the next address before GiveUpTimeout.
	GatewayAddressTimeout = 2500 * time.Millisecond
	// PingInterval is how often a quiet HTTP/2 connection between sidecars is tested under the Patient profile.
	PingInterval = time.Second
	// ApplicationIdle is how long a sidecar keeps an idle connection to its application. Servers close HTTP/1.1
	// connections after as little as 2 s (Gunicorn), and a request that is sent at that instant fails.
	ApplicationIdle = time.Second
)

// ConnectTimeout limits the TCP and TLS handshakes together.
func (p Profile) ConnectTimeout() time.Duration {
	if p == Fast {
		return ConnectTimeout
	}
	return GiveUpTimeout
}

// HTTP2 is the package's [HTTP2] under this profile. A connect timeout of 0 means the profile's.
func (p Profile) HTTP2(connect time.Duration) (*httpv3.HttpProtocolOptions, *corev3.Http2ProtocolOptions) {
	connect = cmp.Or(connect, p.ConnectTimeout())
	options, http2 := HTTP2(connect)
	if p != Fast {
		// The first PING is due while Envoy still connects, so it must not time out before the connect timeout does.
		http2.ConnectionKeepalive.Interval = duration(min(max(PingInterval, connect+keepaliveMargin-GiveUpTimeout), MaxKeepalive))
		http2.ConnectionKeepalive.Timeout = duration(GiveUpTimeout)
	}
	return options, http2
}

// TCPKeepalive keeps idle connections known to load balancers and NAT gateways, which forget them after 60 s or more.
// It also closes connections whose peer has been unreachable for 130 s.
func TCPKeepalive() *corev3.TcpKeepalive { return tuning.StandardKeepalive() }

// KeptAlive returns the options of an Envoy cluster whose connections use [TCPKeepalive].
func KeptAlive() *clusterv3.UpstreamConnectionOptions {
	return &clusterv3.UpstreamConnectionOptions{TcpKeepalive: TCPKeepalive()}
}
