package config

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	meshconfig "istio.io/api/mesh/v1alpha1"
	telemetry "istio.io/api/telemetry/v1alpha1"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const meshConfigTest = "config TestMeshConfigIsApplied"

// meshDefaultFields are the fields of MeshSettings that set defaults for DestinationRules, Telemetries and principals.
var meshDefaultFields = slices.Concat([]field{
	{path: "spec.trustDomain", standard: "cluster.local", test: meshConfigTest,
		note: "Istio's trust domain. It counts as one of `trustDomainAliases`, so that principals keep matching. It changes no identity."},
}, beneath([]string{"spec.tcpKeepalive"}, []field{
	{path: "time", standard: "2h", ours: "20s", test: "translate TestMeshKeepalive",
		note: "Applies where a [DestinationRule's](destinationrule.md) `tcpKeepalive` would, unless one sets it."},
	{path: "interval", standard: "75s", ours: "10s", test: "translate TestMeshKeepalive"},
	{path: "probes", standard: "9", ours: "11", test: "translate TestMeshKeepalive"},
}), beneath([]string{"spec.defaultConfig.tracing"}, []field{
	{path: "sampling", standard: "1", test: meshConfigTest,
		note: "The percentage of requests that are traced, unless a Telemetry sets one. 0 means the default, as in Istio."},
	{path: "customTags.literal.value", note: "As in a [Telemetry](telemetry-api.md), whose tags replace these.", test: meshConfigTest},
	{path: "customTags.environment.name", note: "An environment variable of the proxy.", test: meshConfigTest},
	{path: "customTags.environment.defaultValue", note: "The value if the variable is not set.", test: meshConfigTest},
}))

func (m *maker) meshKeepalive(spec *meshconfig.MeshConfig) (out [3]uint32) {
	if spec.TcpKeepalive == nil {
		return out
	}
	k := m.probes(spec.TcpKeepalive, []any{"spec", "tcpKeepalive"})
	return [3]uint32{k.KeepaliveTime.GetValue(), k.KeepaliveInterval.GetValue(), k.KeepaliveProbes.GetValue()}
}

// meshTracing returns the defaults for Telemetries, or nil.
func (m *maker) meshTracing(t *meshconfig.Tracing) *rule.Tracing {
	if t.GetSampling() == 0 && len(t.GetCustomTags()) == 0 {
		return nil
	}
	tags := map[string]*telemetry.Tracing_CustomTag{}
	for name, tag := range t.CustomTags {
		tags[name] = &telemetry.Tracing_CustomTag{
			Type: &telemetry.Tracing_CustomTag_Literal{Literal: &telemetry.Tracing_Literal{Value: tag.GetLiteral().GetValue()}},
		}
		if e := tag.GetEnvironment(); e != nil {
			variable := &telemetry.Tracing_Environment{Name: e.Name, DefaultValue: e.DefaultValue}
			tags[name].Type = &telemetry.Tracing_CustomTag_Environment{Environment: variable}
		}
	}
	out := m.tracing(&telemetry.Tracing{CustomTags: tags}, "spec", "defaultConfig", "tracing")
	if percent := t.Sampling; !(percent >= 0 && percent <= 100) {
		m.invalid([]any{"spec", "defaultConfig", "tracing", "sampling"}, "%v is not in 0..100", percent)
	} else if percent > 0 {
		out.Sampling = new(uint32(math.Round(percent * 100)))
	}
	return &out
}

// skippedField is a field of MeshConfig that is accepted without effect.
type skippedField struct {
	key     *yaml.Node
	path    string
	verdict istio.Verdict
	note    string
}

// judge handles a field of MeshConfig that MeshSettings does not apply. Decoding the spec checks the types of those that it skips.
func (w *walker) judge(key, value *yaml.Node, s schema, path, plain string) {
	row, listed := istio.MeshConfigFieldOf(strings.TrimPrefix(plain, "spec."))
	switch verdict := row.For(value.Value); {
	case !listed && s.shape() == shapeObject:
		w.value(value, s, path, plain)
	case value.Kind == yaml.SequenceNode && len(value.Content) == 0, value.Tag == "!!str" && value.Value == "":
		// The field is not set.
	case verdict == istio.AlreadySo || verdict == istio.NoMeaning:
		if verdict != row.Verdict {
			row.Note = "Isthmus behaves as this value specifies"
		}
		w.skipped = append(w.skipped, skippedField{key, path, verdict, row.Note})
	default:
		w.r.at(key, w.object).add(mesh.CodeNotSupported, "", path, "field %q is not supported yet", key.Value)("%s", row.Note)
	}
}

// reportSkipped notes the skipped fields of a valid object. The last note names all beyond the limit of an object's findings.
func (w *walker) reportSkipped() {
	const single = maxOfObject / 2
	var rest []string
	for i, f := range w.skipped {
		if i >= single {
			rest = append(rest, strings.TrimPrefix(f.path, "spec."))
			continue
		}
		w.r.at(f.key, w.object).level(mesh.LevelInfo, mesh.CodeMeshConfigSkipped, "", f.path,
			"the field is skipped (%s)", f.verdict)("%s", f.note)
	}
	if len(rest) > 0 {
		w.r.at(w.skipped[single].key, w.object).level(mesh.LevelInfo, mesh.CodeMeshConfigSkipped, "", "spec",
			"these fields are skipped too: %s", strings.Join(rest, ", "))("docs/reference/meshsettings.md gives the reasons")
	}
}

// unquote turns a number in quotes into a number where Istio accepts one: anywhere in MeshConfig, and in the 64-bit fields that
// its Go types write that way.
func (w *walker) unquote(n *yaml.Node, s schema) {
	p, ok := s.(protoSchema)
	if !ok || p.f == nil || n.Tag != "!!str" {
		return
	}
	if kind := p.f.Kind(); !w.meshConfig && kind != protoreflect.Uint64Kind && kind != protoreflect.Int64Kind {
		return
	}
	if whole, err := strconv.ParseInt(n.Value, 10, 64); err == nil {
		n.Tag, n.Value, n.Style = "!!int", strconv.FormatInt(whole, 10), 0
	} else if f, err := strconv.ParseFloat(n.Value, 64); err == nil && !math.IsNaN(f) && !math.IsInf(f, 0) {
		n.Tag, n.Value, n.Style = "!!float", strconv.FormatFloat(f, 'f', -1, 64), 0
	}
}
