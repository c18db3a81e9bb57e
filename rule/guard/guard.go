// Package guard recognizes Istio objects that may restrict traffic and that Isthmus does not enforce, and the pods that they select.
package guard

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh/settings"
)

// Waiver is the annotation that lets the pods of a guard run without it.
func Waiver() string { return settings.WaiveGuard.Key + "=true" }

// Target is an entry of targetRefs.
type Target struct{ Kind, Name string }

// Guard is an extension, or a security policy with targets. Whether a target is a waypoint depends on other objects.
type Guard struct {
	Kind, Namespace, Name string
	// Labels select pods if there are no Targets; none select all.
	Labels  map[string]string
	Targets []Target
	// noSidecars and noGateways are set if an EnvoyFilter patches no such proxy.
	noSidecars, noGateways bool
}

// IsExtension reports whether a kind changes Envoy's configuration or runs code in it.
func IsExtension(kind string) bool {
	return kind == "EnvoyFilter" || kind == "WasmPlugin" || kind == "TrafficExtension"
}

// Of returns the guard that an object is, or nil if it is waived, harmless or selects workloads that enforce it. object is
// decoded JSON of any shape.
func Of(kind, namespace string, object any) *Guard {
	if waived, _ := settings.WaiveGuard.Parse(text(object, "metadata", "annotations", settings.WaiveGuard.Key)); waived.Bool {
		return nil
	}
	g, spec := &Guard{Kind: kind, Namespace: namespace, Name: text(object, "metadata", "name")}, field(object, "spec")
	for _, ref := range append(slices.Clip(list(spec, "targetRefs")), field(spec, "targetRef")) {
		if ref != nil {
			g.Targets = append(g.Targets, Target{text(ref, "kind"), text(ref, "name")})
		}
	}
	switch kind {
	case "EnvoyFilter":
		g.Labels = labels(spec, "workloadSelector", "labels")
		patches := list(spec, "configPatches")
		g.noSidecars, g.noGateways = len(patches) > 0, len(patches) > 0 // what cannot be read is not known to be harmless
		for _, patch := range patches {
			if context := text(patch, "match", "context"); !isTelemetry(field(patch, "patch")) {
				g.noSidecars = g.noSidecars && context == "GATEWAY"
				g.noGateways = g.noGateways && strings.HasPrefix(context, "SIDECAR_")
			}
		}
		if g.noSidecars && g.noGateways {
			return nil
		}
	case "WasmPlugin", "TrafficExtension":
		g.Labels = labels(spec, "selector", "matchLabels")
		if strings.HasPrefix(text(spec, "url"), "https://storage.googleapis.com/istio-build/proxy/attributegen") {
			return nil // Istio's plugin that classifies requests for metrics
		}
	case "AuthorizationPolicy", "RequestAuthentication":
		dryRun, _ := strconv.ParseBool(text(object, "metadata", "annotations", "istio.io/dry-run"))
		if len(g.Targets) == 0 || kind == "AuthorizationPolicy" && (dryRun || text(spec, "action") == "AUDIT") {
			return nil
		}
	default:
		return nil
	}
	return g
}

var telemetryFilters = []string{"istio.stats", "istio.metadata_exchange", "istio.stackdriver", "istio.attributegen"}

// isTelemetry reports whether a patch only adds Istio's own telemetry filters, to a listener or to an Envoy cluster.
func isTelemetry(patch any) bool {
	other := func(filter any) bool { return !slices.Contains(telemetryFilters, text(filter, "name")) }
	value, _ := field(patch, "value").(map[string]any)
	if filters := list(value, "filters"); len(value) == 1 && len(filters) > 0 {
		return !slices.ContainsFunc(filters, other)
	}
	return !other(value) && text(patch, "operation") != "REPLACE"
}

// IsWaypointClass reports whether the Gateways of a class are waypoints of Istio's ambient mode.
func IsWaypointClass(class string) bool { return strings.HasSuffix(class, "waypoint") }

// Unenforced returns the guard without the targets at which Isthmus enforces it, or nil if none is left. classOf returns the class
// of a Gateway in the guard's namespace.
func (g *Guard) Unenforced(classOf func(gateway string) string) *Guard {
	if IsExtension(g.Kind) {
		return g
	}
	out := *g
	out.Targets = slices.DeleteFunc(slices.Clone(g.Targets), func(t Target) bool {
		return t.Kind == "Gateway" && !IsWaypointClass(classOf(t.Name))
	})
	if len(out.Targets) == 0 {
		return nil
	}
	return &out
}

// Pod is a pod that is to run a proxy of Isthmus.
type Pod struct {
	Namespace               string
	Labels, NamespaceLabels map[string]string
	Gateway                 bool
	// Services returns the labels of the Services that select the pod, by name. It is called only for guards with targets.
	Services func() map[string]map[string]string
}

// Selects reports whether Istio would apply the guard to the pod's traffic. roots are the root namespaces.
func (g *Guard) Selects(p Pod, roots []string) bool {
	if len(g.Targets) > 0 {
		return slices.ContainsFunc(g.Targets, func(t Target) bool { return g.targets(t, p) })
	}
	if p.Gateway && g.noGateways || !p.Gateway && g.noSidecars || g.Namespace != p.Namespace && !slices.Contains(roots, g.Namespace) {
		return false
	}
	all := Injected(p.Labels, "", p.Gateway)
	for key, want := range g.Labels {
		if value, set := all[key]; !set || value != want {
			return false
		}
	}
	return true
}

func (g *Guard) targets(t Target, p Pod) bool {
	local := g.Namespace == p.Namespace
	switch t.Kind {
	case "Gateway":
		isGateway := local && p.Labels["gateway.networking.k8s.io/gateway-name"] == t.Name
		return isGateway || slices.Contains(p.waypoints(), g.Namespace+"/"+t.Name)
	case "GatewayClass":
		return len(p.waypoints()) > 0
	case "Service":
		if !local {
			return false
		}
		_, selected := p.Services()[t.Name]
		return selected
	}
	return local // a ServiceEntry, whose clients and endpoints can be any pods of the namespace
}

// waypoints returns those that the pod and its Services use, as NAMESPACE/NAME. Each inherits the choice of its namespace.
func (p Pod) waypoints() (out []string) {
	const use, useNamespace = "istio.io/use-waypoint", "istio.io/use-waypoint-namespace"
	for _, set := range append(slices.Collect(maps.Values(p.Services())), p.Labels) {
		if set[use] == "" {
			set = p.NamespaceLabels
		}
		if name := set[use]; name != "" && name != "none" {
			out = append(out, cmp.Or(set[useNamespace], p.Namespace)+"/"+name)
		}
	}
	return out
}

// field returns the value at a path of field names, in their JSON or protobuf spelling; nil if there is none.
func field(value any, path ...string) any {
	for _, name := range path {
		fields, _ := value.(map[string]any)
		value = fields[name]
		for key, other := range fields {
			if value == nil && strings.EqualFold(strings.ReplaceAll(key, "_", ""), name) {
				value = other
			}
		}
	}
	return value
}

func text(value any, path ...string) string {
	out, _ := field(value, path...).(string)
	return out
}

func list(value any, path ...string) []any {
	out, _ := field(value, path...).([]any)
	return out
}

// labels omits a label whose value is not a string, so the result selects at least the intended pods.
func labels(value any, path ...string) map[string]string {
	out := map[string]string{}
	written, _ := field(value, path...).(map[string]any)
	for key, v := range written {
		if s, ok := v.(string); ok {
			out[key] = s
		}
	}
	return out
}
