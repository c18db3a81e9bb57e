package analyze

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// telemetry finds what an object says of telemetry, and what does not come to be so.
func (a *analysis) telemetry(said *rule.Telemetry) {
	namespace := said.Object.Namespace
	at := func(path string) rule.Origin { return rule.Origin{Path: path, File: said.File, Line: said.Line} }
	if len(said.Labels) == 0 {
		a.notRoot(at("metadata.namespace"))
		if first := a.above()[0]; a.behindOwnRoot() && first.Object.Namespace != namespace {
			a.warn(mesh.CodeTwoTelemetries, at("metadata.namespace"), "merge the two objects", "%s is mesh-wide too and takes precedence: this one applies only to workloads in namespace %s", first.Object, namespace)
		}
	}
	field := "spec.selector"
	if len(said.Gateways) > 0 {
		field = "spec.targetRefs"
	}
	for _, selector := range selectorsOf(said.Labels, said.Gateways) {
		if older := a.overridden(selector); older != "" {
			a.warn(mesh.CodeTwoTelemetries, at(field), "merge the two objects", "%s", older)
		}
	}
	if len(said.Gateways) > 0 {
		a.targeted(said.Origin, said.TargetField, said.Gateways)
	} else if len(said.Labels) > 0 {
		a.injectedLabels(at("spec.selector"), namespace, said.Labels)
		a.selectsNothing(at("spec.selector"), "Telemetry", namespace, a.selected(namespace, said.Labels))
	}
	for _, t := range said.Tracing {
		for _, name := range t.Providers {
			if m := a.snapshot.Mesh; a.knowsSettings() && (m == nil || !slices.Contains(m.Tracers, name)) {
				a.warn(mesh.CodeNoSink, t.Origin, "add it to extensionProviders in MeshSettings with opentelemetry: {}, or remove providers", "MeshSettings has no tracing provider %q; spans still go to the control plane", name)
			}
		}
	}
	for _, l := range said.Logging {
		for _, name := range l.Sinks {
			if a.knowsSettings() && a.snapshot.Mesh.Sink(name) == nil {
				a.warn(mesh.CodeNoSink, l.Origin, "add it to extensionProviders in MeshSettings, or use the built-in provider envoy", "MeshSettings has no access log provider %q, so no logs are written to it", name)
			}
		}
		if by := a.switchedOff(said, &l); by != nil {
			a.warn(mesh.CodeStaysOff, l.Origin, "set disabled: false in this entry", "access logs stay off: %s sets disabled: true, and only an explicit disabled: false overrides it", by.Object)
		}
	}
}

// above returns the mesh-wide Telemetry and that of the analyzed object's namespace.
func (a *analysis) above() rule.Said {
	return a.telemetries.get(a.object.Namespace, func() rule.Said {
		return rule.SaidFor(nil, rule.LevelsOf(a.object.Namespace, a.snapshot.Mesh, a.snapshot.Reports.At))
	})
}

// switchedOff finds the object above that keeps a log off which a statement asks for.
func (a *analysis) switchedOff(said *rule.Telemetry, l *rule.Logging) *rule.Telemetry {
	if l.Off != nil {
		return nil
	}
	above := a.above()
	for _, o := range []*rule.Telemetry{above[1], above[0]} {
		if o == nil || o.Object == said.Object || o == above[1] && len(said.Labels) == 0 {
			continue
		}
		for _, other := range o.Logging {
			if other.Off != nil && *other.Off && (other.Caller && l.Caller || other.Server && l.Server) {
				return o
			}
		}
	}
	return nil
}
