package adminjson

import (
	"math"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// CallsOfStat returns the counts of a row. They are zero if they are unknown.
func CallsOfStat(s *adminpb.Stat) health.Calls {
	c := callsOf(s.GetCalls(), s.GetDenials())
	c.Responses, c.Rejected = s.GetResponses(), s.GetRejected()
	copy(c.Took[:], s.GetCalls().GetTook())
	copy(c.Waited[:], s.GetWaited())
	// until: 10
	c.Add(&health.Calls{Number: s.GetRemoteErrors(), Errors: s.GetRemoteErrors()})
	return c
}

// CallsOfEdge returns the counts of an edge, which have each call once.
func CallsOfEdge(e *adminpb.Edge) health.Calls {
	counted, clients := e.GetCallers(), e.GetCallers()
	if clients == nil || e.GetByServers() {
		counted, clients = e.GetServers(), nil
	}
	c := callsOf(counted, e.GetDenials())
	copy(c.Took[:], e.GetServers().GetTook())
	copy(c.Waited[:], clients.GetTook())
	return c
}

func callsOf(c *adminpb.Calls, d *adminpb.Denials) health.Calls {
	milli := func(rate float64) uint64 { return uint64(math.Round(rate * health.Milli)) }
	return health.Calls{
		Number: c.GetNumber(), Errors: c.GetErrors(), Attempts: c.GetAttempts(), Excused: c.GetExcused(),
		Open: c.GetOpen(), Interrupted: c.GetInterrupted(),
		Denied: d.GetDenied(), RateLimited: d.GetRateLimited(), MTLSFailed: d.GetMtlsFailed(), WouldDeny: d.GetWouldDeny(),
		Pace: milli(c.GetPerSecond()), Sent: milli(c.GetSentPerSecond()), Received: milli(c.GetReceivedPerSecond()),
	}
}

// CallsMessage returns counts as the admin API has them, without their denials. It is nil for unknown counts.
func CallsMessage(c *health.Calls) *adminpb.Calls {
	if c == nil {
		return nil
	}
	took := c.Latency()
	return &adminpb.Calls{
		Number: c.Number, Errors: c.Errors, Attempts: c.Attempts, Excused: c.Excused, Open: c.Open, Interrupted: c.Interrupted, Took: took[:],
		PerSecond: c.PerSecond(), SentPerSecond: float64(c.Sent) / health.Milli, ReceivedPerSecond: float64(c.Received) / health.Milli,
	}
}
