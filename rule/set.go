package rule

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
)

// Set are this cluster's rules that may govern one host: those that name it, and for the clusterset name of a service also
// those that name its local one, and those whose wildcard covers either. It is made when an object changes, once.
type Set struct {
	// Both in the order of [mesh.CompareClaims], the oldest first. One that names both hosts is there twice.
	Traffic  []Written[Traffic]
	Policies []Written[Policy]
	// merged has the attached routes among Traffic, as they apply. See [Set.MergeAttached].
	merged []Written[Traffic]
}

// Written is a rule with the name or wildcard that it was written for.
type Written[R any] struct {
	Under mesh.Host
	Rule  *R
}

// Empty tells whether there is no rule.
func (s *Set) Empty() bool { return s == nil || len(s.Traffic)+len(s.Policies) == 0 }

// Namespaces are those whose callers may be governed otherwise than all others, sorted.
func (s *Set) Namespaces() []string {
	if s.Empty() {
		return nil
	}
	found := map[string]bool{}
	for _, w := range s.Traffic {
		found[w.Rule.Object.Namespace] = true
		for _, ns := range slices.Concat(w.Rule.Sources.Namespaces, w.Rule.Audience) {
			found[ns] = true
		}
	}
	for _, w := range s.Policies {
		found[w.Rule.Object.Namespace] = true
		for _, ns := range w.Rule.Audience {
			found[ns] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Host is all that the choice of a rule depends on, beside the caller's namespace.
type Host struct {
	Name    mesh.Host
	Service mesh.ServiceName
	// Rules are this cluster's; may be nil.
	Rules *Set
	// Root is the namespace whose policies are for callers of every namespace.
	Root string
	// SecondRoot is a further root namespace, over which Root takes precedence; empty if there is only one.
	SecondRoot string
	// Entered is set for the host of a ServiceEntry; Service.Namespace is then the entry's. See [Host.Private].
	Entered bool
	// Global is set for a cluster.local name that reaches other clusters too. Rules for the clusterset name then apply to it,
	// after its own.
	Global bool
	// HostOwners limits the third namespaces whose routes apply.
	HostOwners HostOwners
	// Producers are the rules that came along with the exports of other clusters, in document order of the clusters.
	Producers []*Producer
	// Owner is the first of all exporters: its routes are the service's.
	Owner mesh.ClusterName
	// OwnPods says that this cluster has pods of its own behind the host: then no other cluster's routes govern it here.
	// It is false if this cluster's export accepts the owner's routes.
	OwnPods bool
	// Yields says that this cluster exports the host as well, without pods behind it, and that another owns it: its rules
	// speak for what it would serve, so that only those of the caller's namespace come before the owner's.
	Yields bool
	// Localities are the mesh's defaults for the order of endpoints.
	Localities LocalityDefaults
	// ZonePreference is where this cluster's Service or ServiceEntry requests zone preference; nil if it does not.
	ZonePreference *Origin
	// Affinity is the load balancing of an import with session affinity, unless a DestinationRule sets one.
	Affinity *Part
}

// Namespaces are those whose callers may be governed otherwise than all others, sorted.
func (h *Host) Namespaces() []string { return h.Rules.Namespaces() }

// Effective is what governs a host for the callers of one namespace. Part by part it says which object it came from and
// the name that was written under.
type Effective struct {
	// Traffic is nil where requests simply go to the host.
	Traffic *Traffic
	// Under is the name that Traffic was written for: the local one's means the clusterset host where it governs that.
	// For a wildcard it is the local name if the wildcard covers that, else the host's own.
	Under mesh.Host
	// Producer wrote Traffic; empty where it is this cluster's own.
	Producer mesh.ClusterName
	// Caller is whom Traffic is linked for: matches of it may be for others.
	Caller Caller
	// own are this cluster's policies, merged: the first counts most.
	own []*Policy
	// shadowed are policies that lost to a wildcard and contribute only the labels of their subsets.
	shadowed []*Policy
	// bounding are the policies whose boundaries apply.
	bounding []*Policy
	// produced are the policies of each producer; routed is the one whose subsets exist here, because its routes may name
	// them; nil if none's do.
	produced []produced
	routed   *produced
	// localities and zonePreference are those of the [Host].
	localities     LocalityDefaults
	zonePreference *Origin
	affinity       *Part
	global         bool
	// tls is that of [Effective.WithTLS].
	tls map[uint32]*ClientTLS
}

type produced struct {
	by       mesh.ClusterName
	policies []*Policy
}

// For says whose rules win for the callers of a namespace; the empty one is any without rules of its own.
//
// Routes are those of the caller's namespace, else of the service's, else of a root namespace, else the owner's, else the oldest
// of this cluster. The owner's do not apply if this cluster has pods of its own behind the host: a producer
// never moves what a cluster sends to itself (see also Yields). Policies are those of the caller's namespace, else of the service's, else of
// the root namespace, and nobody else's; several objects of one namespace for one name are merged. Of each namespace, what
// was written for the host's own name counts, and only where there is none what was written for its local name. A rule counts
// for its [Audience] alone. precedence.go has the details, and the place of wildcards.
//
// What producers say of connections is for the endpoints of the cluster that says it; see [Effective.Settings].
//
// Of the policies of a namespace those come first that select the caller by its labels: see [Host.ForCaller].
func (h *Host) For(namespace string) Effective { return h.ForCaller(Caller{Namespace: namespace}) }

// ForCaller is For a caller whose labels are known.
func (h *Host) ForCaller(c Caller) Effective {
	e, namespace := Effective{Caller: c, localities: h.Localities, zonePreference: h.ZonePreference, affinity: h.Affinity, global: h.Global}, c.Namespace
	names := h.names()
	e.own, e.shadowed = h.policies(c, names)
	e.bounding = h.bounding(c)
	exported := names // the order in which an exporter's rules apply
	if h.Global {
		exported = NamesOf(h.Service.ClusterSetHost())
	}
	for _, p := range h.Producers {
		if policies := governing(p.Policies, exported, func(p *Policy) []mesh.Host { return []mesh.Host{p.Host} }); len(policies) > 0 {
			e.produced = append(e.produced, produced{p.Cluster, policies})
		}
	}
	if w, ok := h.traffic(namespace, names); ok {
		e.Traffic, e.Under = w.Rule, exported[0]
		if local := exported[len(exported)-1]; within(local, w.Under) {
			e.Under = local
		}
	}
	if h.OwnPods {
		return e
	}
	for _, p := range h.Producers {
		if p.Cluster != h.Owner {
			continue
		}
		if i := slices.IndexFunc(e.produced, func(by produced) bool { return by.by == p.Cluster }); i >= 0 {
			e.routed = &e.produced[i]
		}
		if e.Traffic != nil && !h.isThird(e.Traffic.Object.Namespace, namespace) {
			break
		}
		if p.Merged != nil {
			e.Traffic, e.Under, e.Producer = p.Merged, h.Service.LocalHost(), p.Cluster
		} else if all := governing(p.Traffic, exported, func(t *Traffic) []mesh.Host { return t.Hosts }); len(all) > 0 {
			// To the cluster that wrote it, either name is the service.
			e.Traffic, e.Under, e.Producer = all[0], h.Service.LocalHost(), p.Cluster
		}
	}
	return e
}

// names are those that rules for the host may be written for, the strongest first.
func (h *Host) names() []mesh.Host {
	if h.Global {
		return []mesh.Host{h.Name, h.Service.ClusterSetHost()}
	}
	if local := h.Service.LocalHost(); local != h.Name {
		return []mesh.Host{h.Name, local}
	}
	return []mesh.Host{h.Name}
}

// merged are the subsets of policies for one host: of two with one name the first counts.
func merged(policies []*Policy) []*Subset {
	var out []*Subset
	seen := map[string]bool{}
	for _, p := range policies {
		for i := range p.Subsets {
			if s := &p.Subsets[i]; !seen[s.Name] {
				seen[s.Name], out = true, append(out, s)
			}
		}
	}
	return out
}

// base are the settings of policies for one host: those of the first that says anything (as Istio merges).
func base(policies []*Policy) Settings {
	for _, p := range policies {
		if !p.Settings.Empty() {
			return p.Settings
		}
	}
	return Settings{}
}

// Own are this cluster's policies that are in force, the first counts most.
func (e *Effective) Own() []*Policy { return e.own }

// Subset gives the subset of that name, this cluster's before the owner's; nil for the empty name, the whole host.
func (e *Effective) Subset(name string) (s *Subset, ok bool) {
	if name == "" {
		return nil, true
	}
	if s = subsetIn(e.own, name); s == nil {
		s = subsetIn(e.shadowed, name)
	}
	if s == nil && e.routed != nil {
		s = subsetIn(e.routed.policies, name)
	}
	return s, s != nil
}

// subsetIn returns the first subset of a name that some policies define, or nil.
func subsetIn(policies []*Policy, name string) *Subset {
	for _, p := range policies {
		for i := range p.Subsets {
			if p.Subsets[i].Name == name {
				return &p.Subsets[i]
			}
		}
	}
	return nil
}

// Subsets are the names of the Envoy clusters of a port: the whole host, then its subsets.
func (e *Effective) Subsets() []string {
	names := []string{""}
	for _, s := range e.subsets() {
		names = append(names, s.Name)
	}
	return names
}

func (e *Effective) subsets() []*Subset {
	if e.routed == nil {
		return merged(slices.Concat(e.own, e.shadowed))
	}
	return merged(slices.Concat(e.own, e.shadowed, e.routed.policies))
}

// Settings are those of connections to the endpoints that a cluster has of a port and subset: what this cluster says, and where
// it says nothing what that cluster does. A subset's come before its host's.
func (e *Effective) Settings(port uint32, subset string, of mesh.ClusterName) Settings {
	out := settings(e.own, port, subset)
	out.Locality, out.Global = e.localities.resolve(out, e.zonePreference), e.global
	if t := e.tls[port]; t != nil {
		out.TLS = t
	}
	for _, p := range e.produced {
		if p.by == of {
			out = out.Over(settings(p.policies, port, subset))
		}
	}
	return out.Over(Settings{Balance: e.affinity})
}

// FailureDetection returns the profile that this cluster's DestinationRules select, if any. An exporter cannot select one.
func (e *Effective) FailureDetection() resilience.Profile {
	for _, p := range e.own {
		if p.FailureDetection != "" {
			return p.FailureDetection
		}
	}
	return ""
}

// WideWindow reports whether one of this cluster's DestinationRules sets [Policy.WideWindow]. An exporter cannot set it.
func (e *Effective) WideWindow() bool {
	return slices.ContainsFunc(e.own, func(p *Policy) bool { return p.WideWindow })
}

func settings(policies []*Policy, port uint32, subset string) Settings {
	out := base(policies).At(port)
	if subset == "" {
		return out
	}
	if s := subsetIn(policies, subset); s != nil {
		out = s.Settings.At(port).Over(out)
	}
	return out
}

// SamePolicies tells whether two give the same subsets and settings, because they are the same objects.
func (e *Effective) SamePolicies(o *Effective) bool {
	return slices.Equal(e.own, o.own) && slices.Equal(e.shadowed, o.shadowed) && slices.Equal(e.bounding, o.bounding) && e.routed.same(o.routed) &&
		slices.EqualFunc(e.produced, o.produced, func(a, b produced) bool { return a.same(&b) })
}

// Same tells whether two are the same in every part, because they are of the same objects and no match is for one alone.
func (e *Effective) Same(o *Effective) bool {
	return e.Traffic == o.Traffic && e.Under == o.Under && e.Producer == o.Producer && e.SamePolicies(o) &&
		(e.Traffic == nil || e.Traffic.Sources.alike(e.Caller.Namespace, o.Caller.Namespace))
}

func (p *produced) same(o *produced) bool {
	if p == nil || o == nil {
		return p == o
	}
	return p.by == o.by && slices.Equal(p.policies, o.policies)
}
