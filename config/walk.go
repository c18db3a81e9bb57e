package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// walker checks one document field by field, and gives its whole numbers one spelling.
type walker struct {
	r       *report
	object  string
	support support
	// security is set for an authentication or authorization policy.
	security bool
	// meshConfig is set for MeshSettings, and skipped collects its fields that have no effect.
	meshConfig bool
	skipped    []skippedField
}

// value checks n against its type. path is for people (spec.http[0].match), plain is without indexes and map keys and
// selects what is supported.
func (w *walker) value(n *yaml.Node, s schema, path, plain string) {
	if n.Tag == "!!null" && n.Kind == yaml.ScalarNode || w.r.full() {
		return // absent, or nothing more would be shown
	}
	switch want := s.shape(); want {
	case shapeObject:
		w.objectValue(n, s, path, plain)
	case shapeList:
		if n.Kind != yaml.SequenceNode {
			w.wrongShape(n, want, path)
			return
		}
		if w.tooMany(n, len(n.Content), path) {
			return
		}
		for i, c := range n.Content {
			w.value(c, s.elem(), fmt.Sprintf("%s[%d]", path, i), plain)
		}
		w.dropEmptyItems(n, s, path)
	case shapeMap:
		if n.Kind != yaml.MappingNode {
			w.wrongShape(n, want, path)
			return
		}
		if w.tooMany(n, len(n.Content)/2, path) {
			return
		}
		for i := 0; i+1 < len(n.Content); i += 2 {
			w.value(n.Content[i+1], s.elem(), fmt.Sprintf("%s[%q]", path, n.Content[i].Value), plain)
		}
		w.dropEmptyEntries(n, s, path)
	default:
		w.scalar(n, s, path, plain)
	}
}

func (w *walker) objectValue(n *yaml.Node, s schema, path, plain string) {
	if n.Kind != yaml.MappingNode {
		w.wrongShape(n, shapeObject, path)
		return
	}
	for i := 0; i+1 < len(n.Content) && !w.r.full(); i += 2 {
		key, child := n.Content[i], n.Content[i+1]
		field, name, ok := s.field(key.Value)
		fieldPath := join(path, key.Value)
		if !ok {
			fix := w.r.at(key, w.object).add(mesh.CodeUnknownField, "", fieldPath, "unknown field %q", key.Value)
			if in := nested(s, key.Value); in != "" {
				fix("move it under %s", in)
			} else if like := hint.Nearest(key.Value, s.fields(), 1); len(like) > 0 {
				fix("did you mean %q?", like[0])
			} else {
				fix("remove it; valid fields here: %s", strings.Join(s.fields(), ", "))
			}
			continue
		}
		if isNull(child) {
			w.warnIfUnrestricted(key, fieldPath)
			continue // absent, even if the field is not supported
		}
		switch fieldPlain := join(plain, name); w.support.of(fieldPlain) {
		case notSupported:
			if w.meshConfig && strings.HasPrefix(fieldPlain, "spec.") {
				w.judge(key, child, field, fieldPath, fieldPlain)
				continue
			}
			w.r.at(key, w.object).add(mesh.CodeNotSupported, "", fieldPath, "field %q is not supported yet", key.Value)(
				"remove it: Isthmus rejects fields that it would otherwise ignore")
		case refused:
			f := w.support.refusal(fieldPlain)
			w.r.at(key, w.object).add(mesh.CodeRefused, "", fieldPath, "field %q is rejected: %s", key.Value, f.refused)("%s", f.instead)
		case opaque:
		default:
			w.value(child, field, fieldPath, fieldPlain)
		}
	}
	dropNullValues(n)
}

// nested is the object below s that has a field of that name, if it is the only one.
func nested(s schema, name string) (in string) {
	for _, f := range s.fields() {
		if below, _, _ := s.field(f); below.shape() == shapeObject {
			if _, _, has := below.field(name); has && in != "" {
				return ""
			} else if has {
				in = f
			}
		}
	}
	return in
}

