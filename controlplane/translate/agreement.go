package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unique"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// An exporter that could change the requests for another cluster could forge them under the client's identity.
//
// A change cannot be limited to the owner's endpoints, because Envoy changes a request before it chooses an endpoint.

// maxCompared limits the matches of another exporter that each of the owner's is compared with.
const maxCompared = 256

// requestChange is what a route does to the requests for one destination. Its strings are encoded.
type requestChange struct {
	headers, rewrite, ofTarget string
	port                       uint32
	service                    mesh.ServiceName
	// response is set instead for what a route does to responses.
	response string
}

// exportedMatch is one match of another exporter's routes. changes has each change with and without its service and its headers.
type exportedMatch struct {
	match   unique.Handle[string]
	always  bool
	changes map[unique.Handle[requestChange]]bool
}

// agreement compares the owner's routes for one port, in order, with those of the other exporters.
type agreement struct {
	host   *Host
	port   mesh.Port
	rules  rule.Effective
	owner  mesh.ClusterName
	theirs map[mesh.ClusterName][]exportedMatch
	// earlier are the owner's matches so far. Their requests reach no later route.
	earlier map[unique.Handle[string]]bool
	// limits are the host's boundaries. ownerExcludedBy names the one that excludes the owner, if any.
	limits          mesh.Boundaries
	ownerExcludedBy string
}

// withAgreedChanges removes from another cluster's routes the request changes that a possible recipient does not export too,
// and the responses that a boundary denies its owner.
func withAgreedChanges(h *Host, p mesh.Port, rules rule.Effective, routes []Linked) []Linked {
	if rules.Producer == "" {
		return routes
	}
	a := agreement{host: h, port: p, rules: rules, owner: rules.Producer, limits: h.boundaries(rules)}
	a.theirs, a.earlier = map[mesh.ClusterName][]exportedMatch{}, map[unique.Handle[string]]bool{}
	if e := h.exporter(a.owner); e != nil {
		a.ownerExcludedBy = a.limits.Excludes(string(e.Cluster), e.Region)
	}
	var last *rule.HTTP
	var forAll, forRewrite []neededConsent
	var kept, demoted []Linked
	for _, r := range routes {
		if r.Rule != last {
			last, forAll, forRewrite = r.Rule, a.needed(&r, true), a.needed(&r, false)
		}
		match := unique.Make(string(r.Match.Route))
		if a.ownerExcludedBy != "" && !a.restrictResponses(&r, match) {
			demoted = append(demoted, r) // its requests first try the later routes, which have the weights
			continue
		}
		objects := func(n neededConsent) bool { return !a.consents(n, match) }
		if at := slices.IndexFunc(forRewrite, objects); at >= 0 {
			r.skipChanges(forRewrite[at].from, true)
		} else if at := slices.IndexFunc(forAll, objects); at >= 0 {
			r.skipChanges(forAll[at].from, false)
		}
		kept, a.earlier[match] = append(kept, r), true
	}
	return append(kept, demoted...)
}

// neededConsent is a change that a cluster must export too.
type neededConsent struct {
	from   mesh.ClusterName
	change unique.Handle[requestChange]
}

// needed returns the consents that a route needs. A request can fail over among the route's destinations and to the called service.
func (a *agreement) needed(r *Linked, withHeaders bool) (out []neededConsent) {
	var recipients []mesh.ClusterName
	for _, to := range append([]Resolved{{Host: a.host}}, r.Targets...) {
		if to.Host == nil {
			continue
		}
		limits := to.Host.boundaries(a.rules) // a backend inherits those of the called host's DestinationRules
		for i := range to.Host.Exporters {
			e := &to.Host.Exporters[i]
			if e.Cluster != a.owner && (e.Remote != nil || to.Host.hasPods()) && !e.outside(limits) && !slices.Contains(recipients, e.Cluster) {
				recipients = append(recipients, e.Cluster)
			}
		}
	}
	for _, to := range r.Targets {
		change := a.changeOf(r.Rule, to.Target, withHeaders)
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

func (a *agreement) changeOf(r *rule.HTTP, to *rule.Target, withHeaders bool) requestChange {
	headers, _ := rule.RequestChangeOfRoute(r.Route)
	rewrite, _ := rule.RequestChangeOfAction(r.Other)
	ofTarget, _ := rule.RequestChangeOfShare(to.Share)
	if !withHeaders {
		headers = nil
		_, ofTarget = rule.HeaderChangeOfShare(ofTarget)
	}
	service, _, _ := mesh.ParseHost(to.Host)
	return requestChange{string(headers), string(rewrite), string(ofTarget), cmp.Or(to.Port, a.port.Number), service, ""}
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
			for _, withHeaders := range []bool{true, false} {
				change := a.changeOf(r, &r.Targets[j], withHeaders)
				changes[unique.Make(change)] = true
				change.service = mesh.ServiceName{}
				changes[unique.Make(change)] = true
			}
		}
		if a.ownerExcludedBy != "" {
			addResponses(r, changes)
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

// skipChanges removes the route's request headers, and its rewrite if that is disputed. Headers never apply without their rewrite:
// no recipient has agreed to them on the original path.
func (r *Linked) skipChanges(objector mesh.ClusterName, rewrite bool) {
	what, ofShare := "request headers", rule.HeaderChangeOfShare
	if rewrite {
		what, ofShare = "request headers and rewrite", rule.RequestChangeOfShare
	}
	r.edit(func(plain *rule.HTTP) {
		_, plain.Route = rule.RequestChangeOfRoute(plain.Route)
		if rewrite {
			_, plain.Other = rule.RequestChangeOfAction(plain.Other)
			_, plain.Idempotent = rule.RequestChangeOfAction(plain.Idempotent)
		}
	}, func(to *rule.Target) { _, to.Share = ofShare(to.Share) })
	r.skip(fmt.Sprintf("importing clusters skip the %s of this route: "+
		"cluster %s can receive the requests, and does not export the same change for them", what, objector))
}

func (r *Linked) skip(why string) { r.Skipped = strings.TrimPrefix(r.Skipped+"; "+why, "; ") }

// edit replaces the route's rule and targets, which other routes share, by changed copies.
func (r *Linked) edit(route func(*rule.HTTP), target func(*rule.Target)) {
	own := *r.Rule
	route(&own)
	r.Rule, r.Targets = &own, slices.Clone(r.Targets)
	for i := range r.Targets {
		to := *r.Targets[i].Target
		target(&to)
		r.Targets[i].Target = &to
	}
}
