package translate

import (
	"fmt"
	"slices"
	"unique"

	"isthmus.dev/isthmus/rule"
)

// An owner may decide responses at the client because its servers could. Outside a boundary they get no request, so its routes keep
// only the responses that an exporter inside has too.
//
// Its weights stay, or requests would reach a version that it has turned off.

// filterResponses returns a copy of a route with only the CORS policy, fault and response headers that keep accepts.
func filterResponses(r Linked, keep func(requestChange) bool) Linked {
	headers := func(encoded rule.Fragment, split func([]byte) (request, response []byte)) rule.Fragment {
		if request, response := split(encoded); len(response) > 0 && !keep(requestChange{response: string(response)}) {
			return request
		}
		return encoded
	}
	r.edit(func(route *rule.HTTP) {
		route.Route = headers(route.Route, rule.RequestChangeOfRoute)
		route.Filters = slices.DeleteFunc(slices.Clone(route.Filters), func(f rule.Filter) bool {
			return !keep(requestChange{response: string(f.Route)})
		})
	}, func(to *rule.Target) { to.Share = headers(to.Share, rule.RequestChangeOfShare) })
	return r
}

// replyOf identifies a redirect or a direct response. Like a rewrite, it can depend on the prefix that matched.
func replyOf(r *rule.HTTP) requestChange {
	return requestChange{response: "reply", rewrite: string(r.Reply), port: r.ReplyPort}
}

// addResponses adds what another exporter's route does to responses.
func addResponses(r *rule.HTTP, changes map[unique.Handle[requestChange]]bool) {
	add := func(c requestChange) bool {
		changes[unique.Make(c)] = true
		return true
	}
	linked := Linked{Rule: r}
	for i := range r.Targets {
		linked.Targets = append(linked.Targets, Resolved{Target: &r.Targets[i]})
	}
	filterResponses(linked, add)
	add(replyOf(r))
}

// restrictResponses removes the responses that only an owner outside a boundary exports. If the route itself responds, it becomes
// one to the called service, and the result is false.
func (a *agreement) restrictResponses(r *Linked, match unique.Handle[string]) bool {
	skips := false
	sharedInside := func(c requestChange) bool {
		change := unique.Make(c)
		shared := slices.ContainsFunc(a.host.Exporters, func(e Exporter) bool {
			return !e.outside(a.limits) && a.consents(neededConsent{e.Cluster, change}, match)
		})
		skips = skips || !shared
		return shared
	}
	reason := fmt.Sprintf("cluster %s is outside the boundary (%s), and no exporter inside has the same", a.owner, a.ownerExcludedBy)
	if r.Rule.Reply != nil && !sharedInside(replyOf(r.Rule)) {
		forward := *byDefault
		forward.Origin = r.Rule.Origin
		r.Rule, r.Targets = &forward, itself(a.host, a.port, a.rules)
		r.Skipped = "the redirect or direct response of this route is skipped: " + reason
		return false
	}
	if kept := filterResponses(*r, sharedInside); skips {
		*r = kept
		r.skip("the fault, CORS policy or response headers of this route are skipped: " + reason)
	}
	return true
}
