package config

import (
	"fmt"
	"strings"
	"unicode"

	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

var serviceSettingsFields = []field{
	{
		path: "spec.serviceSettings.hosts", test: "explain TestBoundaries",
		note: "Full names or wildcards. A `cluster.local` name also covers the service's `clusterset.local` name. The most specific one applies.",
	},
	{
		path: "spec.serviceSettings.settings.clusterLocal", standard: "false", test: "explain TestBoundaries",
		note: "Keeps the hosts' traffic in the client's cluster, as a [boundary](../tasks/global-traffic.md#keep-traffic-inside-a-boundary).",
	},
}

// parseBoundary returns the boundary of the valid entries, and the other entries.
func parseBoundary(object mesh.ObjectName, by, value string) (b *mesh.Boundary, invalid []string) {
	b = &mesh.Boundary{By: by + " of " + object.String()}
	for entry := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		switch kind, name, _ := strings.Cut(entry, "/"); {
		case kind == "cluster" && mesh.ClusterName(name).Validate() == nil:
			b.Clusters = append(b.Clusters, name)
		case kind == "region" && name != "" && !strings.ContainsAny(name, "/*"):
			b.Regions = append(b.Regions, name)
		default:
			invalid = append(invalid, entry)
		}
	}
	return b, invalid
}

// boundary returns the object's boundary, or nil. A bad value is an error, because ignoring it would let traffic out.
func (m *maker) boundary() *mesh.Boundary {
	value := m.setting(settings.Boundary)
	if !value.Set {
		return nil
	}
	b, invalid := parseBoundary(m.item.ID(), value.name, value.Text)
	if len(invalid) > 0 || len(b.Clusters)+len(b.Regions) == 0 {
		m.invalid(value.at, "%s: %.64q is neither cluster/NAME nor region/NAME",
			value.name, strings.Join(invalid, ","))(`list the allowed clusters and regions, such as "region/eu, cluster/west"`)
	}
	return b
}

// meshBoundaries returns the boundaries of MeshSettings, or nil.
func (m *maker) meshBoundaries(spec *meshconfig.MeshConfig) *mesh.MeshBoundary {
	out := &mesh.MeshBoundary{All: m.boundary(), ClusterLocal: map[string]bool{}, Clusters: m.meshClusters()}
	for i, s := range spec.GetServiceSettings() {
		for k, written := range s.GetHosts() {
			at := step{"spec", "serviceSettings", i, "hosts", k}
			if !strings.ContainsAny(written, ".*") {
				m.warning(mesh.CodeNoHost, at, "%.64q is not the full name of a service, so it matches none", written)(
					"use <service>.<namespace>.%s, or a wildcard", mesh.ClusterLocalDomain)
			} else if host, ok := m.ruleHost(written, at...); ok {
				out.ClusterLocal[string(host)] = out.ClusterLocal[string(host)] || s.GetSettings().GetClusterLocal()
			}
		}
	}
	if out.All == nil && len(out.ClusterLocal)+len(out.Clusters) == 0 {
		return nil
	}
	return out
}

// maxMeshClusters limits meshClusters and istioGateways: each cluster repeats every local principal in a proxy's configuration.
const maxMeshClusters = 32

// meshClusters reads that setting. A bad name stays in the list and matches no member, because an empty list would let all of
// them serve global names.
func (m *maker) meshClusters() []string {
	value := m.setting(settings.MeshClusters)
	if n := len(value.List); n > maxMeshClusters {
		m.invalid(value.at, "%d clusters exceed the limit of %d", n, maxMeshClusters)(
			"name the federation in the policies' principals, and set a boundary instead")
		return nil
	}
	for _, name := range value.List {
		if mesh.ClusterName(name).Validate() != nil {
			m.warning(mesh.CodeInvalid, value.at, "%.64q is not a cluster name, so it matches no member", name)(
				"use the names from isthmus cluster list")
		}
	}
	return value.List
}

// withBoundary adds the valid entries of an invalid object's boundary to what else it enforces, which may be nil.
func (s *salvage) withBoundary(out *rule.Object, stored map[string]any) *rule.Object {
	by, value := mesh.BoundaryAnnotation, lookup(stored, "metadata", "annotations", mesh.BoundaryAnnotation)
	if field := lookup(s.spec, settings.Boundary.Field); field != nil && s.Kind == KindMeshSettings {
		by, value = "spec."+settings.Boundary.Field, strings.Trim(fmt.Sprint(field), "[]") // a list prints with spaces between its items
	}
	if value == nil {
		return out
	}
	if out == nil && s.Kind == KindMeshSettings {
		out = s.compile(map[string]any{})
	}
	switch b, _ := parseBoundary(s.ID(), by, fmt.Sprint(value)); {
	case out == nil:
	case out.Policy != nil:
		out.Policy.Boundary = b
	case out.Mesh.Localities.Boundaries == nil:
		out.Mesh.Localities.Boundaries = &mesh.MeshBoundary{All: b}
	default:
		out.Mesh.Localities.Boundaries.All = b
	}
	return out
}
