package suspect

import (
	"net/netip"
	"strings"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"

	"isthmus.dev/isthmus/xds/xdsname"
)

// failure is a connection or a request that reached no application.
type failure struct {
	// peer has only an address if it is not a slot.
	peer peer
	// connected is set if the peer's sidecar reported the failure.
	connected bool
}

// upstream is where an attempt was sent.
type upstream struct {
	// endpoint has only an address if it is not a slot.
	endpoint
	// connection is unknown behind an internal listener.
	connection ends
}

func upstreamOf(c *dataaccesslogv3.AccessLogCommon) (u upstream) {
	fields := strings.Split(c.GetCustomTags()[xdsname.UpstreamTag], " ") // without a connection, the protocol is empty
	if len(fields) != 3 {
		return u
	}
	u.address, _ = netip.ParseAddrPort(fields[0])
	if internal, ok := strings.CutPrefix(fields[0], "envoy://"); ok {
		listener, id, _ := strings.Cut(internal, "/")
		u.endpoint, _ = slotAt(listener, id)
	}
	u.connection.local = addressOf(c.GetUpstreamLocalAddress())
	u.connection.remote, _ = netip.ParseAddrPort(fields[1])
	u.http2 = fields[2] == "HTTP/2"
	return u
}

// failureOf reports false for an application's own response.
func failureOf(entry *dataaccesslogv3.HTTPAccessLogEntry) (failure, bool) {
	c := entry.GetCommonProperties()
	_, unreached := entry.GetResponse().GetResponseHeaders()[xdsname.UnreachedHeader]
	return failure{peer: upstreamOf(c).peer, connected: unreached}, unreached || c.GetResponseFlags().GetUpstreamConnectionFailure()
}
