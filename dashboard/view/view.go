// Package view makes what the pages of the dashboard show out of what the admin API answers. It is pure.
//
// The numbers are those of `isthmus stat` and `isthmus edges`. What is not known is null, and never 0: a page can only be as honest
// as what it is given.
package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// Calls are those of a minute; RPS is how often they come lately.
type Calls struct {
	Requests *uint64  `json:"requests"`
	RPS      *float64 `json:"rps"`
	Errors   *uint64  `json:"errors"`
	// SuccessRate is the share of calls that did not fail, and were neither cut nor denied. It is null without calls.
	SuccessRate *float64 `json:"successRate"`
	P50Ms       *float64 `json:"p50Ms"`
	P99Ms       *float64 `json:"p99Ms"`
	// ServedRate is SuccessRate, but is omitted if that is 1 and its counts end at the last contact.
	ServedRate *float64 `json:"servedRate,omitempty"`
	// Rate4xx, and the latency that clients saw, cover only what this cluster's proxies counted.
	Rate4xx     *float64 `json:"rate4xx,omitempty"`
	ClientP50Ms *float64 `json:"clientP50Ms,omitempty"`
	ClientP99Ms *float64 `json:"clientP99Ms,omitempty"`
	Denials
	Sessions
}

// Denials counts the calls that the mesh itself denied. They are not errors. Zeros are omitted.
type Denials struct {
	Denied      uint64 `json:"denied,omitempty"` // by a security policy or by the export
	RateLimited uint64 `json:"rateLimited,omitempty"`
	MTLSFailed  uint64 `json:"mtlsFailed,omitempty"`
	WouldDeny   uint64 `json:"wouldDeny,omitempty"` // by a dry-run policy, which denies nothing
}

// Sessions describes long connections and streams, and the bytes of TCP. Zeros are omitted.
type Sessions struct {
	Open           uint64  `json:"openConnections,omitempty"`
	Interrupted    uint64  `json:"interrupted,omitempty"` // sessions that the mesh cut
	BytesPerSecond float64 `json:"bytesPerSecond,omitempty"`
}

// shown returns the numbers that pages show of some calls.
func shown(c *health.Calls) Calls {
	return Calls{
		Requests: new(c.Number), RPS: new(c.PerSecond()), Errors: new(c.Errors), SuccessRate: c.SuccessRate(), ServedRate: c.SuccessRate(),
		P50Ms: c.Took.Quantile(0.5), P99Ms: c.Took.Quantile(0.99), ClientP50Ms: c.Waited.Quantile(0.5), ClientP99Ms: c.Waited.Quantile(0.99),
		Rate4xx:  c.Rate4xx(),
		Denials:  Denials{c.Denied, c.RateLimited, c.MTLSFailed, c.WouldDeny},
		Sessions: Sessions{c.Open, c.Interrupted, float64(c.Sent+c.Received) / health.Milli},
	}
}

// ofStats adds up rows, and judges them. The sum is unknown if every row is.
func ofStats(rows ...*adminpb.Stat) (Calls, Health) {
	if !slices.ContainsFunc(rows, func(s *adminpb.Stat) bool { return s.GetCalls() != nil }) {
		return Calls{}, Well
	}
	var all health.Calls
	for _, s := range rows {
		all.Add(new(adminjson.CallsOfStat(s)))
	}
	return shown(&all), Health(all.State())
}

// Health is what a row is coloured by. The worst comes first.
type Health string

// The values of Health.
const (
	Down     Health = "down"     // nobody is there to answer
	Failing  Health = "failing"  // more than one in twenty calls fails
	Denying  Health = "denying"  // the mesh denies more than one in twenty calls
	Degraded Health = "degraded" // some instances are not ready, or one in a hundred calls fails or is cut
	Stale    Health = "stale"    // what is known is old
	Unknown  Health = "unknown"
	Well     Health = "well"
	Idle     Health = "idle" // a service has no instances and gets no calls
)

var order = []Health{Down, Failing, Denying, Degraded, Stale, Unknown, Well, Idle}

// worst of some; Well without any.
func worst(all ...Health) Health {
	return slices.MinFunc(append(all, Well), func(a, b Health) int { return cmp.Compare(slices.Index(order, a), slices.Index(order, b)) })
}

// forget removes a perfect success rate whose counts end at the last contact.
func (c *Calls) forget() {
	if c.ServedRate != nil && *c.ServedRate == 1 {
		c.ServedRate = nil
	}
}
