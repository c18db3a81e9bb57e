package analyze

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file tells a service's exporters what importing clusters skip in its routes. It compiles and links the routes with
// the code that importers run, so it needs no response from them.

// The types of an [ExportCondition].
const (
	RoutesSkipped  = "RoutesSkipped"
	PoliciesDiffer = "PoliciesDiffer"
)

// ExportCondition is a condition of a ServiceExport, which is present only while Message is not empty.
type ExportCondition struct{ Type, Reason, Message string }

// ExportConditions returns all such conditions.
func ExportConditions(s *world.Snapshot, name mesh.ServiceName) []ExportCondition {
	return []ExportCondition{
		{RoutesSkipped, "RestrictedInImporters", summary(SkippedExports(s, name))},
		{PoliciesDiffer, "UnrestrictedExporter", summary(PolicyGaps(s, name))},
	}
}

func isExported(s *world.Snapshot, name mesh.ServiceName) bool {
	service := s.Services.At(name)
	return service != nil && service.Export != nil
}

// ExportedServices returns the exported services of its namespace that an object has routes for. o may be nil.
func ExportedServices(s *world.Snapshot, o *rule.Object) (out []mesh.ServiceName) {
	for _, t := range o.InMesh() {
		for _, host := range t.Hosts {
			named, _, _ := mesh.ParseHost(host)
			candidates := slices.Values([]mesh.ServiceName{named})
			if rule.IsWildcard(host) {
				candidates = s.Services.Keys()
			}
			for name := range candidates {
				if name.Namespace == t.Object.Namespace && isExported(s, name) && covers(host, name) && !slices.Contains(out, name) {
					out = append(out, name)
				}
			}
		}
	}
	return out
}

func covers(host mesh.Host, name mesh.ServiceName) bool {
	return rule.Covers(host, name.LocalHost()) || rule.Covers(host, name.ClusterSetHost())
}

// SkippedExports returns what importers omit from this cluster's routes for a service. If another cluster owns it, that is what they omit
// from the owner's routes because the exporters disagree.
func SkippedExports(s *world.Snapshot, name mesh.ServiceName) []mesh.Finding {
	if !isExported(s, name) {
		return nil
	}
	return skipped(s, name, s.Rules.At(name.ClusterSetHost()))
}

func skipped(s *world.Snapshot, name mesh.ServiceName, rules *rule.Set) (out []mesh.Finding) {
	rules = cmp.Or(rules, &rule.Set{})
	hasRoutes := func(e mesh.Exporter) bool { return e.Remote != nil && len(e.Remote.VirtualServices) > 0 }
	if i := s.Imports.At(name); len(rules.Traffic) == 0 && (i == nil || !slices.ContainsFunc(i.Exporters, hasRoutes)) {
		return nil
	}
	routes, export := catalog.Routes(name, rules), &mesh.ExportedService{Name: name}
	for _, t := range routes {
		export.VirtualServices = append(export.VirtualServices, t.Source)
	}
	p := config.Producer("", export)
	h := build.Host(s, name.ClusterSetHost())
	if h != nil && h.Owner != h.Self.Cluster {
		return aboutOwnObjects(inImporters(s, h, p), h, routes)
	}
	for _, f := range p.Found {
		if strings.HasPrefix(f.Object, config.KindService+" ") { // a limit of the whole export
			f.Object = slices.MaxFunc(routes, func(a, b *rule.Traffic) int { return len(a.Source) - len(b.Source) }).Object.String()
		}
		if f.Code == mesh.CodeProducer {
			f.File, f.Line, f.Fix = "", 0, "if other clusters' clients need it as written, create the route in those clusters too"
			out = append(out, f)
		}
	}
	if h != nil {
		out = append(out, inImporters(s, h, p)...)
	}
	return append(out, unexportedBackends(s, name, p)...)
}

// inImporters returns the [ExportDisagreements] of a cluster without pods, rules or boundaries, if this one exports p. It changes h and p.
func inImporters(s *world.Snapshot, h *translate.Host, p *rule.Producer) []mesh.Finding {
	asImported := func(h *translate.Host) { h.OwnPods, h.Localities.Boundaries = false, nil }
	asImported(h)
	p.Cluster = h.Self.Cluster
	h.Rules, h.Producers = nil, append(h.Producers, p)
	out := disagreements(s, h, asImported)
	for i := range out {
		out[i].File = ""
	}
	return out
}

// aboutOwnObjects moves findings about the owner's routes to each of this cluster's, or to its ServiceExport if it has none.
func aboutOwnObjects(found []mesh.Finding, h *translate.Host, routes []*rule.Traffic) (out []mesh.Finding) {
	for _, f := range found {
		f.Message = fmt.Sprintf("cluster %s owns the service, with %s %s; %s", h.Owner, f.Object, f.Path, f.Message)
		f.Path, f.Fix = "spec", "apply the same route in every cluster that exports the service"
		for _, t := range routes {
			f.Object = t.Object.String()
			out = append(out, f)
		}
		if len(routes) == 0 {
			f.Object = mesh.ObjectName{Kind: config.KindServiceExport, Namespace: h.Service.Namespace, Name: h.Service.Name}.String()
			out = append(out, f)
		}
	}
	return out
}

