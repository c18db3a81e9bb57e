package quarantine

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// culprit is a suspect that the proxy has rejected, with Envoy's error.
type culprit struct {
	suspect
	reason string
}

// search finds the culprits of one resource. It enables the first n suspects, and bisects for the least n that the
// proxy rejects. It keeps the configuration that it started with, so that constant changes cannot keep it from ending.
type search struct {
	entry    *entry
	source   Source
	original xds.Resource
	hosts    []mesh.Host
	suspects []suspect
	culprits map[Object]culprit
	// accepted is the greatest n that the proxy accepts, and rejected the least that it rejects; -1: not known.
	accepted, rejected int
	reason             string // for rejected
	// verdicts has the error for each version of the resource that was probed; empty if it was accepted.
	verdicts map[string]string
	// probe awaits its verdict. It is a copy of the version pending, which is empty once the verdict is there.
	probe   xds.Resource
	pending string
}

func newSearch(src Source, e *entry) *search {
	s := &search{
		entry: e, source: src, original: e.original, hosts: e.hosts, suspects: e.suspects,
		culprits: map[Object]culprit{}, accepted: -1, rejected: -1, verdicts: map[string]string{},
	}
	// If the last search's own result is rejected, it was misled: an agent accepts everything while its Envoy is down.
	if e.searched != e.original.Version {
		maps.Copy(s.culprits, e.culprits)
	}
	return s
}

// advance continues until the search needs the proxy's verdict on s.probe, or reports that it has ended.
func (s *search) advance() (ended bool) {
	for s.pending == "" {
		n := (s.accepted + s.rejected) / 2
		switch {
		case len(s.suspects) == 0 || s.accepted == len(s.suspects) || s.rejected == 0:
			return true
		case s.rejected < 0:
			n = len(s.suspects)
		case s.rejected == s.accepted+1:
			last := s.suspects[s.accepted]
			s.culprits[last.Object] = culprit{last, s.reason}
			s.accepted, s.rejected = s.rejected, -1
			continue
		}
		if err := s.try(n); err != nil {
			return true // without a probe, the resource stays rejected and is reported as such
		}
	}
	return false
}

// try narrows the search by the verdict on the first n suspects, or makes the probe that will get this verdict.
func (s *search) try(n int) (err error) {
	disabled := slices.Collect(maps.Keys(s.culprits))
	for _, later := range s.suspects[n:] {
		disabled = append(disabled, later.Object)
	}
	r := s.source.without(s.original, s.hosts, disabled)
	switch reason, known := s.verdicts[r.Version]; {
	case !known && r.Body != nil:
		s.pending = r.Version
		s.probe, err = Probe(xdsname.Probe, r)
	case reason == "":
		s.accepted = n
	default:
		s.rejected, s.reason = n, reason
	}
	return err
}

// observe reports whether a status has the verdict that the search awaits.
func (s *search) observe(t xds.TypeStatus) bool {
	switch {
	case s.pending == "" || t.TypeURL != s.probe.Body.TypeUrl:
		return false
	case slices.Contains(t.Refused, xdsname.Probe):
		s.verdicts[s.pending] = reasonOf(t.Nack)
	case t.Settled:
		s.verdicts[s.pending] = ""
	default:
		return false
	}
	s.pending = ""
	return true
}
