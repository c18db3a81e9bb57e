package stat

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file adds the failures that only other clusters' clients saw.

// addReported makes clients of [Seen.Reported]. Their calls to this cluster are in the window already, and so are the errors that
// servers responded with. Reports cover a little more than the window, so they must not count those again.
func (f *folded) addReported(s *Seen, level Level) {
	failed := map[ends]*health.Calls{}
	for i := range s.Reported {
		r := s.Reported[i].Series
		to, service := r.Destination.Cluster, ServiceOf(r.Service)
		if r.Reporter != traffic.Source || to == s.Window.Self || service.Namespace == "" || to != "" && r.Flags == "" {
			continue
		}
		r.Source, r.Destination = traffic.Party{Cluster: r.Source.Cluster}, traffic.Party{Cluster: to}
		if to != "" {
			r.Destination.Namespace = service.Namespace
		}
		k, n := level.ends(&r), s.Reported[i].Requests
		if failed[k] == nil {
			failed[k] = &health.Calls{}
		}
		failed[k].Errors += n
		if r.Protocol == mesh.TCP && s.inSession(&r) {
			failed[k].Excused += n
		}
	}
	if len(failed) == 0 {
		return
	}
	known, counted := roadsOf(f.servers), map[road]bool{}
	for on := range known {
		counted[road{to: on.to, service: on.service}] = true
	}
	for k, c := range failed {
		// Reports count no successes. If no server does either, only a lack of endpoints shows that the failures are not rare.
		to, all := k.destination.Value().cluster, f.served(known.like(k))
		more := beyond(c, &all)
		if more.Errors > 0 && f.callers[k] == nil && (to == "" || counted[road{to: to, service: k.service.Value()}]) {
			more.Pace = more.Errors * health.Milli / uint64(max(1, s.Window.Span.Seconds()))
			all.Add(&more)
			all.Took = health.Latency{}
			f.callers[k] = &side{counted: all.Pack(), from: k.source.Value().cluster, inUse: true, told: true, client: true}
		}
	}
}

// served adds up what some servers counted.
func (f *folded) served(same []ends) (all health.Calls) {
	for _, k := range same {
		all.Add(new(health.Unpack(f.servers[k].counted)))
	}
	return all
}

// beyond returns the failures that clients saw and servers did not.
func beyond(clients, servers *health.Calls) health.Calls {
	n := clients.Errors - min(clients.Errors, servers.Errors)
	return health.Calls{Number: n, Errors: n, Attempts: n, Excused: min(n, clients.Excused)}
}

// refine gives another cluster's clients the names that their servers know. If they are several, only the servers' counts are
// used, and refine returns the failures that those lack.
func (f *folded) refine() (unseen map[ends]*side) {
	var known roads
	unseen = map[ends]*side{}
	for k, c := range f.callers {
		if !c.told || f.servers[k] != nil {
			continue
		}
		if known == nil {
			known = roadsOf(f.servers)
		}
		same := known.like(k)
		if len(same) == 0 {
			continue
		}
		delete(f.callers, k)
		if len(same) == 1 && f.callers[same[0]] == nil {
			f.callers[same[0]] = c
			continue
		}
		told := health.Unpack(c.counted)
		if more := beyond(&told, new(f.served(same))); more.Errors > 0 {
			more.Pace = told.Pace * more.Number / told.Number
			unseen[k] = &side{counted: more.Pack(), from: c.from, inUse: true, told: true, client: true, partial: true}
		}
	}
	return unseen
}
