package oracle

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/scenarios/scenario"
)

// This file has the laws on what servers receive. They hold whatever fails.

func (h History) trespass(c Call) string {
	for _, r := range h.Receipts[c.ID] {
		admitted := func(s scenario.State) bool {
			p := s.Pod(r.Server)
			return p.Name != "" && Admits(s, c.Flow, p, r.Path)
		}
		if r.Stage == loadgen.Begun && !slices.ContainsFunc(h.states(h.span(c.Start, r.At)), admitted) {
			return fmt.Sprintf("call %d reached %s with path %q", c.ID, r.Server, r.Path)
		}
	}
	return ""
}

func (h History) corruption(c Call) string {
	if i := slices.IndexFunc(h.Receipts[c.ID], func(r Receipt) bool { return r.Stage == loadgen.Corrupt }); i >= 0 {
		return fmt.Sprintf("%s received wrong bytes in call %d", h.Receipts[c.ID][i].Server, c.ID)
	}
	if c.Corrupt && len(h.Receipts[c.ID]) > 0 { // a proxy may refuse a connection with an HTTP response
		return fmt.Sprintf("the response to call %d: %s", c.ID, c.Err)
	}
	return ""
}

// stray finds a call that reached a pod outside its boundaries, or one to which its route gives no weight.
func (j *judge) stray(c Call) (Law, string) {
	for _, r := range j.Receipts[c.ID] {
		if r.Stage != loadgen.Begun || c.Start.Before(j.Steps[0].Settled) {
			continue
		}
		first, last := j.span(c.Start, r.At)
		detail := fmt.Sprintf("call %d reached %s", c.ID, r.Server)
		outside := func(s scenario.State) bool { return s.Pod(r.Server).Name != "" && crosses(s, c.Flow, s.Pod(r.Server)) }
		if every(j.states(first, last), outside) {
			return Bounded, detail
		}
		if every(j.outlook(c.Flow, first, last), func(e Expectation) bool { return e.Routed && !slices.Contains(e.Allowed, r.Server) }) {
			return Unused, detail
		}
	}
	return "", ""
}

func every[T any](list []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(list, func(v T) bool { return !holds(v) })
}

// maxAttempts is the default for a request that is lost with a sidecar, a gateway or a link.
const maxAttempts = 13

// repetition finds a call that reached applications more often than operations/failures.md allows.
func (j *judge) repetition(c Call) (Law, string) {
	var servers []string
	for _, r := range j.Receipts[c.ID] {
		if r.Stage == loadgen.Complete {
			servers = append(servers, r.Server)
		}
	}
	if len(servers) < 2 {
		return "", ""
	}
	safe := c.Flow.Kind == loadgen.CallGet || c.Flow.Kind == loadgen.CallWebSocket
	law, allowed, copies := Once, 1, 1
	if safe {
		law, allowed = Repeated, 2
	}
	for _, s := range j.states(j.span(c.Start, c.End)) {
		from, proxy := callerOf(s, c.Flow)
		m := model{s, c.Flow, from}
		lost := func(name string) bool { return !s.Up(m.path(s.Pod(name))[1:]...) }
		if safe && (!s.Up(proxy) || slices.ContainsFunc(servers, lost)) {
			allowed = maxAttempts
		}
		for _, r := range scenario.Filter(s.Rules, func(r scenario.Rule) bool { return r.Service == c.Flow.To && r.Route.Port == c.Flow.Port }) {
			if retries := r.Route.Retries; repeats(retries, c.Flow) || safe && retries != nil {
				law, allowed = Repeated, max(allowed, 1+retries.Attempts)
			}
			if r.Route.Mirror != "" {
				copies = 2
			}
		}
	}
	if len(servers) <= allowed*copies {
		return "", ""
	}
	return law, fmt.Sprintf("call %d arrived at %v", c.ID, servers)
}

// repeats reports whether a retry policy covers a request that has reached an application.
func repeats(r *scenario.Retries, f scenario.Flow) bool {
	if r == nil || r.Attempts == 0 {
		return false
	}
	unavailable := r.On == "" || strings.Contains(r.On, "unavailable") // a status of gRPC, and in the default list
	return strings.Contains(r.On, "5xx") || strings.Contains(r.On, "gateway-error") || unavailable && f.Kind == loadgen.CallGRPC
}
