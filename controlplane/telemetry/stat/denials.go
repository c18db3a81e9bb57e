package stat

import (
	"cmp"
	"maps"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file adds up denied calls by client and cause.

// mostCauses limits the causes in one API message. The totals include the others.
const mostCauses = 10

// DenialSum counts denials. A nil Sum has none.
type DenialSum struct{ by map[key]uint64 }

type key struct {
	source traffic.Party
	denial.Cause
}

// Add adds the denials of a series, and returns the sum, which is new if s is nil.
func (s *DenialSum) Add(series *traffic.Series, n uint64) *DenialSum {
	if s == nil {
		s = &DenialSum{by: map[key]uint64{}}
	}
	source := series.Source
	source.App, source.Version = "", ""
	s.by[key{source, series.Denial}] += n
	return s
}

// Total returns the number of denials for any reason.
func (s *DenialSum) Total() (n uint64) {
	if s != nil {
		for _, more := range s.by {
			n += more
		}
	}
	return n
}

// Message returns the sum as the admin API has it, or nil if there are no denials.
func (s *DenialSum) Message() *adminpb.Denials {
	if s == nil {
		return nil
	}
	keys := slices.SortedFunc(maps.Keys(s.by), func(a, b key) int {
		return cmp.Or(cmp.Compare(s.by[b], s.by[a]), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Policy, b.Policy),
			cmp.Compare(a.source.Cluster, b.source.Cluster), cmp.Compare(a.source.Principal, b.source.Principal),
			cmp.Compare(a.source.Workload, b.source.Workload))
	})
	out := &adminpb.Denials{}
	for i, k := range keys {
		switch n := s.by[k]; {
		case k.Reason == denial.RateLimit:
			out.RateLimited += n
		case k.Reason.IsMTLS():
			out.MtlsFailed += n
		default:
			out.Denied += n
		}
		if from := k.source; i < mostCauses {
			out.Causes = append(out.Causes, &adminpb.Denial{
				Source: &adminpb.Party{Cluster: string(from.Cluster), Namespace: from.Namespace, Workload: from.Workload, Principal: from.Principal},
				Reason: string(k.Reason), Policy: k.Policy, Number: s.by[k],
			})
		}
	}
	return out
}
