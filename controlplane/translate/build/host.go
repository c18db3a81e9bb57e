package build

import (
	"maps"
	"slices"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

type resource = xds.Resource

// built is a host of a plan. A change to it, or to a host that its rules name, replaces it.
type built struct {
	host *translate.Host
	// shapes and endpoints have what proxies have loaded of it. A change of endpoints keeps shapes.
	shapes, endpoints *cache
	// chosen are what callers have alone whom a rule chooses by their labels (forSome, by choice), made when one asks; nil where none does.
	chosen *sync.Map
	// varies is [translate.VariesByClient] for the host and its targets.
	varies bool
}

// placed are the names of what some layers have of a host, so that it can be taken away again.
type placed struct {
	// common are resources for all, by type; endpoints the names of its assignments in every zone.
	common    map[string][]string
	endpoints []string
	// namespaces are, for clients of a namespace with rules of its own, what covers or hides common and endpoints.
	namespaces map[string]variant
}

// variant are the names that a namespace covers or hides.
type variant struct {
	common map[string][]string
	// differ says that clients of the namespace have an own view of the endpoints; endpoints are all names that it may have
	// to cover or hide.
	differ    bool
	endpoints []string
}

// made is what was computed for a host.
type made struct {
	common     map[string][]resource
	endpoints  map[string][]resource // by zone
	namespaces map[string]madeVariant
}

type madeVariant struct {
	common    map[string][]resource
	endpoints map[string][]resource // by zone
	names     []string              // of all assignments, those that are like the ones below too
}

// build computes everything of a host.
func (st *step) build(h *translate.Host) (*placed, *made) {
	st.work.Hosts++
	usual := h.In("")
	all := usual.For("")
	m := &made{common: st.shared(usual, all, ""), endpoints: st.assignments(h, all, nil), namespaces: map[string]madeVariant{}}
	views := st.views
	if len(views) == 0 {
		views = st.namespacesOf(h)
	}
	for _, ns := range views {
		shapeView, endpointsView := st.sharedViews(h, all, ns)
		if shapeView == "" {
			continue
		}
		seen, v := h.In(ns), madeVariant{}
		rules := seen.For(ns)
		if mine := st.shared(seen, rules, ns); !sameResources(mine, m.common) {
			v.common = cover(mine, m.common)
		}
		if endpointsView != "" {
			v.endpoints = st.covering(h, rules, m.endpoints, nil)
			v.names = st.assignmentNames(h, all, rules)
		}
		if v.common != nil || v.endpoints != nil {
			m.namespaces[ns] = v
		}
	}
	return &placed{common: namesByType(m.common), endpoints: st.assignmentNames(h, all), namespaces: variants(m)}, m
}

// sharedViews returns the view whose resources the clients with a view get: "" if they get those of most clients, or else their
// own. all are the rules for most clients.
func (p Plan) sharedViews(h *translate.Host, all rule.Effective, view string) (shape, endpoints string) {
	usual, seen := h.In(""), h.In(view)
	rules, alike := seen.For(view), seen == usual && seen.Sees(view) == usual.Sees("")
	switch {
	case rules.Same(&all) && alike && len(h.Targets()) == 0 && (view != mesh.SystemNamespace || !seen.DiffersAtGateways()):
		return "", "" // its rules are for everybody, and name no host that may look otherwise from there
	case rules.SamePolicies(&all) && alike && !p.hasVariants(usual, all) && !p.hasVariants(seen, rules):
		return view, ""
	}
	return view, view
}

// destinations returns those of a host for the clients with some rules, with the variants of its backends.
func (p Plan) destinations(h *translate.Host, rules rule.Effective) []translate.Destination {
	return translate.DestinationsOf(h, rules, finder(p.hosts, rules.Caller.View, nil))
}

func (p Plan) hasVariants(h *translate.Host, rules rule.Effective) bool {
	return slices.ContainsFunc(p.destinations(h, rules), func(d translate.Destination) bool { return d.Host != h })
}

// inZone translates destinations for the clients in one zone.
func inZone(all []translate.Destination, zone string) map[string][]resource {
	out := map[string][]resource{}
	for _, d := range all {
		out[xds.ClusterType] = append(out[xds.ClusterType], d.Clusters()...)
		out[xds.EndpointType] = append(out[xds.EndpointType], d.Endpoints(zone)[0]...)
	}
	return out
}

// relist computes the endpoints of a host again, in some zones; in all if none is named.
func (st *step) relist(h *translate.Host, b *placed, zones []string) *made {
	m := &made{endpoints: st.assignments(h, h.In("").For(""), zones), namespaces: map[string]madeVariant{}}
	for ns, v := range b.namespaces {
		if v.differ {
			m.namespaces[ns] = madeVariant{endpoints: st.covering(h, h.In(ns).For(ns), m.endpoints, zones)}
		}
	}
	return m
}

// covering are the endpoints under the rules of a namespace, as far as they differ from those below, by zone.
func (st *step) covering(h *translate.Host, rules rule.Effective, below map[string][]resource, zones []string) map[string][]resource {
	out := map[string][]resource{}
	if zones == nil {
		zones = zonesOf(st.new.Zones)
	}
	all := st.assignments(h, rules, zones)
	for _, zone := range zones {
		mine := all[zone]
		out[zone] = cover(map[string][]resource{xds.EndpointType: mine}, map[string][]resource{xds.EndpointType: below[zone]})[xds.EndpointType]
	}
	return out
}

// namespacesOf are those whose clients may see h differently, or views within them (rule.Scopes): they have rules for it, or for a host
// that its rules name, or a scope.
func (p Plan) namespacesOf(h *translate.Host) []string {
	found := map[string]bool{}
	for _, ns := range h.Views() {
		found[ns] = true
	}
	for target := range h.Targets() {
		if b := p.hosts.At(target); b != nil && b.host != nil {
			for _, ns := range b.host.Views() {
				found[ns] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// shared are the resources of a host but for endpoints, under some rules, for clients of a namespace.
func (st *step) shared(h *translate.Host, rules rule.Effective, ns string) map[string][]resource {
	out, find := map[string][]resource{}, finder(st.hosts, ns, nil)
	if !h.Sees(ns) {
		return out
	}
	for _, d := range st.destinations(h, rules) {
		clusters := d.Clusters()
		out[xds.ClusterType] = append(out[xds.ClusterType], clusters...)
		st.work.Clusters += uint64(len(clusters))
	}
	for _, p := range h.Ports {
		if !h.Listens(p, rules) {
			continue
		}
		if p.CarriesHTTP() {
			out[xds.RouteType] = append(out[xds.RouteType], translate.Routes(h, p, rules, find))
			st.work.Routes++
		}
		for _, at := range h.AtEachAddress() {
			out[xds.ListenerType] = append(out[xds.ListenerType], translate.Listener(at, p, rules, find))
			st.work.Listeners++
		}
	}
	for t, list := range translate.RemotePods(h, rules) {
		out[t] = append(out[t], list...)
	}
	if table := nameTable(h, rules); table != nil {
		out[xds.NameTableType] = table
		st.work.Names++
	}
	return out
}

// nameTable returns the DNS records of a host, or nil.
func nameTable(h *translate.Host, rules rule.Effective) []resource {
	if !h.Named() || len(h.Ports) == 0 {
		return nil
	}
	return []resource{translate.NamesUnder(h, rules)}
}

// finder finds the targets of routes as clients of a namespace see them, or one of those by its labels.
func finder(hosts immutable.Map[mesh.Host, built], ns string, labels map[string]string) translate.Lookup {
	return func(host mesh.Host) (*translate.Host, rule.Effective) {
		if b := hosts.At(host); b != nil {
			if h := b.host.AsBackend(ns); h != nil {
				return h, h.ForWorkload(ns, labels)
			}
		}
		return nil, rule.Effective{}
	}
}

// assignments are the endpoints of a host under some rules, by zone; of all zones if none are named.
func (st *step) assignments(h *translate.Host, rules rule.Effective, zones []string) map[string][]resource {
	if zones == nil {
		zones = zonesOf(st.new.Zones)
	}
	out := map[string][]resource{}
	if h = h.In(rules.Caller.View); !h.Sees(rules.Caller.View) {
		return out
	}
	for _, d := range st.destinations(h, rules) {
		for i, of := range d.Endpoints(zones...) {
			out[zones[i]] = append(out[zones[i]], of...)
			st.work.Endpoints += uint64(len(of))
		}
	}
	return out
}

// zonesOf are the zones that clients may be in: those of workloads, and none for a proxy without one.
func zonesOf(zones []string) []string {
	if slices.Contains(zones, "") {
		return zones
	}
	return append([]string{""}, zones...)
}

// cover is what has to lie over below so that mine is seen: what differs, and nothing where mine has no such name.
func cover(mine, below map[string][]resource) map[string][]resource {
	out := map[string][]resource{}
	for t, list := range mine {
		for _, r := range list {
			if i := slices.IndexFunc(below[t], func(b resource) bool { return b.Name == r.Name }); i < 0 || below[t][i].Version != r.Version {
				out[t] = append(out[t], r)
			}
		}
	}
	for t, list := range below {
		for _, b := range list {
			if !slices.ContainsFunc(mine[t], func(r resource) bool { return r.Name == b.Name }) {
				out[t] = append(out[t], xds.Hidden(b.Name))
			}
		}
	}
	return out
}

func sameResources(a, b map[string][]resource) bool {
	return len(cover(a, b)) == 0
}

func names(list []resource) []string {
	out := make([]string, 0, len(list))
	for _, r := range list {
		out = append(out, r.Name)
	}
	return out
}

func namesByType(of map[string][]resource) map[string][]string {
	out := map[string][]string{}
	for t, list := range of {
		out[t] = names(list)
	}
	return out
}

// assignmentNames are the names of a host's assignments under any of some rules; they are the same in every zone.
func (p Plan) assignmentNames(h *translate.Host, all ...rule.Effective) []string {
	found := map[string]bool{}
	for _, rules := range all {
		for _, d := range p.destinations(h.In(rules.Caller.View), rules) {
			parts := d.Host.Parts(d.Rules, d.Port, d.Subset)
			if parts == nil {
				found[d.Name()] = true
			}
			for _, c := range parts {
				found[translate.PartName(d.Name(), c)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func variants(m *made) map[string]variant {
	if len(m.namespaces) == 0 {
		return nil
	}
	out := map[string]variant{}
	for ns, v := range m.namespaces {
		out[ns] = variant{common: namesByType(v.common), differ: v.endpoints != nil, endpoints: v.names}
	}
	return out
}
