package explain

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Origin is where something was written. The zero Origin is nowhere: a default.
type Origin struct {
	Object string // "Kind namespace/name"
	Path   string // of the field
	File   string // what another cluster wrote says so here
	Line   int    // 0: unknown
}

// Rejected is what might have decided and did not.
type Rejected struct {
	Object, Reason string
}

func originOf(o rule.Origin) Origin {
	if o.Object.Kind == "" {
		return Origin{}
	}
	return Origin{o.Object.String(), o.Path, o.File, o.Line}
}

func rejectedOf(lost []rule.Lost) []Rejected {
	var out []Rejected
	for _, l := range lost {
		object := l.Object.String()
		if l.By != "" {
			object += " of cluster " + string(l.By)
		}
		out = append(out, Rejected{object, l.Reason})
	}
	return out
}

// governed is a host with what governs it for the caller: what package translate makes the resources of. It is nil for a
// name that is no service's.
func (q *question) governed(host mesh.Host) (*translate.Host, rule.Effective) {
	return q.withRules(build.Host(q.Snapshot, host).In(q.view()))
}

func (q *question) withRules(h *translate.Host) (*translate.Host, rule.Effective) {
	if h == nil {
		return nil, rule.Effective{}
	}
	originated, _ := world.BackendTLSFor(q.Snapshot, q.caller)
	return h.ForClient(q.caller), h.ForWorkload(q.view(), mesh.TopologyOf(q.Snapshot.Identity, q.Snapshot.Injected(q.caller))).WithTLS(originated[h.Name])
}

// view is the caller's, see rule.Scopes.
func (q *question) view() string {
	if q.caller.Ingress {
		return translate.GatewayView(q.caller.Name.Namespace)
	}
	return q.Snapshot.Scopes.View(q.caller.Name.Namespace, q.Snapshot.Injected(q.caller).Labels)
}

// service is the one behind a host for the caller; clusterSet is as in [mesh.ServiceOf].
func (q *question) service(host mesh.Host) (name mesh.ServiceName, clusterSet bool) {
	if name, clusterSet = mesh.ServiceOf(host); name.Namespace == "" {
		if h := build.Host(q.Snapshot, host).In(q.view()); h != nil {
			name = h.Exporters[0].Local.Name
		}
	}
	return name, clusterSet
}

// linked are the routes of the host that is called, in the order of its route configuration.
func (q *question) linked() []translate.Linked {
	if q.door != nil {
		return q.door.routes
	}
	h, rules := q.governed(q.out.Host)
	if h == nil {
		return nil
	}
	p, ok := h.Port(q.out.Port)
	if !ok {
		return nil
	}
	return translate.Link(h, p, rules, q.backend)
}

// otherCallers are the matches of the rule in force that are for others than the caller.
func (q *question) otherCallers() []Rejected {
	_, rules := q.governed(q.out.Host)
	if rules.Traffic == nil || q.door != nil {
		return nil
	}
	var out []Rejected
	for i := range rules.Traffic.HTTP {
		for _, m := range rules.Traffic.HTTP[i].Matches {
			if !m.From.Has(rules.Caller) {
				out = append(out, Rejected{subject(originOf(m.Origin), ""), "it applies only to clients " + m.From.String()})
			}
		}
	}
	return out
}

// skippedParts are the fields and matches that this cluster omits from the owner's routes, unless its own routes or pods decide.
func (q *question) skippedParts() (out []Rejected) {
	h, rules := q.governed(q.out.Host)
	if h == nil || q.door != nil || h.OwnPods || rules.Traffic != nil && rules.Producer == "" {
		return nil
	}
	for _, p := range h.Producers {
		for _, f := range p.Found {
			if p.Cluster == h.Owner && f.Level == mesh.LevelWarning {
				out = append(out, Rejected{subject(Origin{Object: f.Object, Path: f.Path}, ""), f.Message})
			}
		}
	}
	return out
}

