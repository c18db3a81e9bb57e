package suspect

import (
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
)

var safeMethods = []corev3.RequestMethod{corev3.RequestMethod_GET, corev3.RequestMethod_HEAD, corev3.RequestMethod_OPTIONS}

// Connected takes a message of the access log [LogName].
func (d *Detector) Connected(message *accesslogv3.StreamAccessLogsMessage) {
	for _, entry := range message.GetTcpLogs().GetLogEntry() {
		c := entry.GetCommonProperties()
		at := c.GetDownstreamLocalAddress().GetEnvoyInternalAddress()
		switch slot, late := slotAt(at.GetServerListenerName(), at.GetEndpointId()); {
		case late.IsValid():
			d.slots.addLate(slot, late)
			d.report(failure{peer: peer{address: late}})
		case isFailure(c):
			d.report(failure{peer: peer{address: addressOf(c.GetUpstreamRemoteAddress())}})
		default:
			d.slots.add(ends{addressOf(c.GetUpstreamLocalAddress()), addressOf(c.GetUpstreamRemoteAddress())}, slot)
		}
	}
}

// Attempted takes a message of the access log [AttemptLogName].
func (d *Detector) Attempted(message *accesslogv3.StreamAccessLogsMessage) {
	for _, entry := range message.GetHttpLogs().GetLogEntry() {
		if f, ok := failureOf(entry); ok {
			d.report(f)
			continue
		}
		c := entry.GetCommonProperties()
		u := upstreamOf(c)
		if u.slot != "" && u.connection.remote.IsValid() {
			d.slots.add(u.connection, u.endpoint)
		}
		if c.GetAccessLogType() == dataaccesslogv3.AccessLogType_UpstreamPeriodic && u.http2 && d.takeover.covers(u.envoyCluster) {
			d.mu.Lock()
			d.slow = append(d.slow, slowAttempt{
				upstream: u, sent: c.GetStartTime().AsTime(), reported: time.Now(),
				repeatable: entry.GetResponse().GetResponseCode() == nil && slices.Contains(safeMethods, entry.GetRequest().GetRequestMethod()),
			})
			d.mu.Unlock()
		}
	}
}

func (d *Detector) takeSlow() (slow []slowAttempt) {
	d.mu.Lock()
	defer d.mu.Unlock()
	slow, d.slow = d.slow, nil
	return slow
}

func (d *Detector) report(f failure) {
	select {
	case d.failed <- f:
	default: // the next failure reports it again
	}
}
