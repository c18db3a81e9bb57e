// Package view makes what the pages of the dashboard show out of what the admin API answers. It is pure.
//
// The numbers are those of `isthmus stat` and `isthmus edges`. What is not known is null, and never 0: a page can only be as honest
// as what it is given.
package view

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/api/admin"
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
	admin.Calls
	denials
}

func (s *sum) add(c *admin.Calls) {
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
	if s.Took == nil {
		s.Took = make([]uint64, len(traffic.Bounds)+1)
	}
	for i, n := range c.GetTook()[:min(len(c.GetTook()), len(s.Took))] {
		s.Took[i] += n
	}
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
	Failing  Health = "failing"  // one in a hundred calls fails, or more
	Denying  Health = "denying"  // the mesh denies more than one in twenty calls
	Degraded Health = "degraded" // some instances are not ready, or clients had to reconnect
	Stale    Health = "stale"    // what is known is old
	Unknown  Health = "unknown"
	Well     Health = "well"
	Idle     Health = "idle" // a service has no instances and gets no calls
)

// failing is the part of calls from which on a service is Failing.
const failing = 0.01

var order = []Health{Down, Failing, Denying, Degraded, Stale, Unknown, Well, Idle}

// worst of some; Well without any.
func worst(all ...Health) Health {
	return slices.MinFunc(append(all, Well), func(a, b Health) int { return cmp.Compare(slices.Index(order, a), slices.Index(order, b)) })
}

// healthOf counts only errors that clients saw as failures. An interrupted session may have failed nothing.
func healthOf(c Calls) Health {
	harmed := c.SuccessRate != nil && 1-*c.SuccessRate >= failing
	// A TCP client redials an absent member without end, so failed connects outnumber the sessions that work.
	inSession := c.Open > 0 && c.BytesPerSecond > 0 && c.P50Ms == nil
	switch {
	case harmed && float64(*c.Errors) >= failing*float64(*c.Requests) && !inSession:
		return Failing
	case c.tooMany(c.Requests):
		return Denying
	case harmed:
		return Degraded
	}
	return Well
}
