package health

import (
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// The limits of the rule of health.
const (
	// Tolerated is the share of calls that may fail or be denied. The alerts have it too.
	Tolerated = 0.05
	// Noticeable is the share of failed or interrupted calls from which a destination is degraded.
	Noticeable = 0.01
	// Few is the least number of errors that can make a destination fail. Fewer say nothing about a rate.
	Few = 3
)

// State is the health of some calls.
type State string

// The values of State, the worst first.
const (
	Failing  State = "failing"
	Denying  State = "denying"
	Degraded State = "degraded"
	Well     State = "well"
)

// Latency counts requests by their duration, in the buckets of [traffic.Bounds].
type Latency [len(traffic.Bounds) + 1]uint64

// Quantile returns the duration in milliseconds within which the share q of the requests ended, or nil without requests.
func (l Latency) Quantile(q float64) *float64 {
	if ms, ok := (&traffic.Counts{Buckets: l}).Quantile(q); ok {
		return &ms
	}
	return nil
}

// Or returns l, or other if l has no requests.
func (l Latency) Or(other Latency) Latency {
	if l == (Latency{}) {
		return other
	}
	return l
}

// Milli is the number of a rate's units in one per second. Whole numbers take little space, and their sums are reproducible.
const Milli = 1000

// Calls counts requests and TCP connections. Every table, sum and verdict derives from it, and all of its fields can be added.
type Calls struct {
	// Number counts the requests and connections that have ended. Attempts adds the retries.
	Number, Errors, Attempts uint64
	// Excused are the Errors that are failed connections to a service whose TCP sessions carry data. Clients redial an
	// absent member without end, so such failures outnumber the sessions that work.
	Excused uint64
	// Open are the long connections and streams at the end of the window.
	Open uint64
	// Interrupted are the sessions among Number that the mesh cut. Their clients may have reconnected without harm.
	Interrupted uint64
	// Denied, RateLimited and MTLSFailed are the calls that the mesh itself rejected. A failed handshake may not be among Number.
	Denied, RateLimited, MTLSFailed uint64
	// WouldDeny are the calls that a dry-run policy would have denied. They affect no rate and no verdict.
	WouldDeny uint64
	// Responses are the requests whose status is known, and Rejected those with a 4xx. Other clusters report no statuses.
	Responses, Rejected uint64
	// Pace is the recent rate of calls, and Sent and Received are the mean rates of TCP bytes to and from clients. See [Milli].
	Pace, Sent, Received uint64
	// Took is the latency at servers, and Waited the latency at clients.
	Took, Waited Latency
}

// counters is the number of fields that are not latencies.
const counters = 15

func (c *Calls) counters() [counters]*uint64 {
	return [...]*uint64{
		&c.Number, &c.Errors, &c.Attempts, &c.Pace, &c.Responses, &c.Rejected, &c.Open, &c.Sent, &c.Received, &c.Interrupted, &c.Excused,
		&c.Denied, &c.RateLimited, &c.MTLSFailed, &c.WouldDeny,
	}
}

// Add adds o.
func (c *Calls) Add(o *Calls) {
	to := c.counters()
	for i, n := range o.counters() {
		*to[i] += *n
	}
	for i := range c.Took {
		c.Took[i] += o.Took[i]
		c.Waited[i] += o.Waited[i]
	}
}

// Deny adds n calls that the mesh rejected.
func (c *Calls) Deny(reason denial.Reason, n uint64) {
	switch {
	case reason == denial.RateLimit:
		c.RateLimited += n
	case reason.IsMTLS():
		c.MTLSFailed += n
	default:
		c.Denied += n
	}
}

// Pack returns c in a few bytes, for tables with tens of thousands of rows.
func (c *Calls) Pack() traffic.Sparse {
	all := make([]uint64, 0, counters+2*len(c.Took))
	for _, n := range c.counters() {
		all = append(all, *n)
	}
	return traffic.SparseOf(append(append(all, c.Took[:]...), c.Waited[:]...))
}

// Unpack reverses [Calls.Pack].
func Unpack(packed traffic.Sparse) (c Calls) {
	var all [counters + 2*len(c.Took)]uint64
	packed.To(all[:])
	for i, n := range c.counters() {
		*n = all[i]
	}
	c.Took, c.Waited = Latency(all[counters:]), Latency(all[counters+len(c.Took):])
	return c
}

// Refused returns the number of calls that the mesh rejected for any reason.
func (c Calls) Refused() uint64 { return c.Denied + c.RateLimited + c.MTLSFailed }

// PerSecond returns the recent rate of calls.
func (c Calls) PerSecond() float64 { return float64(c.Pace) / Milli }

// Latency returns the latency at servers, or at clients if no server reported any.
func (c Calls) Latency() Latency { return c.Took.Or(c.Waited) }

// SuccessRate returns the share of calls that did not fail, and were neither cut nor denied. It is nil without calls.
func (c Calls) SuccessRate() *float64 {
	served := c.Number - min(c.Number, c.Errors+c.Interrupted+c.Denied+c.RateLimited)
	// A failed handshake is among the calls only if the client's proxy reported it, and then as an error.
	return share(served, max(c.Number, served+c.Refused()))
}

// Rate4xx returns the share of 4xx among the known statuses, or nil if there are none.
func (c Calls) Rate4xx() *float64 { return share(c.Rejected, c.Responses) }

func share(part, all uint64) *float64 {
	if all == 0 {
		return nil
	}
	return new(float64(part) / float64(all))
}

// State is the one rule by which the dashboard, the CLI, the health summaries and the list of problems judge calls.
func (c Calls) State() State {
	harmed, all := float64(c.Errors+c.Interrupted), float64(c.Number)
	if c.Open > 0 && c.Sent+c.Received == 0 {
		c.Excused = 0 // the sessions that work are not among these calls, whose own hang
	}
	errors := c.Errors - min(c.Errors, c.Excused)
	switch {
	case errors >= Few && float64(errors) > Tolerated*(all-float64(c.Excused)):
		return Failing
	case float64(c.Refused()) > Tolerated*all:
		return Denying
	case harmed > 0 && harmed >= Noticeable*all:
		return Degraded
	}
	return Well
}

// NoControlPlane is the condition of a member whose east-west gateway still serves.
const NoControlPlane = "control plane unreachable"

// Condition returns what to call a member in a state of `isthmus cluster list`.
func Condition(state string, gatewayUp bool) string {
	switch {
	case gatewayUp && (state == "suspect" || state == "dead" || state == "left"):
		return NoControlPlane
	case state == "left":
		return "dead"
	}
	return state
}
