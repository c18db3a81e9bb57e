// Package view makes what the pages of the dashboard show out of what the admin API answers. It is pure.
//
// The numbers are those of `isthmus stat` and `isthmus edges`. What is not known is null, and never 0: a page can only be as honest
// as what it is given.
package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Calls are those of a minute; RPS is how often they come lately.
type Calls struct {
	Requests    *uint64  `json:"requests"`
	RPS         *float64 `json:"rps"`
	Errors      *uint64  `json:"errors"`
	SuccessRate *float64 `json:"successRate"` // 0..1; null without calls
	P50Ms       *float64 `json:"p50Ms"`
	P99Ms       *float64 `json:"p99Ms"`
	// ServedRate is the share of calls that did not fail, and were neither cut nor denied.
	ServedRate *float64 `json:"servedRate,omitempty"`
	// Rate4xx, and the latency that clients saw, cover only what this cluster's proxies counted.
	Rate4xx     *float64 `json:"rate4xx,omitempty"`
	ClientP50Ms *float64 `json:"clientP50Ms,omitempty"`
	ClientP99Ms *float64 `json:"clientP99Ms,omitempty"`
	// RemoteErrors are the failures that only other clusters' clients saw. They are not among Requests and Errors.
	RemoteErrors uint64 `json:"remoteErrors,omitempty"`
	denials
	sessions
}

// sessions describes long connections and streams, and the bytes of TCP.
type sessions struct {
	Open           uint64  `json:"openConnections,omitempty"`
	Interrupted    uint64  `json:"interrupted,omitempty"` // sessions that the mesh cut
	BytesPerSecond float64 `json:"bytesPerSecond,omitempty"`
}

// sum adds up calls; what nobody knows stays unknown.
type sum struct {
	known bool
	adminpb.Calls
	denials
	responses, rejected, remote uint64
	waited                      []uint64
}

func (s *sum) addStat(row *adminpb.Stat) {
	s.add(row.GetCalls())
	s.deny(row.GetDenials())
	s.responses += row.GetResponses()
	s.rejected += row.GetRejected()
	s.waited = addBuckets(s.waited, row.GetWaited())
}

func addBuckets(to, more []uint64) []uint64 {
	if to == nil && len(more) > 0 {
		to = make([]uint64, len(traffic.Bounds)+1)
	}
	for i, n := range more[:min(len(more), len(to))] {
		to[i] += n
	}
	return to
}

func (s *sum) add(c *adminpb.Calls) {
	if c == nil {
		return
	}
	s.known = true
	s.Number += c.GetNumber()
	s.Errors += c.GetErrors()
	s.Attempts += c.GetAttempts()
	s.PerSecond += c.GetPerSecond()
	s.Open += c.GetOpen()
	s.Interrupted += c.GetInterrupted()
	s.SentPerSecond += c.GetSentPerSecond()
	s.ReceivedPerSecond += c.GetReceivedPerSecond()
	s.Took = addBuckets(s.Took, c.GetTook())
}

func (s *sum) shown() Calls {
	if !s.known {
		return Calls{}
	}
	out := Calls{Requests: &s.Number, RPS: &s.PerSecond, Errors: &s.Errors, P50Ms: quantile(s.Took, 0.5), P99Ms: quantile(s.Took, 0.99)}
	out.denials, out.sessions = s.denials, sessions{s.Open, s.Interrupted, s.SentPerSecond + s.ReceivedPerSecond}
	if s.Number > 0 {
		out.SuccessRate = new(1 - float64(s.Errors+s.Interrupted)/float64(s.Number))
	}
	if s.responses > 0 {
		out.Rate4xx = new(float64(s.rejected) / float64(s.responses))
	}
	out.ClientP50Ms, out.ClientP99Ms, out.RemoteErrors = quantile(s.waited, 0.5), quantile(s.waited, 0.99), s.remote
	served := s.Number - min(s.Number, s.Errors+s.Interrupted+s.Denied+s.RateLimited)
	// A failed handshake is among the calls only if the client's proxy reported it, and then as an error.
	if all := max(s.Number, served+s.Denied+s.RateLimited+s.MTLSFailed) + s.remote; all > 0 {
		out.ServedRate = new(float64(served) / float64(all))
	}
	return out
}

func quantile(took []uint64, q float64) *float64 {
	var c traffic.Counts
	copy(c.Buckets[:], took)
	if ms, ok := c.Quantile(q); ok {
		return &ms
	}
	return nil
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

// healthOf applies the rule of health.
func healthOf(c Calls) Health {
	if c.Requests == nil {
		return Well
	}
	return Health(health.Calls{
		Number: *c.Requests + c.RemoteErrors, Errors: *c.Errors + c.RemoteErrors, Interrupted: c.Interrupted,
		Denied: c.Denied + c.RateLimited + c.MTLSFailed, InSession: c.Open > 0 && c.BytesPerSecond > 0 && c.P50Ms == nil,
	}.State())
}

// forget removes a perfect success rate whose counts end at the last contact.
func (c *Calls) forget() {
	if c.ServedRate != nil && *c.ServedRate == 1 {
		c.ServedRate = nil
	}
}