func unexportedBackends(s *world.Snapshot, name mesh.ServiceName, p *rule.Producer) (out []mesh.Finding) {
	for _, t := range p.Traffic {
		hosts := map[mesh.Host]bool{}
		t.AddTargets(hosts)
		for host := range hosts {
			if to, _, _ := mesh.ParseHost(host); to != name && s.Services.At(to) != nil && !isExported(s, to) {
				out = append(out, mesh.Finding{
					Code: mesh.CodeBackendLocal, Level: mesh.LevelWarning, Object: t.Object.String(), Path: "spec",
					Message: fmt.Sprintf("Service %s is not exported, so importing clusters send its share to the endpoints of %s",
						to, name.Name),
					Fix: "create a ServiceExport for it",
				})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b mesh.Finding) int { return strings.Compare(a.Message, b.Message) })
	return out
}

// ExportDisagreements returns the owner's routes for a host whose request changes or responses this cluster skips.
func ExportDisagreements(s *world.Snapshot, h *translate.Host) []mesh.Finding {
	return disagreements(s, h, func(*translate.Host) {})
}

func disagreements(s *world.Snapshot, h *translate.Host, editBackend func(*translate.Host)) (out []mesh.Finding) {
	rules := h.For("")
	if rules.Producer == "" {
		return nil
	}
	find := func(host mesh.Host) (*translate.Host, rule.Effective) {
		to := build.Host(s, host)
		if to == nil {
			return nil, rule.Effective{}
		}
		editBackend(to)
		return to, to.For("")
	}
	seen := map[rule.Origin]bool{}
	for _, p := range h.Ports {
		if !p.CarriesHTTP() {
			continue
		}
		for _, l := range translate.Link(h, p, rules, find) {
			if l.Skipped != "" && !seen[l.Rule.Origin] {
				seen[l.Rule.Origin] = true
				out = append(out, mesh.Finding{
					Code: mesh.CodeProducer, Level: mesh.LevelWarning, Object: l.Rule.Object.String(), Path: l.Rule.Path, Message: l.Skipped,
					File: "exported by " + string(rules.Producer),
					Fix:  "apply the same route in every cluster that exports the service, or create it in the clients' clusters",
				})
			}
		}
	}
	return out
}

// PlannedExports returns, as warnings, what importers would skip once a compiled route or ServiceExport is stored.
func PlannedExports(s *world.Snapshot, object mesh.ObjectName, value any) (out []mesh.Finding) {
	switch v := value.(type) {
	case *mesh.Export:
		name := mesh.ServiceName{Namespace: object.Namespace, Name: object.Name}
		for _, f := range skipped(s, name, s.Rules.At(name.ClusterSetHost())) {
			f.Path = f.Object + " " + f.Path
			out = append(out, f)
		}
	case *rule.Object:
		for _, name := range ExportedServices(s, v) {
			rules := &rule.Set{}
			for _, t := range s.Mesh.Defaults().Apply(v).InMesh() {
				rules.Traffic = append(rules.Traffic, rule.Written[rule.Traffic]{Rule: t})
			}
			if stored := s.Rules.At(name.ClusterSetHost()); stored != nil {
				replaced := func(w rule.Written[rule.Traffic]) bool { return w.Rule.Object == object }
				rules.Traffic = append(rules.Traffic, slices.DeleteFunc(slices.Clone(stored.Traffic), replaced)...)
			}
			out = append(out, slices.DeleteFunc(skipped(s, name, rules), func(f mesh.Finding) bool { return f.Object != object.String() })...)
		}
	}
	for i := range out {
		out[i].Level = mesh.LevelWarning
	}
	return out
}

// summary returns findings as the message of a condition.
func summary(findings []mesh.Finding) string {
	const most = 8
	var lines []string
	for i, f := range findings {
		if i == most {
			lines = append(lines, "isthmus analyze lists more")
			break
		}
		lines = append(lines, strings.TrimSpace(f.Code+" "+f.Object+" "+f.Path)+": "+f.Message)
	}
	return strings.Join(lines, ". ")
}

// ChangedExports visits the services whose routes, or whose routes' backends, differ between two snapshots.
func ChangedExports(old, s *world.Snapshot, visit func(mesh.ServiceName)) {
	for host := range immutable.Diff(old.Rules, s.Rules) {
		if name, _, ok := mesh.ParseHost(host); ok {
			visit(name)
		}
	}
	senders := map[mesh.ObjectName]*any{}
	add := func(backend mesh.ServiceName) {
		for _, host := range rule.NamesOf(backend.ClusterSetHost()) {
			if of := s.Senders.At(host); of != nil {
				for sender := range of.Keys() {
					senders[sender] = s.Objects.At(sender)
				}
			}
		}
	}
	for name := range immutable.Diff(old.Imports, s.Imports) {
		add(name)
	}
	for name := range immutable.Diff(old.Services, s.Services) {
		add(name)
	}
	for _, value := range senders {
		if value == nil {
			continue
		}
		o, _ := (*value).(*rule.Object)
		for _, name := range ExportedServices(s, o) {
			visit(name)
		}
	}
}
