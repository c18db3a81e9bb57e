package config

import (
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// setting is a value from the table of settings, with the name and the path under which it was written.
type setting struct {
	settings.Value
	name string
	at   step
}

// setting reads a setting from its field of MeshSettings, or else from its annotation. It reports a bad value, so call it once.
func (m *maker) setting(s *settings.Setting) setting {
	annotated := m.annotation(s)
	n := child(child(m.root, "spec"), s.Field)
	if n == nil || m.item.Kind != KindMeshSettings {
		return annotated
	}
	out := setting{name: "spec." + s.Field, at: step{"spec", s.Field}}
	var err error
	if out.Value, err = fieldValue(s, n); err != nil {
		m.invalid(out.at, "%v", err)("%s", s.Fix())
		return out
	}
	if s.Type == settings.List {
		annotated.Text = out.Text // only the items are compared
	}
	const fix = "remove the annotation, and set only the field"
	switch {
	case !annotated.Set || reflect.DeepEqual(annotated.Value, out.Value):
	case s.Restricts:
		m.invalid(annotated.at, "%s contradicts %s", s.Key, out.name)(fix)
	default:
		m.warning(mesh.CodeAnnotation, annotated.at, "%s has no effect, because %s takes precedence", s.Key, out.name)(fix)
	}
	return out
}

func (m *maker) annotation(s *settings.Setting) setting {
	text, set := m.meta.Annotations[s.Key]
	if !set || s.Key == "" {
		return setting{}
	}
	out := setting{name: s.Key, at: step{"metadata", "annotations", s.Key}}
	var err error
	switch out.Value, err = s.Parse(text); {
	case err == nil:
	case !s.Lenient:
		m.invalid(out.at, "%s: %v", s.Key, err)("%s", s.Fix())
	case s.Fallback != "":
		m.warning(mesh.CodeInvalid, out.at, "%s: %v, and is treated as %s", s.Key, err, s.Fallback)("%s", s.Fix())
		out.Value, _ = s.Parse(s.Fallback) // the table's test parses it
	default:
		m.warning(mesh.CodeAnnotation, out.at, "%s: %v, so the default applies", s.Key, err)("%s", s.Fix())
	}
	return out
}

// fieldValue reads a field whose shape the walk has checked.
func fieldValue(s *settings.Setting, n *yaml.Node) (settings.Value, error) {
	items := func(list *yaml.Node) (out []string) {
		eachScalar(list, nil, func(item *yaml.Node) {
			if !isNull(item) {
				out = append(out, item.Value)
			}
		})
		return out
	}
	switch s.Type {
	case settings.Int:
		number, _ := wholeNumber(n)
		return s.Parse(fmt.Sprint(number))
	case settings.ListMap:
		lists := map[string][]string{}
		for i := 0; i+1 < len(n.Content); i += 2 {
			lists[n.Content[i].Value] = items(n.Content[i+1])
		}
		return settings.Value{Set: true, Map: lists}, nil
	}
	return s.Parse(strings.Join(items(n), ","))
}

// settingsSchema is the spec of MeshSettings: Istio's MeshConfig, and the fields in the table of settings.
type settingsSchema struct{ schema }

var settingTypes = map[settings.Type]any{
	settings.Text: "", settings.Bool: false, settings.Int: 0, settings.List: []string{}, settings.ListMap: map[string][]string{},
}

func (s settingsSchema) fields() []string {
	out := s.schema.fields()
	for _, f := range settingFields() {
		out = append(out, strings.TrimPrefix(f.path, "spec."))
	}
	return out
}

func (s settingsSchema) field(name string) (schema, string, bool) {
	if own := settings.Field(name); own != nil {
		return goSchema{reflect.TypeOf(settingTypes[own.Type])}, name, true
	}
	return s.schema.field(name)
}

// settingFields are the rows that the table of settings adds to the fields of MeshSettings.
func settingFields() (out []field) {
	for _, s := range settings.All() {
		if s.Field != "" {
			out = append(out, field{path: "spec." + s.Field, ours: s.Default, note: s.Description(), test: "config TestEverySettingFieldActs"})
		}
	}
	return out
}

// meshConfigOf returns the spec of MeshSettings without the fields that Istio's MeshConfig lacks.
func meshConfigOf(spec *yaml.Node) *yaml.Node {
	out := &yaml.Node{Kind: spec.Kind, Tag: spec.Tag, Line: spec.Line}
	for i := 0; i+1 < len(spec.Content); i += 2 {
		if settings.Field(spec.Content[i].Value) == nil {
			out.Content = append(out.Content, spec.Content[i:i+2]...)
		}
	}
	return out
}
