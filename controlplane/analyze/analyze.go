// Package analyze finds what is wrong with configuration that shows only among objects: a route to a subset that nobody
// defines, a rule that no request reaches, a policy that acts on nobody.
//
// It is pure: a snapshot in, findings out. It asks the same functions that make the Envoy configuration (translate.Link and
// rule.Host), so that it finds what would happen and not what a second reading of the rules suggests. What depends on other
// objects, on clusters or on the order of things is never an error: it may be right in a moment. What is wrong with an
// object by itself is package config's to find, and is among the findings of [Object].
//
// An [Analyzer] holds the indexes that the checks share: hosts.go, workloads.go, selectors.go, gateways.go and suggest.go.
// coverage.go decides whether something that is absent deserves a finding, because the input may be only part of a mesh.
//
// The checks, by kind: routes.go, destinations.go, unreachable.go and gatewayroutes.go for VirtualServices; policies.go and mtls.go
// for DestinationRules; overlaps.go and wildcards.go for both; access.go, ports.go, principals.go and door.go for security policies; ingress.go for
// Gateways; gatewayapi.go for the Gateway API; services.go and backends.go for Services and exports; machines.go for WorkloadEntries; entries.go and contested.go for ServiceEntries; scopes.go for Sidecars;
// misses.go for guards at gateways; strict.go for unmet TLS modes and strictGuards;
// producers.go for the rules that other clusters export; counter.go for RateLimits; observers.go; telemetry.go;
// differences.go for what Istio treats differently.
package analyze

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// All are the findings about every object of a snapshot, and about the rules of other clusters, by object.
func All(s *world.Snapshot) []mesh.Finding {
	var out []mesh.Finding
	for _, of := range Objects(s) {
		out = append(out, of...)
	}
	return sorted(append(out, Producers(s)...))
}

// Objects are the findings about each object of a snapshot that has any.
func Objects(s *world.Snapshot) map[mesh.ObjectName][]mesh.Finding { return New(s).objects() }

func (z *Analyzer) objects() map[mesh.ObjectName][]mesh.Finding {
	out := map[mesh.ObjectName][]mesh.Finding{}
	for _, names := range []iter.Seq[mesh.ObjectName]{z.snapshot.Objects.Keys(), z.snapshot.Findings.Keys(), z.displacedEntries} {
		for name := range names {
			if out[name] != nil {
				continue
			}
			if findings := z.Object(name); len(findings) > 0 {
				out[name] = findings
			}
		}
	}
	return out
}

// Object are the findings about one object. For several objects of one snapshot, use an [Analyzer].
func Object(s *world.Snapshot, name mesh.ObjectName) []mesh.Finding { return New(s).Object(name) }

// Object returns the findings about one object.
func (z *Analyzer) Object(name mesh.ObjectName) []mesh.Finding {
	if name.Kind == config.KindService && (mesh.ServiceName{Namespace: name.Namespace, Name: name.Name}).IsKubernetesOwn() {
		return nil
	}
	if only, foreign := z.foreign(name); foreign {
		return only
	}
	a := &analysis{Analyzer: z, object: name}
	if own := z.snapshot.Findings.At(name); own != nil {
		a.out = slices.Clone(*own)
		for i := range a.out {
			if a.out[i].Code == mesh.CodeUnenforcedGuard {
				a.out[i].Level = mesh.LevelError // a warning when compiled, so that the policy's other targets keep it
			}
		}
	}
	if value := z.snapshot.Objects.At(name); value != nil {
		a.out = append(a.out, rejected(z.snapshot, name, false)...)
		switch v := (*value).(type) {
		case *rule.Object:
			a.rules(z.snapshot.Mesh.Defaults().Apply(v))
		case *mesh.Service:
			a.service(v)
		case *mesh.Bypassed:
			a.externalName(v)
		case []*mesh.Service:
			a.entry(v)
		case *mesh.Export:
			service := mesh.ServiceName{Namespace: name.Namespace, Name: name.Name}
			a.export(service)
			a.skippedByImporters(service)
			a.out = append(a.out, PolicyGaps(z.snapshot, service)...)
		}
	}
	if name.Kind == config.KindWorkloadEntry {
		a.workloadEntry(mesh.WorkloadName{Namespace: name.Namespace, Name: name.Name})
	}
	return sorted(a.out)
}

func (a *analysis) rules(o *rule.Object) {
	if o.Traffic != nil || o.Gated != nil {
		a.virtualService(o)
	}
	if o.Traffic != nil && o.Traffic.Sources.Labels {
		a.injectedSources(o.Traffic)
	}
	if o.Route != nil {
		a.apiRoute(o.Route)
	}
	a.headlessRoutes(o)
	a.skippedByImporters(ExportedServices(a.snapshot, o)...)
	if o.Gateway != nil {
		a.apiGateway(o.Gateway)
	}
	if o.BackendTLS != nil {
		a.backendTLSPolicy(o.BackendTLS)
	}
	if o.Policy != nil {
		a.policy(o.Policy)
		a.boundaryEntries(o.Policy.Boundary, o.Policy.Host)
		if p := o.Policy; p.Boundary != nil && o.DefaultAudience && p.Audience != nil && p.Selector == nil {
			a.warn(mesh.CodeOwnCallersOnly, at(p.Origin, "spec.exportTo"), `set exportTo: ["*"] to bind all clients, or list their namespaces`,
				"defaultDestinationRuleExportTo limits the boundary to clients in %s", hint.Several(p.Audience, mostListed))
		}
	}
	if o.Mesh != nil {
		a.unknownRegions(rule.Settings{Locality: o.Mesh.Localities.Setting})
		if b := o.Mesh.Localities.Boundaries; b != nil {
			a.boundaryEntries(b.All, "*")
		}
	}
	if o.Access != nil {
		a.access(o.Access)
	}
	if o.Listen != nil {
		a.listen(o.Listen)
	}
	if o.Scope != nil {
		a.scope(o.Scope)
	}
	if o.Observers != nil {
		a.observers(o.Observers)
	}
	if o.Telemetry != nil {
		a.telemetry(o.Telemetry)
	}
}

// sorted gives findings by object, field and message, each once.
func sorted(findings []mesh.Finding) []mesh.Finding {
	slices.SortStableFunc(findings, func(a, b mesh.Finding) int {
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(findings)
}

// analysis is that of one object.
type analysis struct {
	*Analyzer
	object mesh.ObjectName
	out    []mesh.Finding
}

// warn adds a finding about a place in the object.
func (a *analysis) warn(code string, at rule.Origin, fix, format string, args ...any) {
	a.add(mesh.LevelWarning, code, at, fix, format, args...)
}

func (a *analysis) add(level mesh.Level, code string, at rule.Origin, fix, format string, args ...any) {
	object := a.object
	if at.Object.Kind != "" {
		object = at.Object // what it delegates to
	}
	a.out = append(a.out, mesh.Finding{
		Code: code, Level: level, Object: object.String(), Path: at.Path, File: at.File, Line: at.Line,
		Message: fmt.Sprintf(format, args...), Fix: fix,
	})
}
