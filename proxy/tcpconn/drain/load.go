package drain

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Admin is Envoy's admin API.
type Admin interface {
	Text(ctx context.Context, method, pathAndQuery string) (string, error)
}

// Load is the traffic of one Envoy at one time.
type Load struct {
	// Requests are the HTTP requests in flight, in both directions. Buffered is the bytes of responses not yet sent.
	Requests, Buffered int64
	// Inbound and Outbound are the open connections that do not carry HTTP. All of a gateway's are inbound, except that
	// those to the control plane are omitted: they never close, and they reconnect without loss.
	Inbound, Outbound int64
	// Arrived counts inbound requests and connections, and Bytes the data of opaque connections, since Envoy started.
	Arrived, Bytes int64
	// Undelivered is set if an exit would discard data that the proxy has accepted. Only Policy.Deliver reads it.
	Undelivered bool
	// connecting are the connections and requests that wait for a handshake.
	connecting int64
}

// statistics selects what parseLoad needs. Package bootstrap must keep these statistics.
var statistics = "^(" + strings.Join([]string{
	mesh.ClientConnections,
	strings.TrimSuffix(mesh.ClientConnections, "active") + "total",
	`http\.` + mesh.AnyStat + `\.downstream_(rq_(active|total)|cx_(active|tx_bytes_buffered))`,
	`tcp\..*\.downstream_cx_[rt]x_bytes_total`,
	`cluster\.` + mesh.AnyStat + `\.upstream_rq_pending_active`,
	`cluster\.federation\.upstream_cx_(active|total)`,
	`cluster\.` + mesh.OnDemandStat + `\.upstream_cx_active`, // a connection through the agent reaches Envoy twice
}, "|") + ")$"

func read(ctx context.Context, envoy Admin) (Load, error) {
	text, err := envoy.Text(ctx, http.MethodGet, "/stats?usedonly&filter="+url.QueryEscape(statistics))
	if err != nil {
		return Load{}, fmt.Errorf("read envoy's statistics: %w", err)
	}
	return parseLoad(text), nil
}

// parseLoad reads lines such as "http.inbound_8080.downstream_rq_active: 2".
func parseLoad(text string) Load {
	var load Load
	for line := range strings.Lines(text) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), ": ")
		value, err := strconv.ParseInt(number, 10, 64)
		kind, rest, _ := strings.Cut(name, ".")
		if dot := strings.LastIndexByte(rest, '.'); err == nil && dot >= 0 {
			load.add(kind, rest[:dot], rest[dot+1:], value)
		}
	}
	// Envoy does not read its statistics atomically.
	load.Inbound, load.Outbound = max(load.Inbound, 0), max(load.Outbound, 0)
	return load
}

// add counts the statistic kind.owner.measure. Opaque connections are all client connections less the HTTP ones.
func (l *Load) add(kind, owner, measure string, value int64) {
	connections, inbound := &l.Inbound, true
	if strings.HasPrefix(owner, mesh.OutboundListeners) || kind == "listener" && strings.HasSuffix(owner, "_15001") {
		connections, inbound = &l.Outbound, false
	}
	switch kind + "." + measure {
	case "listener.downstream_cx_active":
		*connections += value
	case "http.downstream_cx_active", "cluster.upstream_cx_active":
		*connections -= value
	case "http.downstream_rq_active":
		l.Requests += value
	case "http.downstream_cx_tx_bytes_buffered":
		l.Buffered += value
	case "listener.downstream_cx_total", "http.downstream_rq_total":
		if inbound {
			l.Arrived += value
		}
	case "cluster.upstream_rq_pending_active":
		l.connecting += value
	case "cluster.upstream_cx_total":
		l.Arrived -= value
	case "tcp.downstream_cx_rx_bytes_total", "tcp.downstream_cx_tx_bytes_total":
		if !strings.HasPrefix(owner, xdsname.EgressPrefix) { // pooled connections to other clusters carry HTTP/2 keepalives
			l.Bytes += value
		}
	}
}
