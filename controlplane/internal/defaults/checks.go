package defaults

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/internal/edgeproxy"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/guard"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// maxNamed limits the objects in one message.
const maxNamed = 20

// Checks warns of each earlier default that is in force without the user's choice, and names what the new one would deny.
func Checks(s *world.Snapshot, settings platform.Settings) (checks []health.Check) {
	if names := needStrictGuards(s); len(names) > 0 {
		checks = append(checks, health.Check{
			ID: "strict-guards", Status: health.Warn,
			Message: "traffic may pass without its TLS or its guard; a new installation would enforce " + several.Of(names, maxNamed),
			Hint:    "review the findings " + guard.CodeLax + " of 'isthmus analyze -A'; then set strictGuards: true in MeshSettings",
		})
	}
	if !s.Upgraded {
		return checks
	}
	// An explicit false is no sign of a choice: helm upgrade --reuse-values copies it from the earlier chart's defaults.
	if settings.AdminAccess.Review != nil && !settings.AdminAccess.Required {
		checks = append(checks, health.Check{
			ID: "admin-permission", Status: health.Warn,
			Message: "every user who may forward ports in " + mesh.SystemNamespace + " can change membership, trust and " +
				"credentials; a new installation denies that to users without the Role isthmus-admin, and to the CLI of 0.2.0",
			Hint: "bind the administrators to that Role, and set the Helm value controlPlane.requireAdminPermission=true",
		})
	}
	if s.Mesh != nil && s.Mesh.TrustEdge != nil {
		return checks
	}
	if names := relyOnEdgeTrust(s); len(names) > 0 {
		checks = append(checks, health.Check{
			ID: "edge-trust", Status: health.Warn,
			Message: "any pod of another Kubernetes cluster passes STRICT and wildcard principals through its edge proxy; " +
				"a new installation would deny that at " + several.Of(names, maxNamed),
			Hint: "where pods without a sidecar need access, annotate the ServiceExport with " + mesh.AnnotationRequireSidecar +
				"=false and name the edge proxy in the policy; then annotate MeshSettings with isthmus.dev/trust-edge=false",
		})
	}
	return checks
}

// needStrictGuards returns the objects whose effect strictGuards would change, sorted, unless the user has chosen a value.
func needStrictGuards(s *world.Snapshot) (names []string) {
	if !s.Lax || s.Mesh != nil && s.Mesh.StrictGuards != nil {
		return nil
	}
	analyzer := analyze.New(s)
	for name, value := range s.Objects.All() {
		o, ok := (*value).(*rule.Object)
		if !ok || o.Route != nil || o.Routes() != nil && !o.Routes().Sources.Labels { // routes are the costliest to analyze
			continue
		}
		if slices.ContainsFunc(analyzer.Object(name), func(f mesh.Finding) bool { return f.Code == guard.CodeLax }) {
			names = append(names, name.String())
		}
	}
	slices.Sort(names)
	return names
}

// relyOnEdgeTrust returns the exports and policies that admit edge proxies only because the cluster trusts them, sorted.
func relyOnEdgeTrust(s *world.Snapshot) []string {
	principals := s.Principals()
	principals.TrustEdge = false
	names := map[string]bool{}
	for name, service := range s.Services.All() {
		if service.Export == nil || service.Export.RequireSidecar {
			continue
		}
		for _, w := range s.Backends.At(name).Instances {
			if w.Bare {
				continue
			}
			levels := rule.LevelsOf(w.Name.Namespace, s.Mesh, s.Access.At)
			guard := principals.Resolve(rule.GuardFor(s.Injected(w).LabelSets(), levels, s.Mesh))
			for _, port := range service.Ports {
				strict := edgeproxy.Denied(guard, service.TargetPortAt(w, port))
				if w.Ingress {
					strict = requiresMeshTLS(s, w)
				}
				if !edgeproxy.Admitted(service.Export, strict) {
					names["ServiceExport "+name.String()] = true
				}
			}
			for _, policy := range guard.Said {
				if slices.ContainsFunc(policy.Rules, hasEdgeWildcard) {
					names[policy.Object.String()] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// requiresMeshTLS reports whether a gateway has a server with the TLS mode ISTIO_MUTUAL.
func requiresMeshTLS(s *world.Snapshot, gateway *mesh.Workload) bool {
	for _, front := range s.Fronts.All() {
		l := front.Listen
		if l != nil && l.Configures(gateway) && slices.ContainsFunc(l.Servers, func(s rule.Server) bool { return s.Mesh }) {
			return true
		}
	}
	return false
}

// hasEdgeWildcard reports whether a resolved rule has a wildcard that excludes edge proxies, and names none beside it.
func hasEdgeWildcard(r rule.Calls) bool {
	return r.HTTP != nil && slices.ContainsFunc(r.HTTP.Peers, func(p rule.Peer) bool {
		return slices.ContainsFunc(p.Callers, func(c rule.Callers) bool {
			return c.ExceptEdge && !slices.ContainsFunc(c.Any, rule.Identity.NamesEdge)
		})
	})
}
