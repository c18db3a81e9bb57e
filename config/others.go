package config

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/guard"
)

// API groups that need special treatment.
const (
	securityGroup     = "security.istio.io"
	gatewayAPIGroup   = "gateway.networking.k8s.io"
	multiclusterGroup = "multicluster.x-k8s.io"
)

// meshGroups are the groups of the supported kinds and of Istio's extensions.
var meshGroups = []string{"networking.istio.io", securityGroup, "telemetry.istio.io", "extensions.istio.io", "isthmus.dev", multiclusterGroup}

// laterKinds are known and not supported yet, by group. An entry has no effect once [Kinds] has the kind.
var laterKinds = map[string][]string{
	"networking.istio.io": {"ProxyConfig"},
	"extensions.istio.io": {"WasmPlugin", "TrafficExtension"},
	gatewayAPIGroup:       {"UDPRoute", "BackendTLSPolicy"},
}

// coreKinds are those of Kubernetes' own group that are not the mesh's affair. They are listed, because a kind of this group that
// is misspelt may be one of ours.
var coreKinds = []string{
	"Binding", "ComponentStatus", "ConfigMap", "Endpoints", "Event", "LimitRange", "Namespace", "Node", "PersistentVolume",
	"PersistentVolumeClaim", "Pod", "PodTemplate", "ReplicationController", "ResourceQuota", "Secret", "ServiceAccount",
}

// othersGroups are the other groups that Kubernetes brings: workloads, rights, storage and the like. Files that are written for
// Kubernetes, as Istio's examples are, have them beside the configuration of the mesh.
var othersGroups = []string{
	"admissionregistration.k8s.io", "apiextensions.k8s.io", "apiregistration.k8s.io", "apps", "authentication.k8s.io",
	"authorization.k8s.io", "autoscaling", "batch", "certificates.k8s.io", "coordination.k8s.io", "discovery.k8s.io",
	"events.k8s.io", "extensions", "flowcontrol.apiserver.k8s.io", "internal.apiserver.k8s.io", "networking.k8s.io",
	"node.k8s.io", "policy", "rbac.authorization.k8s.io", "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io",
	"storagemigration.k8s.io",
}

// othersKind reports whether a kind belongs to Kubernetes or another project. It returns false for anything that may be a
// misspelling of a mesh kind or group, because skipping that would silently disable a rule.
func othersKind(group, kind string) bool {
	k, namesake := kinds()[kind]
	if namesake && k.IsGatewayAPI() { // Linkerd and others have kinds of the same names
		return strings.Contains(group, ".") && !strings.Contains(group, "gateway") && !strings.HasSuffix(group, ".istio.io") && group != "networking.k8s.io"
	}
	group = strings.ToLower(group)
	switch {
	case group == "":
		return slices.Contains(coreKinds, kind)
	case slices.Contains(othersGroups, group):
		return !namesake
	case group == "install.istio.io": // IstioOperator
		return !namesake
	case group == multiclusterGroup: // shared with the ClusterProfile and Work APIs
		return !namesake && !strings.HasPrefix(strings.ToLower(kind), "s") && len(hint.Nearest(kind, []string{KindServiceExport}, 1)) == 0
	case !strings.Contains(group, "."): // the group of a custom resource has a dot
		return false
	case strings.HasSuffix("."+group, ".istio.io"), strings.HasSuffix("."+group, ".isthmus.dev"):
		return false
	case namesake && (strings.Contains(group, "istio") || strings.Contains(group, "isthmus")):
		return false
	}
	return len(group) > mesh.MaxObjectName || !slices.ContainsFunc(meshGroups, func(ours string) bool { return hint.Distance(group, ours) <= 2 })
}

func splitAPIVersion(apiVersion string) (group, version string) {
	if group, version, ok := strings.Cut(apiVersion, "/"); ok {
		return group, version
	}
	return "", apiVersion
}

// identityIfSkipped reduces an unexpanded object of another project to its kind, name and mistaken keys, so that nothing else
// in it can cause an error. It returns any other node unchanged.
func identityIfSkipped(n *yaml.Node) *yaml.Node {
	group, _ := splitAPIVersion(text(n, "apiVersion"))
	if _, isList := itemsOf(n); isList || isMeshNamespace(n) || child(n, "<<") != nil || group == gatewayAPIGroup || !othersKind(group, text(n, "kind")) {
		return n
	}
	// Repeated keys are kept: a second apiVersion or kind means that a mesh object may follow without a separator.
	only := func(n *yaml.Node, keys ...string) *yaml.Node {
		out := &yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
		for i := 0; i+1 < len(n.Content); i += 2 {
			if slices.Contains(keys, n.Content[i].Value) {
				out.Content = append(out.Content, n.Content[i], n.Content[i+1])
			}
		}
		return out
	}
	out := only(n, "apiVersion", "kind")
	if field := istioField(n); field != "" {
		out = only(n, "apiVersion", "kind", field)
	}
	if meta := child(n, "metadata"); meta != nil && meta.Kind == yaml.MappingNode {
		out.Content = append(out.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: "metadata"}, only(meta, "name", "namespace"))
	}
	for _, k := range mistakenKeys(n) {
		k.addTo(out)
	}
	return out
}

