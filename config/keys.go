package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// A keyPlace is a map of labels or annotations in a document.
type keyPlace struct {
	path, noun string
	kind       string // that the keys end up on, if not the document's
}

var keyPlaces = []keyPlace{
	{"metadata.annotations", "annotation", ""}, {"metadata.labels", "label", ""},
	{"spec.exportedAnnotations", "annotation", "ServiceImport"}, {"spec.exportedLabels", "label", "ServiceImport"},
	{"spec.template.metadata.annotations", "annotation", "Pod"}, {"spec.template.metadata.labels", "label", "Pod"},
}

type mistakenKey struct {
	*settings.Mistake
	keyPlace
	key   *yaml.Node
	value string
}

// mistakenKeys returns the misspelt and misplaced keys in a document of any kind.
func mistakenKeys(root *yaml.Node) (out []mistakenKey) {
	for _, place := range keyPlaces {
		n := root
		for name := range strings.SplitSeq(place.path, ".") {
			n = child(n, name)
		}
		if place.kind == "" {
			place.kind = text(root, "kind")
		}
		for i := 0; i+1 < min(elements(n), 2*maxElements); i += 2 {
			m := settings.Check(place.kind, n.Content[i].Value, place.noun == "label")
			if m == nil && place.kind == KindNamespace && child(n, settings.Export.Key) == nil {
				m = settings.CheckWithoutExport(n.Content[i].Value)
			}
			if m != nil {
				out = append(out, mistakenKey{m, place, n.Content[i], n.Content[i+1].Value})
			}
		}
	}
	return out
}

// addTo copies the key to the same place in another document.
func (k mistakenKey) addTo(n *yaml.Node) {
	for _, name := range append(strings.Split(k.path, "."), k.key.Value) {
		if child(n, name) == nil {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: k.key.Line}, &yaml.Node{Kind: yaml.MappingNode})
		}
		n = child(n, name)
	}
	n.SetString(k.value)
}

// reportKeys reports a document's mistaken keys. One that loses a restriction is an error, unless the object is stored.
func reportKeys(doc document, object mesh.ObjectName, r *report) {
	keys := mistakenKeys(doc.root)
	// Lost restrictions come last, because the last finding stands for those beyond an object's limit.
	for _, pass := range []string{mesh.CodeAnnotation, mesh.CodeLostRestriction} {
		for _, k := range keys {
			level, code, effect := mesh.LevelWarning, mesh.CodeAnnotation, ""
			if s := k.Meant; s != nil && s.Restricts && settings.HasOurPrefix(k.key.Value) {
				switch inForce := child(child(child(doc.root, "metadata"), "annotations"), s.Key); {
				case inForce == nil || !slices.Contains(s.On, object.Kind) || k.path == "metadata.annotations" && k.key.Value == s.Key:
					code, effect = mesh.CodeLostRestriction, fmt.Sprintf(", so %q restricts nothing", k.value)
				case inForce.Value != k.value:
					code, effect = mesh.CodeLostRestriction, fmt.Sprintf(", so %s applies instead of %q", s.Key, k.value)
				}
			}
			if code == mesh.CodeLostRestriction && !doc.stored {
				level = mesh.LevelError
			}
			if code == pass {
				r.at(k.key, object.String()).level(level, code, "", join(k.path, k.key.Value),
					"the %s %s %s%s", k.noun, k.key.Value, k.Problem, effect)("%s", k.Fix)
			}
		}
	}
}
