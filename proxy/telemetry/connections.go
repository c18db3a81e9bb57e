package telemetry

import (
	"fmt"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/xds/accesslog"
	"isthmus.dev/isthmus/xds/xdsname"
)

// The open connections are counted shortly after Envoy reports some. They are counted again while there are any, so that
// those of a killed Envoy expire.
const recountSoon, recountLater = 2 * time.Second, 20 * time.Second

// interrupted reports whether Envoy closed a connection because its filter chain or its listener had changed.
func interrupted(c *dataaccesslogv3.AccessLogCommon) bool {
	reason := c.GetCustomTags()[xdsname.CloseTag]
	return reason == "filter_chain_is_being_removed" || reason == "purging_socket_that_have_not_progressed_to_connections"
}

// CountConnections counts the bytes of the long connections among the entries of the named access log. Envoy's statistics
// have the bytes of the others.
func (c *Collector) CountConnections(log string, entries []*dataaccesslogv3.TCPAccessLogEntry) {
	var reports []metrics.ConnectionReport
	var moved []metrics.Moved
	for _, raw := range entries {
		common := raw.GetCommonProperties()
		// Envoy reports an open connection only if it is long, and omits its duration.
		closed, used := accesslog.Closed(raw), connected(common) || raw.GetConnectionProperties().GetReceivedBytes() > 0
		if closed && common.GetDuration().AsDuration() < traffic.LongConnection || !closed && !used {
			continue
		}
		e, err := accesslog.TCP(c.party(), log, raw)
		if err != nil {
			c.refusals.Do(func() { c.log.Warn("envoy sent an invalid connection report", "err", err) })
			continue
		}
		if closed && interrupted(common) {
			moved = append(moved, metrics.Moved{Series: e.Series, Counts: traffic.Counts{Interrupted: 1}})
		}
		reports = append(reports, metrics.ConnectionReport{
			ID: common.GetStreamId(), Series: e.Series, Start: e.Start, Sent: e.Sent, Received: e.Received, Closed: closed,
		})
	}
	c.track(reports, moved)
}

// CountStreams tracks the long requests among the entries of the named access log, such as WebSockets and gRPC streams.
func (c *Collector) CountStreams(log string, entries []*dataaccesslogv3.HTTPAccessLogEntry) {
	var reports []metrics.ConnectionReport
	for _, raw := range entries {
		common := raw.GetCommonProperties()
		open := common.GetAccessLogType() == dataaccesslogv3.AccessLogType_DownstreamPeriodic
		if open && !connected(common) || !open && common.GetDuration().AsDuration() < traffic.LongConnection {
			continue
		}
		e, err := accesslog.HTTP(c.party(), log, raw)
		if err != nil {
			c.refusals.Do(func() { c.log.Warn("envoy sent an invalid stream report", "err", err) })
			continue
		}
		e.Code, e.GRPC, e.Flags = 0, "", ""                                   // it has no outcome yet
		id := fmt.Sprint(e.Start.UnixNano(), " ", e.Remote, " ", e.RequestID) // clients can repeat a request ID
		reports = append(reports, metrics.ConnectionReport{ID: id, Series: e.Series, Start: e.Start, Closed: !open})
	}
	c.track(reports, nil)
}

// connected reports whether a connection or a stream has reached a server.
func connected(c *dataaccesslogv3.AccessLogCommon) bool { return c.GetUpstreamLocalAddress() != nil }

// Interrupt counts the open TCP connections as cut. Call it once, when Envoy is about to stop.
func (c *Collector) Interrupt() {
	defer c.moved.Ring()
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.overrides.Told(c.connections.Open(now)) {
		if m.Protocol == mesh.TCP {
			c.queue.Add(now, []metrics.Moved{{Series: m.Series, Counts: traffic.Counts{Interrupted: m.Open}}})
		}
	}
}

// recountWithin has countOpen run after at most d. It needs mu.
func (c *Collector) recountWithin(now time.Time, d time.Duration) {
	if !c.recountAt.IsZero() && c.recountAt.Sub(now) <= d {
		return
	}
	if c.recount != nil {
		c.recount.Stop()
	}
	c.recountAt, c.recount = now.Add(d), time.AfterFunc(d, c.countOpen)
}

func (c *Collector) countOpen() {
	defer c.moved.Ring()
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	open := c.overrides.Told(c.connections.Open(now))
	c.queue.SetOpen(now, open)
	c.recountAt = time.Time{}
	if len(open) > 0 {
		c.recountWithin(now, recountLater)
	}
}

// track adds reports, and what else has moved with them.
func (c *Collector) track(reports []metrics.ConnectionReport, moved []metrics.Moved) {
	if len(reports) == 0 {
		return
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recountWithin(now, recountSoon)
	for _, r := range reports {
		if m := c.connections.Add(now, r); m.Counts != (traffic.Counts{}) {
			moved = append(moved, m)
		}
	}
	if len(moved) > 0 {
		c.totals.Add(now, moved)
		c.queue.Add(now, c.overrides.Told(moved))
	}
}