// routeOrigin says where one of the linked routes was written.
func routeOrigin(linked []translate.Linked, index int) Origin {
	if index < 0 || index >= len(linked) {
		return Origin{}
	}
	if m := linked[index].Match; m.Path != "" {
		return originOf(m.Origin)
	}
	return originOf(linked[index].Rule.Origin)
}

// tcpOrigin says where the rule for connections to the port that is called was written.
func (q *question) tcpOrigin() Origin {
	if q.door != nil {
		return q.door.passedBy(q.Snapshot.Identity, q.out.Host)
	}
	h, rules := q.governed(q.out.Host)
	if h == nil {
		return Origin{}
	}
	if p, ok := h.Port(q.out.Port); ok {
		for _, r := range translate.TLSRules(h, p, rules) {
			if slices.ContainsFunc(r.Names, func(name string) bool { return exampleOf(name) == q.call.ServerName }) {
				return originOf(r.Origin)
			}
		}
		if r := translate.TCPRule(h, p, rules); r != nil {
			return originOf(r.Origin)
		}
	}
	return Origin{}
}

// lostRoutes are the routings that lost against the one in force.
func (q *question) lostRoutes() []Rejected {
	if h, _ := q.governed(q.out.Host); h != nil && q.door == nil {
		return rejectedOf(h.LostRoutes(q.caller.Name.Namespace))
	}
	return nil
}

// policy says where the connections to a subset of a host are governed, as far as this cluster's endpoints or another's.
func (q *question) policy(host mesh.Host, port uint32, subset string, of mesh.ClusterName) (Origin, []Rejected) {
	h, rules := q.governed(host)
	if h == nil {
		return Origin{}, nil
	}
	lost := rejectedOf(h.LostPolicies(rule.Caller{Namespace: q.caller.Name.Namespace, Labels: q.caller.Labels}))
	said := rules.Settings(port, subset, of)
	for _, part := range []*rule.Part{said.Pool, said.Ejection, said.Balance} {
		if part != nil {
			return originOf(part.Origin), lost
		}
	}
	if said.Locality != nil && slices.ContainsFunc(rules.Own(), func(p *rule.Policy) bool { return p.Object == said.Locality.Object }) {
		return originOf(said.Locality.Origin), lost
	}
	if s, _ := rules.Subset(subset); s != nil {
		return originOf(s.Origin), lost
	}
	if own := rules.Own(); len(own) > 0 {
		return originOf(own[0].Origin), lost
	}
	return Origin{}, lost
}

// inSubset tells whether an endpoint belongs to a subset of a host.
func (q *question) inSubset(host mesh.Host, subset string, of mesh.ClusterName, at mesh.Locality, labels map[string]string) bool {
	_, rules := q.governed(host)
	s, ok := rules.Subset(subset)
	return ok && (s == nil || s.Selects(of, at, labels))
}

// zoneOrder returns the object that decides the order of a target's localities, and what that means for the client's zone.
func (q *question) zoneOrder(t target) (Origin, string) {
	port, subset, host, _ := t.parts()
	h, rules := q.governed(host)
	if h == nil {
		return Origin{}, ""
	}
	p, _ := h.Port(port)
	lb := rules.Settings(port, subset, q.Snapshot.Identity.Self).Order(h.BalancesRequests(rules, p.ForRequests(), subset))
	if lb == nil {
		return Origin{}, ""
	}
	if lb.SpreadZones && len(lb.Distribute) == 0 {
		return originOf(lb.Origin), ", without zone preference"
	}
	return originOf(lb.Origin), ""
}

// linkedAt is linked for a virtual host, which may be that of an ExternalName Service.
func (q *question) linkedAt(virtualHost string) []translate.Linked {
	name, _, _ := strings.Cut(virtualHost, ":")
	target, _ := q.governed(q.out.Host)
	if q.door != nil || target == nil || q.Snapshot.Aliases.ByName.At(mesh.Host(name)) == nil {
		return q.linked()
	}
	p, _ := target.Port(q.out.Port)
	alias, rules := q.withRules(build.AnyHost(q.Snapshot, mesh.Host(name)))
	return translate.Link(alias, p, rules, q.backend)
}
