package rule

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Caller is who calls, as far as rules tell callers apart.
type Caller struct {
	Namespace string
	Labels    map[string]string // of the workload
	// Gateways are the objects by which the requests come of who is in no cluster; none for callers in the mesh.
	Gateways []mesh.ObjectName
	// View is what it knows, see Scopes.
	View string
	// Anybody is whoever a match is for: to look at all that there is.
	Anybody bool
}

// Source are the callers that a match is for: a choice made when routes are linked, and not at each request.
type Source struct {
	Namespace string            // empty: any
	Labels    map[string]string // all of them; empty: any
	// Gateways are the objects by one of which the requests come; nil: it does not matter.
	Gateways []mesh.ObjectName
}

// Has tells whether a match is for a caller; the nil Source is for all.
func (s *Source) Has(c Caller) bool {
	return s == nil || c.Anybody || (s.Namespace == "" || mesh.InNamespace(c.Namespace, s.Namespace)) && (len(s.Labels) == 0 || mesh.Selected(s.Labels, c.Labels)) &&
		(s.Gateways == nil || slices.ContainsFunc(s.Gateways, func(g mesh.ObjectName) bool { return slices.Contains(c.Gateways, g) }))
}

// String is for people, behind "callers"; empty for all of them.
func (s *Source) String() string {
	if s == nil {
		return ""
	}
	var out []string
	if s.Namespace != "" {
		out = append(out, "in namespace "+s.Namespace)
	}
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		out = append(out, "with label "+key+"="+s.Labels[key])
	}
	for _, g := range s.Gateways {
		out = append(out, "through "+g.String())
	}
	return strings.Join(out, " and ")
}

// Sources is what a routing asks of callers.
type Sources struct {
	// Namespaces are those that matches name, sorted.
	Namespaces []string
	// Labels says that some match asks for labels: callers of one namespace may have different routes.
	Labels bool
}

// SourcesOf are those of the matches of some rules.
func SourcesOf(rules []HTTP, connections ...TCP) Sources {
	var out Sources
	namespaces := map[string]bool{}
	add := func(from *Source) {
		if from != nil {
			out.Labels = out.Labels || len(from.Labels) > 0
			namespaces[from.Namespace] = true
		}
	}
	for i := range rules {
		for _, m := range rules[i].Matches {
			add(m.From)
		}
	}
	for i := range connections {
		add(connections[i].From)
	}
	delete(namespaces, "")
	out.Namespaces = slices.Sorted(maps.Keys(namespaces))
	return out
}

// alike tells whether no match is for callers of one of two namespaces alone, as far as labels do not matter.
func (s *Sources) alike(a, b string) bool {
	return a == b || !slices.ContainsFunc(s.Namespaces, func(named string) bool { return mesh.InNamespace(a, named) || mesh.InNamespace(b, named) })
}

// Chosen says which matches are for a caller because of its labels: callers of one namespace for whom it is the same have the same routes. It
// is empty where none is.
func (t *Traffic) Chosen(c Caller) string {
	if !t.Sources.Labels {
		return ""
	}
	var out []byte
	chosen := func(from *Source) bool { return from != nil && len(from.Labels) > 0 && from.Has(c) }
	for i := range t.HTTP {
		for j, m := range t.HTTP[i].Matches {
			if chosen(m.From) {
				out = fmt.Appendf(out, "%d.%d ", i, j)
			}
		}
	}
	for k, rules := range [][]TCP{t.TLS, t.TCP} {
		for i := range rules {
			if chosen(rules[i].From) {
				out = fmt.Appendf(out, "%c%d ", "st"[k], i)
			}
		}
	}
	return string(out)
}

// Chosen names what governs a host for the caller because of its labels: callers of one namespace for whom it is the same are governed
// alike. It is empty where nothing does.
func (e *Effective) Chosen() string {
	out := e.Selected()
	if e.Traffic != nil {
		out += e.Traffic.Chosen(e.Caller)
	}
	return out
}

// Selected names the policies that select the caller; empty if none does.
func (e *Effective) Selected() string {
	out := ""
	for _, p := range slices.Concat(e.own, e.bounding) {
		if p.Selector != nil {
			out += p.Object.Name + " "
		}
	}
	return out
}

// Credentials are those that the policies in force name, sorted.
func (e *Effective) Credentials() []string {
	var out []string
	for _, p := range e.own {
		out = append(out, p.Credentials()...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Credentials are those that the policy names.
func (p *Policy) Credentials() []string {
	var out []string
	add := func(s Settings) {
		for _, one := range s.All() {
			if one.TLS != nil && one.TLS.Credential != "" && !slices.Contains(out, one.TLS.Credential) {
				out = append(out, one.TLS.Credential)
			}
		}
	}
	add(p.Settings)
	for i := range p.Subsets {
		add(p.Subsets[i].Settings)
	}
	return out
}

// Labelled tells whether a rule of this cluster for the host chooses callers by labels.
func (h *Host) Labelled() bool {
	return h.Rules != nil && (h.Selects() || slices.ContainsFunc(h.Rules.Traffic, func(w Written[Traffic]) bool { return w.Rule.Sources.Labels }))
}

// Selects tells whether a policy of this cluster for the host does.
func (h *Host) Selects() bool {
	return h.Rules != nil && slices.ContainsFunc(h.Rules.Policies, func(w Written[Policy]) bool { return w.Rule.Selector != nil })
}
