package analyze

import (
	"cmp"
	"fmt"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// overlapKey names the VirtualServices or the DestinationRules for one host.
type overlapKey struct {
	host mesh.Host
	kind string
}

// overlaps finds the objects that define the same thing for some of the same clients.
type overlaps struct {
	order     map[mesh.ObjectName]int // by age
	audiences map[mesh.ObjectName]rule.Audience
	// oldest has the two oldest objects that define something for an audience.
	oldest map[definition][]mesh.ObjectName
}

// definition is something that objects of a namespace define for clients.
type definition struct {
	namespace, what string
	// audience is a namespace of clients, everyClient or someClients.
	audience string
}

const (
	everyClient = "*"
	someClients = "" // every object is listed here, whatever its audience
)

func (o *overlaps) add(name mesh.ObjectName, audience rule.Audience, defines ...string) {
	o.order[name], o.audiences[name] = len(o.order), audience
	views := append([]string{someClients}, audience...)
	if audience == nil {
		views = append(views, everyClient)
	}
	for _, what := range defines {
		for _, view := range views {
			if key := (definition{name.Namespace, what, view}); len(o.oldest[key]) < 2 {
				o.oldest[key] = append(o.oldest[key], name)
			}
		}
	}
}

// rival returns the oldest other object that defines the same for some of an object's clients, and whether it is the older one.
func (o *overlaps) rival(name mesh.ObjectName, what string) (rival mesh.ObjectName, older, ok bool) {
	views := []string{someClients}
	if audience := o.audiences[name]; audience != nil {
		views = append([]string{everyClient}, audience...)
	}
	for _, view := range views {
		for _, other := range o.oldest[definition{name.Namespace, what, view}] {
			if other != name && (!ok || o.order[other] < o.order[rival]) {
				rival, ok = other, true
			}
		}
	}
	return rival, ok && o.order[rival] < o.order[name], ok
}

// overlapsFor returns the overlaps among the objects of the analyzed object's kind that name a host.
func (a *analysis) overlapsFor(host mesh.Host, fill func(*overlaps, *rule.Set)) *overlaps {
	return a.overlaps.get(overlapKey{host, a.object.Kind}, func() *overlaps {
		o := &overlaps{order: map[mesh.ObjectName]int{}, audiences: map[mesh.ObjectName]rule.Audience{}, oldest: map[definition][]mesh.ObjectName{}}
		fill(o, cmp.Or(a.snapshot.Rules.At(host), &rule.Set{}))
		return o
	})
}

// secondRouting finds another VirtualService of the namespace that routes the same host for the same clients.
func (a *analysis) secondRouting(t *rule.Traffic) {
	const routes = "routes"
	for i, host := range t.Hosts {
		o := a.overlapsFor(host, func(o *overlaps, rules *rule.Set) {
			for _, w := range rules.Traffic {
				if w.Under == host && !w.Rule.Attached {
					o.add(w.Rule.Object, w.Rule.Audience, routes)
				}
			}
		})
		rival, older, ok := o.rival(t.Object, routes)
		effect := "this one applies"
		switch {
		case !ok:
			continue
		case older && o.audiences[rival] != nil:
			effect = rival.Name + " is the oldest and applies to the clients that it is exported to"
		case older:
			effect = "this one has no effect: " + rival.Name + " is the oldest and applies"
		}
		a.warn(mesh.CodeTwoRoutings, at(t.Origin, fmt.Sprintf("spec.hosts[%d]", i)), "merge the routes for the host into one VirtualService",
			"%s is also routed by %s; %s", host, rival, effect)
	}
}

// doubled finds a subset or a trafficPolicy that another DestinationRule of the namespace defines for the same clients.
func (a *analysis) doubled(p *rule.Policy) {
	// Rules with different workload selectors are for different clients. A subset's name is never empty.
	part := func(p *rule.Policy, subset string) string { return subset + " " + selectorKey(p.Selector) }
	o := a.overlapsFor(p.Host, func(o *overlaps, rules *rule.Set) {
		for _, w := range rules.Policies {
			if w.Under != p.Host {
				continue
			}
			var parts []string
			if !w.Rule.Settings.Empty() {
				parts = append(parts, part(w.Rule, ""))
			}
			for i := range w.Rule.Subsets {
				parts = append(parts, part(w.Rule, w.Rule.Subsets[i].Name))
			}
			o.add(w.Rule.Object, w.Rule.Audience, parts...)
		}
	})
	effect := map[bool]string{false: "this one applies", true: "the older one applies"}
	for i := range p.Subsets {
		s := &p.Subsets[i]
		if rival, older, ok := o.rival(p.Object, part(p, s.Name)); ok {
			a.warn(mesh.CodeDoubled, s.Origin, "define the subset in only one DestinationRule", "subset %q of %s is defined in DestinationRule %s too; %s", s.Name, p.Host, rival.Name, effect[older])
		}
	}
	if rival, older, ok := o.rival(p.Object, part(p, "")); ok && !p.Settings.Empty() {
		oldest := p.Object.Name
		if older {
			oldest = rival.Name
		}
		a.warn(mesh.CodeDoubled, at(p.Origin, "spec.trafficPolicy"), "keep one trafficPolicy for the host, for example in "+oldest,
			"DestinationRule %s has a trafficPolicy for %s too; %s", rival.Name, p.Host, effect[older])
	}
}
