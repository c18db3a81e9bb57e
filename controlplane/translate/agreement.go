package translate

import (
	"cmp"
	"fmt"
	"slices"
	"unique"

	"isthmus.dev/isthmus/internal/requestchange"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// An exporter that could change the requests for another cluster could forge them under the client's identity.
// See docs/design/routing.md#request-changes.

// maxCompared limits the matches of another exporter that each of the owner's is compared with.
const maxCompared = 256

// requestChange is what a route does to the requests for one destination. Its first three fields are encoded.
type requestChange struct {
	headers, rewrite, ofTarget string
	port                       uint32
	service                    mesh.ServiceName
}

// exportedMatch is one match of another exporter's routes. changes has each change with its service, and without.
type exportedMatch struct {
	match   unique.Handle[string]
	always  bool
	changes map[unique.Handle[requestChange]]bool
}

// agreement compares the owner's routes for one port, in order, with those of the other exporters.
type agreement struct {
	host   *Host
	port   mesh.Port
	owner  mesh.ClusterName
	theirs map[mesh.ClusterName][]exportedMatch
	// earlier are the owner's matches so far. Their requests reach no later route.
	earlier map[unique.Handle[string]]bool
}

// withAgreedChanges removes from another cluster's routes the request changes that a possible recipient does not export too.
func withAgreedChanges(h *Host, p mesh.Port, rules rule.Effective, routes []Linked) []Linked {
	if rules.Producer == "" {
		return routes
	}
	a := agreement{h, p, rules.Producer, map[mesh.ClusterName][]exportedMatch{}, map[unique.Handle[string]]bool{}}
	var last *rule.HTTP
	var needed []neededConsent
	for i := range routes {
		r := &routes[i]
		if r.Rule != last {
			last, needed = r.Rule, a.needed(r)
		}
		match := unique.Make(string(r.Match.Route))
		if at := slices.IndexFunc(needed, func(n neededConsent) bool { return !a.consents(n, match) }); at >= 0 {
			r.skipChanges(needed[at].from)
		}
		a.earlier[match] = true
	}
	return routes
}

// neededConsent is a change that a cluster must export too.
type neededConsent struct {
	from   mesh.ClusterName
	change unique.Handle[requestChange]
}

// needed returns the consents that a route needs. A request can fail over among the route's destinations and to the called service.
func (a *agreement) needed(r *Linked) (out []neededConsent) {
	var recipients []mesh.ClusterName
	for _, to := range append([]Resolved{{Host: a.host}}, r.Targets...) {
		for i := 0; to.Host != nil && i < len(to.Host.Exporters); i++ {
			e := &to.Host.Exporters[i]
			if e.Cluster != a.owner && (e.Remote != nil || to.Host.hasPods()) && !slices.Contains(recipients, e.Cluster) {
				recipients = append(recipients, e.Cluster)
			}
		}
	}
	for _, to := range r.Targets {
		change := a.changeOf(r.Rule, to.Target)
		if change.headers == "" && change.rewrite == "" && change.ofTarget == "" {
			continue
		}
		for _, cluster := range recipients {
			theirs := change
			if to.Host.exporter(cluster) == nil { // its routes cannot name a backend that it lacks
				theirs.service = mesh.ServiceName{}
			}
			out = append(out, neededConsent{cluster, unique.Make(theirs)})
		}
	}
	return out
}

func (a *agreement) changeOf(r *rule.HTTP, to *rule.Target) requestChange {
	headers, _ := requestchange.OfRoute(r.Route)
	rewrite, _ := requestchange.OfAction(r.Other)
	ofTarget, _ := requestchange.OfShare(to.Share)
	service, _, _ := mesh.ParseHost(to.Host)
	return requestChange{string(headers), string(rewrite), string(ofTarget), cmp.Or(to.Port, a.port.Number), service}
}

// consents reports whether a cluster's own routes would make the change to every request that reaches a match.
func (a *agreement) consents(n neededConsent, match unique.Handle[string]) bool {
	rewrites := n.change.Value().rewrite != "" // the result of a rewrite depends on the prefix that matched
	for _, theirs := range a.matchesOf(n.from) {
		switch {
		case theirs.match == match || theirs.always && !rewrites:
			return theirs.changes[n.change]
		case !a.earlier[theirs.match] && (rewrites || !theirs.changes[n.change]):
			return false
		}
	}
	return false
}

// matchesOf returns the matches that would apply if a cluster owned the service. This cluster has none: its routes would win.
func (a *agreement) matchesOf(cluster mesh.ClusterName) []exportedMatch {
	out, known := a.theirs[cluster]
	if known {
		return out
	}
	as := rule.Host{Name: a.host.Service.ClusterSetHost(), Service: a.host.Service, Producers: a.host.Producers, Owner: cluster}
	t := as.For("").Traffic
	for i := 0; t != nil && i < len(t.HTTP) && len(out) < maxCompared; i++ {
		r, changes := &t.HTTP[i], map[unique.Handle[requestChange]]bool{}
		for j := range r.Targets {
			change := a.changeOf(r, &r.Targets[j])
			changes[unique.Make(change)] = true
			change.service = mesh.ServiceName{}
			changes[unique.Make(change)] = true
		}
		for _, m := range r.Matches {
			if m.ForPort(a.port) {
				out = append(out, exportedMatch{unique.Make(string(m.Route)), m.Always, changes})
			}
		}
	}
	a.theirs[cluster] = out
	return out
}

// skipChanges replaces the route's rule and targets by copies that leave requests unchanged.
func (r *Linked) skipChanges(objector mesh.ClusterName) {
	plain := *r.Rule
	_, plain.Route = requestchange.OfRoute(plain.Route)
	_, plain.Other = requestchange.OfAction(plain.Other)
	_, plain.Idempotent = requestchange.OfAction(plain.Idempotent)
	r.Rule, r.Targets = &plain, slices.Clone(r.Targets)
	for i := range r.Targets {
		to := *r.Targets[i].Target
		_, to.Share = requestchange.OfShare(to.Share)
		r.Targets[i].Target = &to
	}
	r.Skipped = fmt.Sprintf("importing clusters skip the request headers and rewrite of this route: "+
		"cluster %s can receive the requests, and does not export the same change for them", objector)
}
