package admission

import (
	"reflect"
	"slices"
)

// Gap names a policy that restricts a service in one exporter and has no counterpart in another, or returns "". Unlike [Denies], it
// does not compare whom two ALLOW policies allow, because identical policies differ in that between clusters.
//
// Pods with different policies are a gap only if some pods of open lack what all pods of strict have, so a rollout is none.
// Either summary may be nil.
func Gap(strict, open *Summary) string {
	if strict == nil {
		return ""
	}
	if open == nil {
		open = &Summary{Guards: []Guard{{}}}
	}
	for _, o := range open.Guards {
		if !slices.ContainsFunc(strict.Guards, func(s Guard) bool { return o.lacks(s) == "" }) {
			return o.lacks(strict.Guards[0])
		}
	}
	return ""
}

// listsClients reports whether a request needs an ALLOW rule that does not match every request.
func (g Guard) listsClients() bool {
	allowsAll := func(r Rule) bool { return r.Deny == "" && len(r.Clients) == 0 && r.Condition == "" }
	return g.Allow != "" && !slices.ContainsFunc(g.Rules, allowsAll)
}

func (g Guard) isUnknown() bool { return len(g.Rules) > 0 && g.Rules[0].Condition == unknownCondition }

// lacks names a policy of strict that has no counterpart in g, or returns "".
func (g Guard) lacks(strict Guard) string {
	switch {
	case g.isUnknown(), strict.isUnknown() && (g.Allow != "" || len(g.Rules) > 0):
		return ""
	case strict.listsClients() && !g.listsClients():
		return strict.Allow
	case g.listsClients() && !strict.listsClients():
		return "" // it may leave out the clients that strict denies
	}
	for _, r := range strict.Rules {
		// The name counts too, because the hash of a condition on addresses differs between clusters.
		same := func(own Rule) bool {
			return own.Deny == r.Deny || own.Deny != "" && own.Condition == r.Condition && reflect.DeepEqual(own.Clients, r.Clients)
		}
		if r.Deny != "" && !slices.ContainsFunc(g.Rules, same) {
			return r.Deny
		}
	}
	return ""
}
