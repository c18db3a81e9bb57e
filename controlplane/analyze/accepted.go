package analyze

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Accepted says what has become here of the rules that one cluster exports, object by object: what it wrote and this
// cluster left out, or does not follow because it has rules or pods of its own. Sorted by service and object.
func Accepted(s *world.Snapshot, by mesh.ClusterName) []rule.Acceptance {
	c := s.Remote.At(by)
	if c == nil {
		return nil
	}
	var out []rule.Acceptance
	for name, service := range c.Services {
		if p, ok := service.Producer.(*rule.Producer); ok {
			out = append(out, accepted(s, name, p)...)
		}
	}
	slices.SortFunc(out, func(a, b rule.Acceptance) int {
		return cmp.Or(strings.Compare(a.Service.String(), b.Service.String()), strings.Compare(a.Object, b.Object))
	})
	return out
}

// fates are what has become of the rules that came with one service.
type fates struct {
	service mesh.ServiceName
	rules   []rule.Acceptance
}

// note adds an object that is in force, or says why one is not, or only in part: the first reason to refuse it counts, then
// the first other one. Who is not there was left out before it could be used.
func (f *fates) note(object string, refused bool, reason string) {
	i := slices.IndexFunc(f.rules, func(a rule.Acceptance) bool { return a.Object == object })
	if i < 0 {
		f.rules = append(f.rules, rule.Acceptance{Service: f.service, Object: object, Accepted: !refused, Reason: reason})
		return
	}
	if a := &f.rules[i]; a.Accepted && (refused || a.Reason == "") {
		a.Accepted, a.Reason = !refused, reason
	}
}

func (f *fates) has(object string) bool {
	return slices.ContainsFunc(f.rules, func(a rule.Acceptance) bool { return a.Object == object })
}

// accepted is Accepted for one service.
func accepted(s *world.Snapshot, service mesh.ServiceName, p *rule.Producer) []rule.Acceptance {
	f, h := &fates{service: service}, build.Host(s, service.ClusterSetHost())
	for _, t := range p.Traffic {
		f.note(t.Object.String(), false, "")
	}
	for _, policy := range p.Policies {
		f.note(policy.Object.String(), false, "")
	}
	for _, found := range p.Found {
		f.note(found.Object, !f.has(found.Object), strings.TrimPrefix(found.Path+": "+found.Message, ": "))
	}
	if h == nil {
		for _, a := range slices.Clone(f.rules) {
			f.note(a.Object, true, "this cluster does not import the service")
		}
		return f.rules
	}
	f.against(h, p)
	for _, found := range slices.Concat(replacedBackends(s, h), ExportDisagreements(s, h)) {
		if found.File == exportedBy(p.Cluster) {
			f.note(found.Object, false, found.Message)
		}
	}
	return f.rules
}

// against notes what does not count because of other rules, or of pods, of this cluster.
func (f *fates) against(h *translate.Host, p *rule.Producer) {
	for _, l := range h.LostRoutes("") {
		if l.By == p.Cluster {
			f.note(l.Object.String(), true, l.Reason)
		}
	}
	governs := h.For("")
	for _, ns := range h.Namespaces() {
		if e := h.For(ns); governs.Traffic != nil && governs.Producer == p.Cluster && e.Traffic != governs.Traffic {
			f.note(governs.Traffic.Object.String(), false, "clients in namespace "+ns+" use their own VirtualService")
		}
	}
	if own := governs.Own(); len(own) > 0 {
		for _, policy := range p.Policies {
			f.note(policy.Object.String(), false, fmt.Sprintf("%s in this cluster takes precedence", own[0].Object))
		}
	}
	for _, found := range differing(h) {
		if found.File == exportedBy(p.Cluster) {
			f.note(found.Object, false, found.Message)
		}
	}
}
