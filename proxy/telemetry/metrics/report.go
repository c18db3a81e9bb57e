package metrics

import (
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// maxNumbered is how many series one stream has numbers for. Then it begins anew.
const maxNumbered = 2 * MaxSeries

// renumberEvery is how often a stream begins anew anyway, so that neither end keeps the series of deleted workloads and services.
const renumberEvery = 5 * time.Minute

// Speaker makes the reports of one stream: a series is written out once, then it is a number. Use NewSpeaker.
type Speaker struct {
	counting []byte // nil: it is said
	numbers  map[traffic.Series]uint32
	since    time.Time // of the first number
}

// NewSpeaker begins a stream; counting names the Queue whose batches it tells.
func NewSpeaker(counting []byte) *Speaker {
	return &Speaker{counting: counting, numbers: map[traffic.Series]uint32{}}
}

// Report is a batch as the stream carries it.
func (s *Speaker) Report(now time.Time, b *Batch) *workloadpb.TrafficReport {
	r := &workloadpb.TrafficReport{
		Counting: s.counting, Number: b.Number, OverMs: uint64(max(0, now.Sub(b.Since).Milliseconds())), Lost: b.Lost, Counts: make([]*workloadpb.TrafficCounts, 0, len(b.Moved)),
	}
	s.counting = nil
	if len(s.numbers)+len(b.Moved) > maxNumbered || len(s.numbers) > 0 && now.Sub(s.since) >= renumberEvery {
		r.Forget, s.numbers = true, map[traffic.Series]uint32{}
	}
	if len(s.numbers) == 0 {
		s.since = now
	}
	for i := range b.Moved {
		m := &b.Moved[i]
		number, known := s.numbers[m.Series]
		if !known {
			number = uint32(len(s.numbers))
			s.numbers[m.Series] = number
			r.Series = append(r.Series, seriesOf(&m.Series))
		}
		r.Counts = append(r.Counts, countsOf(number, &m.Counts))
	}
	return r
}

func seriesOf(s *traffic.Series) *workloadpb.TrafficSeries {
	peer := &s.Destination
	if s.Reporter == traffic.Destination {
		peer = &s.Source
	}
	return &workloadpb.TrafficSeries{
		Destination: s.Reporter == traffic.Destination, Service: string(s.Service), Protocol: string(s.Protocol), Code: uint32(s.Code), Grpc: s.GRPC, Flags: s.Flags, Route: s.Route,
		Passing: s.Reporter == traffic.Passing, Backend: string(s.Backend), DenialReason: string(s.Denial.Reason), DenialPolicy: s.Denial.Policy,
		Peer: &workloadpb.TrafficParty{
			Cluster: string(peer.Cluster), Namespace: peer.Namespace, Workload: peer.Workload, App: peer.App, Version: peer.Version, Principal: peer.Principal,
		},
	}
}

func countsOf(number uint32, c *traffic.Counts) *workloadpb.TrafficCounts {
	first, buckets := traffic.Moved(&c.Buckets)
	return &workloadpb.TrafficCounts{
		Series: number, Buckets: buckets, First: first, Milliseconds: c.Milliseconds,
		Attempts: c.Attempts, Opened: c.Opened, Closed: c.Closed, Sent: c.Sent, Received: c.Received, Denied: c.Denied,
		Open: c.Open, Interrupted: c.Interrupted, WouldDeny: c.WouldDeny,
	}
}
