package suspect

import accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"

// Connected takes a message of the access log xdsname.SlotLog.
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

// Attempted takes a message of the access log xdsname.AttemptLog.
func (d *Detector) Attempted(message *accesslogv3.StreamAccessLogsMessage) {
	for _, entry := range message.GetHttpLogs().GetLogEntry() {
		if f, ok := failureOf(entry); ok {
			d.report(f)
			continue
		}
		if u := upstreamOf(entry.GetCommonProperties()); u.connection.remote.IsValid() && (u.slot != "" || u.http2) {
			d.slots.add(u.connection, u.endpoint)
		}
	}
}

func (d *Detector) report(f failure) {
	select {
	case d.failed <- f:
	default: // the next failure reports it again
	}
}
