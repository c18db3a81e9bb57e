package jwks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// overShare is the problem reported for an address that is not fetched because the table is full.
var overShare = fmt.Sprintf("the cluster has more than %d JWKS URLs, and this namespace has used up its share of that limit", MostSources)

// request is one issuer's address and fetch timeout.
type request struct {
	at      string
	timeout time.Duration
}

// requests returns the addresses that each namespace names, those of older objects first.
func requests(s *world.Snapshot) map[string][]request {
	out := map[string][]request{}
	for namespace, gate := range s.Access.All() {
		byAge := slices.SortedStableFunc(slices.Values(gate.All), func(a, b *rule.Access) int { return mesh.CompareAge(a.Since, b.Since) })
		for _, a := range byAge {
			for _, i := range a.Issuers {
				if i.KeysAt != "" {
					out[namespace] = append(out[namespace], request{i.KeysAt, i.Timeout})
				}
			}
		}
	}
	return out
}

// share divides the table of MostSources addresses among namespaces: they take one address each in turn until it is full. It returns
// the addresses that left the table, and those that are named but have no place in it, sorted.
func (s schedule) share(named map[string][]request) (gone, over []string) {
	admitted, rest := map[string]time.Duration{}, maps.Clone(named)
	for len(rest) > 0 && len(admitted) < MostSources {
		for _, namespace := range slices.Sorted(maps.Keys(rest)) {
			next := slices.IndexFunc(rest[namespace], func(r request) bool { _, in := admitted[r.at]; return !in })
			if next < 0 || len(admitted) == MostSources {
				delete(rest, namespace)
				continue
			}
			admitted[rest[namespace][next].at], rest[namespace] = 0, rest[namespace][next+1:]
		}
	}
	namespaces := map[string][]string{}
	for namespace, all := range named {
		for _, r := range all {
			if timeout, in := admitted[r.at]; in {
				admitted[r.at], namespaces[r.at] = max(timeout, r.timeout), append(namespaces[r.at], namespace)
			} else {
				over = append(over, r.at)
			}
		}
	}
	gone = s.want(admitted)
	for at, one := range s {
		one.namespaces = slices.Compact(namespaces[at])
	}
	slices.Sort(over)
	return gone, slices.Compact(over)
}

// next chooses among the addresses that are due. Namespaces take turns, and within a namespace the longest overdue address comes
// first. It returns the address's index, and records the turn.
func (s schedule) next(due []string) int {
	served, latest := map[string]uint64{}, uint64(0) // the last turn of each namespace, and of all
	for _, one := range s {
		latest = max(latest, one.turn)
		for _, namespace := range one.namespaces {
			served[namespace] = max(served[namespace], one.turn)
		}
	}
	waited := func(at string) uint64 {
		turn := latest
		for _, namespace := range s[at].namespaces {
			turn = min(turn, served[namespace])
		}
		return turn
	}
	first := slices.MinFunc(due, func(a, b string) int {
		return cmp.Or(cmp.Compare(waited(a), waited(b)), s[a].due.Compare(s[b].due), cmp.Compare(a, b))
	})
	s[first].turn = latest + 1
	return slices.Index(due, first)
}
