package loadgen

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Report is what a load has recorded.
type Report struct {
	Requests Requests
	Sessions []SessionResult
}

// Cut returns the sessions that did not work to the end.
func (r Report) Cut() []SessionResult {
	return slices.DeleteFunc(slices.Clone(r.Sessions), func(s SessionResult) bool { return s.Err == "" })
}

// String summarizes the report for a test's log.
func (r Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v; %d sessions cut", r.Requests, len(r.Cut()))
	for _, s := range r.Cut() {
		fmt.Fprintf(&b, "\n%v to %s, cut at %s: %s", s.Session, s.Server, s.Ended.Format(time.StampMilli), s.Err)
	}
	return b.String()
}

// Requests are finished requests in any order.
type Requests []Request

// Where returns the requests for which keep is true.
func (rs Requests) Where(keep func(Request) bool) Requests {
	return slices.DeleteFunc(slices.Clone(rs), func(r Request) bool { return !keep(r) })
}

// Since returns the requests that were due at or after t.
func (rs Requests) Since(t time.Time) Requests {
	return rs.Where(func(r Request) bool { return !r.Due.Before(t) })
}

// Before returns the requests that were due before t.
func (rs Requests) Before(t time.Time) Requests {
	return rs.Where(func(r Request) bool { return r.Due.Before(t) })
}

// Numbered returns the requests at the positions from first up to, but not including, end.
func (rs Requests) Numbered(first, end int) Requests {
	return rs.Where(func(r Request) bool { return first <= r.N && r.N < end })
}

// LastStreak returns the last n requests that are consecutive in the schedule, in order, or nil if there are none.
func (rs Requests) LastStreak(n int) Requests {
	sorted := slices.SortedFunc(slices.Values(rs), func(a, b Request) int { return a.N - b.N })
	for end := len(sorted); end >= n; end-- {
		if sorted[end-1].N-sorted[end-n].N == n-1 {
			return sorted[end-n : end]
		}
	}
	return nil
}

// Method returns the requests with an HTTP method.
func (rs Requests) Method(method string) Requests {
	return rs.Where(func(r Request) bool { return r.Method == method })
}

// ServedBy returns the requests that a server responded to.
func (rs Requests) ServedBy(server string) Requests {
	return rs.Where(func(r Request) bool { return r.Server == server })
}

// Failed returns the requests that got no complete response with status 200.
func (rs Requests) Failed() Requests {
	return rs.Where(func(r Request) bool { return r.Err != "" })
}

// Percentile returns the nearest-rank percentile of the latencies, failed requests included. It is 0 for no requests.
func (rs Requests) Percentile(p float64) time.Duration {
	if len(rs) == 0 {
		return 0
	}
	latencies := make([]time.Duration, len(rs))
	for i, r := range rs {
		latencies[i] = r.Latency
	}
	slices.Sort(latencies)
	return latencies[max(0, int(math.Ceil(p*float64(len(rs))/100))-1)]
}

// String gives the counts by server and by error.
func (rs Requests) String() string {
	servers, errs := map[string]int{}, map[string]int{}
	for _, r := range rs {
		if r.Err == "" {
			servers[r.Server]++
			continue
		}
		// Network errors start with addresses, which differ from one connection to the next.
		cause := r.Err
		if i := strings.LastIndex(cause, "->"); i >= 0 {
			_, cause, _ = strings.Cut(cause[i:], " ")
		}
		errs[r.Method+" "+cause]++
	}
	return fmt.Sprintf("%d requests, served by %v, %d failed %v", len(rs), servers, len(rs.Failed()), errs)
}
