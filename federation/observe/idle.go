package observe

import "time"

// idleSlices is how long a Tally keeps the counts of a service that gets no traffic. Deleted services would otherwise stay,
// and every summary would go through them. It is much longer than the interval of summaries, so viewers have the last counts.
const idleSlices = int64(10 * time.Minute / slice)

// dropIdle forgets idle services, at most once per slice. It needs mu.
//
// The rows of a service go together: a summary has their sum, and viewers reject a sum that falls.
func (t *Tally) dropIdle(at int64) {
	if at == t.swept {
		return
	}
	t.swept = at
	idle := func(r *row) bool { return r.past[len(r.past)-1].slice <= at-idleSlices }
	active := map[Key]bool{}
	for key, r := range t.served {
		if !idle(r) {
			active[Key{Service: key.Service, Protocol: key.Protocol}] = true
		}
	}
	for key := range t.served {
		if !active[Key{Service: key.Service, Protocol: key.Protocol}] {
			delete(t.served, key)
		}
	}
	for key, r := range t.used {
		if idle(r) {
			delete(t.used, key)
		}
	}
}