func (w *walker) scalar(n *yaml.Node, s schema, path, plain string) {
	want := s.shape()
	if want == shapeAny {
		return
	}
	if want == shapeBool {
		asBool(n)
	} else if want == shapeInt || want == shapeNumber {
		w.unquote(n, s)
	}
	if n.Kind != yaml.ScalarNode || !fits(n, want) {
		w.wrongShape(n, want, path)
		return
	}
	if want == shapeInt || want == shapeIntOrString {
		asWhole(n)
	}
	if values := s.values(); values != nil && !slices.Contains(values, n.Value) {
		fix := w.r.at(n, w.object).add(mesh.CodeInvalid, "", path, "%q is not one of %s", n.Value, strings.Join(values, ", "))
		if like := hint.Nearest(n.Value, values, 1); len(like) > 0 {
			fix("did you mean %q?", like[0])
		}
		return
	}
	if allowed, limited := w.support.values[plain]; limited && !slices.Contains(allowed, n.Value) {
		w.r.at(n, w.object).add(mesh.CodeNotSupported, "", path, "value %q is not supported yet", n.Value)(
			"supported: %s", quoted(allowed))
	}
}

func (w *walker) wrongShape(n *yaml.Node, want shape, path string) {
	fix := "change the value"
	quoted := n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
	switch {
	case n.Kind != yaml.ScalarNode:
	case want == shapeString:
		fix = fmt.Sprintf("put the value in quotes: %.80q", n.Value)
	case quoted && (want == shapeBool || want == shapeInt || want == shapeNumber):
		if bare := (&yaml.Node{Kind: yaml.ScalarNode, Value: n.Value}); fits(&yaml.Node{Tag: bare.ShortTag(), Value: n.Value}, want) {
			fix = "remove the quotes"
		}
	}
	w.r.at(n, w.object).add(mesh.CodeInvalid, "", path, "expected %s", want)("%s", fix)
}

// maxElements bounds every list and map.
const maxElements = 1024

// tooMany reports a list or map beyond the bound; what is in it is then not looked at.
func (w *walker) tooMany(n *yaml.Node, count int, path string) bool {
	if count > maxElements {
		w.r.at(n, w.object).add(mesh.CodeInvalid, "", path, "%d entries exceed the limit of %d", count, maxElements)("split it into several objects")
	}
	return count > maxElements
}

// fits tells whether a scalar can be read as a value of that shape.
func fits(n *yaml.Node, want shape) bool {
	switch want {
	case shapeString:
		return n.Tag == "!!str" || n.Tag == "!!timestamp"
	case shapeBool:
		return n.Tag == "!!bool"
	case shapeInt:
		_, whole := wholeNumber(n)
		return whole
	case shapeIntOrString:
		return fits(n, shapeString) || fits(n, shapeInt)
	case shapeNumber:
		return n.Tag == "!!int" || n.Tag == "!!float"
	case shapeDuration:
		_, err := time.ParseDuration(n.Value)
		return n.Tag == "!!str" && err == nil
	}
	return true
}

// wholeNumber reads a whole number in any spelling that Kubernetes takes for one: Helm renders 1000000 as 1e+06.
func wholeNumber(n *yaml.Node) (int64, bool) {
	switch n.Tag {
	case "!!int":
		v, err := strconv.ParseInt(strings.ReplaceAll(n.Value, "_", ""), 0, 64)
		return v, err == nil
	case "!!float":
		f, err := strconv.ParseFloat(n.Value, 64)
		const exact = 1 << 53 // beyond it a float64 skips whole numbers
		return int64(f), err == nil && f == math.Trunc(f) && math.Abs(f) < exact
	}
	return 0, false
}

// asWhole writes a whole number that was written as a fraction or with an exponent in digits, so that it is kept that way.
func asWhole(n *yaml.Node) {
	if v, whole := wholeNumber(n); whole && n.Tag == "!!float" {
		n.Tag, n.Value = "!!int", strconv.FormatInt(v, 10)
	}
}

// asBool converts the unquoted booleans of YAML 1.1, which kubectl accepts.
func asBool(n *yaml.Node) {
	if n.Tag != "!!str" || n.Style != 0 {
		return
	}
	switch n.Value {
	case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON":
		n.Tag, n.Value = "!!bool", "true"
	case "n", "N", "no", "No", "NO", "off", "Off", "OFF":
		n.Tag, n.Value = "!!bool", "false"
	}
}

func join(path, field string) string {
	if path == "" {
		return field
	}
	return path + "." + field
}

func quoted(words []string) string {
	var out []string
	for _, w := range words {
		out = append(out, strconv.Quote(w))
	}
	return strings.Join(out, ", ")
}