// findKind looks up the kind of a document. A kind of another project is skipped with a warning.
func findKind(doc document, o Object, r *report) (kind, bool) {
	report := func(code, path, format string, args ...any) func(string, ...any) {
		n := doc.root
		if c := child(doc.root, path); c != nil {
			n = c
		}
		return r.at(n, o.ID().String()).add(code, "", path, format, args...)
	}
	skip := func(why string) func(string, ...any) {
		return r.at(doc.root, o.ID().String()).level(mesh.LevelWarning, mesh.CodeSkipped, "", "kind", "kind %s of %s %s and was skipped", o.Kind, o.APIVersion, why)
	}
	if o.APIVersion == "" || o.Kind == "" {
		report(mesh.CodeUnknownKind, "kind", "the document has no apiVersion or no kind")("set both, for example apiVersion: v1 and kind: Service")
		return kind{}, false
	}
	group, version := splitAPIVersion(o.APIVersion)
	k, ok := kinds()[o.Kind]
	otherRoute := group == gatewayAPIGroup && slices.Contains(laterKinds[group], o.Kind)
	switch {
	case isMeshNamespace(doc.root) && (doc.stored || !doc.kubernetes):
		return namespaceKind(), true
	case guard.IsExtension(o.Kind) && (k.Group == group || slices.Contains(laterKinds[group], o.Kind)) && !isGuard(o.ID(), doc.root):
		skip("is waived or concerns only Istio's telemetry,")("delete it once Istio no longer runs")
	case ok && k.Group == group && slices.Contains(k.Versions, version):
		return k, true
	case ok && k.Group == group:
		report(mesh.CodeUnknownKind, "apiVersion", "kind %s has no version %q", o.Kind, version)("use one of %s", strings.Join(k.Versions, ", "))
	case group == gatewayAPIGroup && o.Kind == "GatewayClass":
		skip("belongs to no namespace")("on Kubernetes, apply it with kubectl; the class " + mesh.DefaultGatewayClass + " needs no object")
	case otherRoute && !doc.stored:
		skip("is not supported")("no change is needed if another controller implements it; otherwise " + alternativeTo(o.Kind, doc.root))
	case group == multiclusterGroup && o.Kind == "ServiceImport":
		report(mesh.CodeNotSupported, "kind", "kind ServiceImport cannot be applied: on Kubernetes, the control plane writes ServiceImports")(
			"remove the object, and create a ServiceExport in the cluster that runs the Service")
	case slices.Contains(laterKinds[group], o.Kind) && guard.IsExtension(o.Kind):
		report(mesh.CodeNotSupported, "kind", "kind %s of %s is not supported yet; it may guard the pods that it selects, "+
			"so delete it or annotate it with %s before they move", o.Kind, group, guard.Waiver())("%s", alternativeTo(o.Kind, doc.root))
	case slices.Contains(laterKinds[group], o.Kind):
		report(mesh.CodeNotSupported, "kind", "kind %s of %s is not supported yet", o.Kind, group)("%s", alternativeTo(o.Kind, doc.root))
	case istioField(doc.root) != "":
		skip("configures Istio's installation")("isthmus migrate prints the MeshSettings and Helm values that match it")
	case istio.OtherMesh(group) != "":
		skip("configures " + istio.OtherMesh(group))("Isthmus does not enforce it; rewrite it in Istio's API before its pods move")
	case group != gatewayAPIGroup && othersKind(group, o.Kind):
		if fix := skip("is not mesh configuration"); ok {
			fix("apply it with kubectl; if you meant the mesh's %s, set apiVersion: %s", o.Kind, k.APIVersion())
		} else {
			fix("no change is needed; apply it with kubectl")
		}
	case ok:
		report(mesh.CodeUnknownKind, "apiVersion", "kind %s is not in API group %q", o.Kind, group)("set apiVersion: %s", k.APIVersion())
	default:
		fix := report(mesh.CodeUnknownKind, "kind", "unknown kind %s in %q", o.Kind, o.APIVersion)
		names := slices.Sorted(maps.Keys(kinds()))
		if like := hint.Nearest(o.Kind, names, 1); len(like) > 0 {
			fix("did you mean %s?", like[0])
		} else {
			fix("supported kinds: %s", strings.Join(names, ", "))
		}
	}
	return kind{}, false
}
