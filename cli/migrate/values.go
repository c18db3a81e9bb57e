package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
)

// first returns the first revision, or an empty one.
func (p *planner) first() *revision {
	if len(p.revisions) == 0 {
		return &revision{}
	}
	return p.revisions[0]
}

// ValueMaps returns the ConfigMaps with a revision's Helm values, each with its key. meshConfig names the revision's own.
// Later ones are more complete.
func ValueMaps(meshConfig string) [][2]string {
	suffix := strings.TrimPrefix(meshConfig, "istio")
	return [][2]string{{meshConfig, "meshNetworks"}, {"istio-sidecar-injector" + suffix, "values"}, {"values" + suffix, "merged-values"}}
}

// readValues gives each revision its Helm values, from an IstioOperator or from ConfigMaps, in the form of the chart istiod.
func (p *planner) readValues() {
	for _, r := range p.revisions {
		r.values, _ = r.operator["values"].(fields)
		if at(r.operator, "components.cni.enabled") == true {
			r.values = with(r.values, "cni.enabled", true)
		}
		for _, source := range ValueMaps(r.Name) {
			var more fields
			err := yamlstream.Unmarshal([]byte(stringsAt(p.find("ConfigMap", r.Namespace, source[0]), "data")[source[1]]), &more)
			if err != nil || depth(more) > maxDepth {
				p.blockAll(codeUnreadable, "ConfigMap "+r.Namespace+"/"+source[0], "cannot read Istio's values in the key "+source[1], "correct it")
				continue
			}
			if networks, _ := more["networks"].(fields); source[0] == r.Name && len(networks) > 0 {
				r.values = with(r.values, "global.meshNetworks", networks)
			} else if source[0] != r.Name {
				r.values = merged(r.values, more)
			}
		}
		if r.values["global"] == nil && r.operator == nil {
			p.Unchecked = append(p.Unchecked, "the Helm values of "+r.ID()+": no ConfigMap "+ValueMaps(r.Name)[1][0]+" has them")
		}
		pilot, _ := r.values["pilot"].(fields)
		r.values = with(merged(r.values, pilot), "meshConfig", r.written)
		delete(r.values, "pilot")
	}
}

// istioValue returns one of Istio's Helm values.
func (p *planner) istioValue(path string) any { return at(p.first().values, path) }

// isDefault reports whether a value is Istio's default. One that is not known to us has none but the empty one.
func isDefault(path string, value any) bool {
	if usual, known := istioDefaults[path]; known {
		return value == nil || fmt.Sprint(value) == usual
	}
	return slices.Contains([]string{"null", `""`, "[]", "{}"}, string(encoded(value)))
}

// helmValues enables no ingress gateway. The chart's would serve Istio's Gateways without their Service's restrictions and policies.
func (p *planner) helmValues() fields {
	values := fields{}
	set := func(applies bool, path string, value any) {
		if applies {
			values = with(values, path, value)
		}
	}
	for path, ours := range counterparts {
		value := p.istioValue(path)
		if strings.Contains(ours, "clude") && value != nil { // a single port may be a number
			value = fmt.Sprint(value)
		}
		if ours == "dualStack" { // a variable, which Istio reads with ParseBool
			on, _ := strconv.ParseBool(fmt.Sprint(value))
			set(on, ours, true)
			continue
		}
		set(!isDefault(path, value), ours, value)
	}
	set(p.hasIstio, "injection.istioLabel", false)
	set(p.hasIstio && p.exposure() != nil, "gateway", p.exposure())
	set(p.group != nil, "edge.enabled", false) // between networks, Istio serves no pod without a sidecar
	set(p.input.ClusterDomain != "" && string(p.input.ClusterDomain) != defaultDomain, "clusterDomain", string(p.input.ClusterDomain))
	set(p.roles[istio.IstioCNI] > 0, "cni.enabled", true)
	set(at(values, "cni.enabled") == true, "cni.chained", false) // it then needs none of the platform's directories
	return values
}

// accountForValues names each value that is changed, and is neither carried over nor harmless.
func (p *planner) accountForValues() {
	for _, r := range p.revisions {
		lost := map[string][]string{} // by fix
		walk(r.values, "", func(path string, value any) (done bool) {
			_, nested := value.(fields)
			field, inMeshConfig := strings.CutPrefix(path, "meshConfig.")
			row, listed := istio.MeshConfigFieldOf(field)
			fix := "check that applications work without it; docs/reference/helm-values.md lists Isthmus's values"
			switch {
			case slices.Contains(harmless, path):
				p.HarmlessValues = append(p.HarmlessValues, path)
				return true
			case counterparts[path] != "":
				if string(encoded(value)) == string(encoded(p.istioValue(path))) {
					return true
				}
				fix = "the Helm values are those of " + p.first().ID() + "; give the revisions the same"
			case isDefault(path, value):
				return true
			case nested, inMeshConfig && (!listed || row.For(fmt.Sprint(value)) != istio.NoMeaning):
				return false // the conversion to MeshSettings applies or names the other fields of a meshConfig
			case inMeshConfig:
				fix = row.Note
			}
			lost[fix] = append(lost[fix], path)
			return true
		})
		for _, fix := range slices.Sorted(maps.Keys(lost)) {
			names := slices.Compact(slices.Sorted(slices.Values(lost[fix])))
			f := r.finding(codeValue, "", "not carried over: "+hint.Several(names, maxDropped), fix)
			f.Level = mesh.LevelWarning
			p.Warnings = append(p.Warnings, f)
		}
	}
	p.HarmlessValues = slices.Compact(slices.Sorted(slices.Values(p.HarmlessValues)))
}

// walk visits the fields of an object, or of a list's objects, and then those below each field with which visit is not done.
func walk(value any, prefix string, visit func(path string, value any) (done bool)) {
	items, _ := value.([]any)
	for _, item := range items {
		walk(item, prefix, visit)
	}
	object, _ := value.(fields)
	for name, inner := range object {
		if !visit(prefix+name, inner) {
			walk(inner, prefix+name+".", visit)
		}
	}
}

// withValues returns a command that writes Helm values to a file, and one that passes the file to isthmus.
func (p *planner) withValues(values fields, name string, args ...string) []string {
	file := "isthmus-" + cmp.Or(name, "values") + ".yaml"
	return []string{`printf '%s\n' ` + quoted(string(encoded(values))) + " >" + quoted(file), p.isthmus(append(args, "-f", file)...)}
}
