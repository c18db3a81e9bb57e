package intake

import (
	"fmt"
	"math"
	"time"
	"unique"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Bounds of what an agent says.
const (
	maxSeries   = 16384   // on one stream: twice what an agent of this release has
	maxCount    = 1 << 48 // of anything in one report: sums stay far from where they would wrap
	maxCounting = 16      // bytes
)

// moved is what a proxy has counted under one series, which says nothing of the proxy's own side.
type moved struct {
	series unique.Handle[traffic.Series]
	counts traffic.Counts
}

// hearer understands the reports of one stream. The zero value is that of a new one.
type hearer struct {
	counting string
	// series by their numbers. Proxies call the same services: what several of them have is in memory once.
	series []unique.Handle[traffic.Series]
}

// hear reads the next report. Its error says what no agent of ours says; the stream is over then.
func (h *hearer) hear(r *workloadpb.TrafficReport) ([]moved, error) {
	if len(r.GetCounting()) > maxCounting {
		return nil, fmt.Errorf("metrics session ID has %d bytes (limit %d)", len(r.Counting), maxCounting)
	}
	if len(r.GetCounting()) > 0 {
		h.counting = string(r.Counting)
	}
	if h.counting == "" || r.GetNumber() == 0 {
		return nil, fmt.Errorf("metrics report %d has no session ID or sequence number", r.GetNumber())
	}
	if r.GetForget() {
		h.series = nil
	}
	if n := len(h.series) + len(r.GetSeries()); n > maxSeries || len(r.GetCounts()) > maxSeries {
		return nil, fmt.Errorf("metrics report has %d series and %d updates (limit %d)", n, len(r.GetCounts()), maxSeries)
	}
	for _, s := range r.GetSeries() {
		series, err := seriesOf(s)
		if err != nil {
			return nil, err
		}
		h.series = append(h.series, unique.Make(series))
	}
	out := make([]moved, len(r.GetCounts()))
	for i, c := range r.GetCounts() {
		if int64(c.GetSeries()) >= int64(len(h.series)) {
			return nil, fmt.Errorf("metrics report refers to series %d, but only %d are defined", c.GetSeries(), len(h.series))
		}
		counts, err := countsOf(c)
		if err != nil {
			return nil, err
		}
		out[i] = moved{h.series[c.GetSeries()], counts}
	}
	return out, nil
}

func seriesOf(s *workloadpb.TrafficSeries) (traffic.Series, error) {
	p := s.GetPeer()
	peer := traffic.Party{
		Cluster: mesh.ClusterName(p.GetCluster()), Namespace: p.GetNamespace(), Workload: p.GetWorkload(), App: p.GetApp(), Version: p.GetVersion(), Principal: p.GetPrincipal(),
	}
	out := traffic.Series{Service: mesh.Host(s.GetService()), Protocol: mesh.Protocol(s.GetProtocol()), Code: uint16(s.GetCode()), GRPC: s.GetGrpc(), Flags: s.GetFlags(), Route: s.GetRoute()}
	out.Backend = mesh.Host(s.GetBackend())
	out.Denial = denial.Cause{Reason: denial.Reason(s.GetDenialReason()), Policy: s.GetDenialPolicy()}
	switch {
	case s.GetPassing():
		out.Reporter = traffic.Passing
	case s.GetDestination():
		out.Reporter, out.Source = traffic.Destination, peer
	default:
		out.Destination = peer
	}
	if s.GetCode() > math.MaxUint16 {
		return out, fmt.Errorf("invalid HTTP status code %d", s.GetCode())
	}
	return out, out.Validate()
}

func countsOf(c *workloadpb.TrafficCounts) (traffic.Counts, error) {
	out := traffic.Counts{
		Milliseconds: c.GetMilliseconds(), Attempts: c.GetAttempts(), Opened: c.GetOpened(), Closed: c.GetClosed(), Sent: c.GetSent(), Received: c.GetReceived(),
		Denied: c.GetDenied(), Open: c.GetOpen(), Interrupted: c.GetInterrupted(), WouldDeny: c.GetWouldDeny(),
	}
	if int64(c.GetFirst())+int64(len(c.GetBuckets())) > int64(len(out.Buckets)) {
		return out, fmt.Errorf("%d histogram buckets starting at index %d exceed the %d defined", len(c.GetBuckets()), c.GetFirst(), len(out.Buckets))
	}
	most := max(out.Attempts, out.Opened, out.Closed, out.Sent, out.Received, out.Denied, out.Open, out.Interrupted, out.WouldDeny)
	for i, n := range c.GetBuckets() {
		most = max(most, n)
		out.Buckets[int(c.GetFirst())+i] = n
		out.Requests += n
	}
	if most > maxCount || !(out.Milliseconds >= 0 && out.Milliseconds <= math.MaxInt64) {
		return out, fmt.Errorf("implausible metrics report: %d requests or bytes, %g ms", most, out.Milliseconds)
	}
	return out, nil
}

// forgetAfter is how long it is known which reports an agent has sent that is away. After that its last one may count twice.
const forgetAfter = time.Hour

// taken is the newest report of each proxy, by which one that is sent again is known.
type taken map[mesh.ProxyID]last

type last struct {
	counting string
	number   uint64
	at       time.Time
}

// take tells whether a report is news, and notes it.
func (t taken) take(now time.Time, proxy mesh.ProxyID, counting string, number uint64) bool {
	before, known := t[proxy]
	if known && before.counting == counting && number <= before.number {
		return false
	}
	if !known && len(t)&(len(t)-1) == 0 { // it has doubled, more or less
		for p, l := range t {
			if now.Sub(l.at) > forgetAfter {
				delete(t, p)
			}
		}
	}
	t[proxy] = last{counting, number, now}
	return true
}
