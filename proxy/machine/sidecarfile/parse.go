package sidecarfile

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// parse returns the settings in a file's text, or its first mistake with the line and a fix.
func parse(name string, raw []byte) (File, error) {
	if len(raw) > maxFile {
		return File{}, errors.New("the file is larger than 1 MiB")
	}
	text, reader := textfile.Decode(raw), yamlstream.Reader{Lossy: !utf8.Valid(raw)}
	var root *yaml.Node
	for document := range yamlstream.Split(text) {
		node, err := reader.Node(document)
		switch unreadable, ok := errors.AsType[*yamlstream.Error](err); {
		case ok:
			return File{}, hint.Wrap(unreadable, unreadable.Fix)
		case root != nil:
			return File{}, mistake(node, "keep one document; each sidecar has its own file", "the file has more than one YAML document")
		}
		root = node
	}
	if root == nil {
		return File{}, errors.New("the file is empty")
	}
	f := File{Name: name}
	if err := decode(root, "the file", reflect.ValueOf(&f).Elem()); err != nil {
		return File{}, err
	}
	if invalid, ok := errors.AsType[*fieldError](f.Validate()); ok {
		return File{}, mistake(find(root, invalid.fields), invalid.fix, "%s", invalid.problem)
	}
	return f, nil
}

func mistake(at *yaml.Node, fix, format string, args ...any) error {
	return hint.Wrap(fmt.Errorf("line %d: %s", at.Line, fmt.Sprintf(format, args...)), fix)
}

// find returns the key of the first of the fields that has a value, or else root.
func find(root *yaml.Node, fields []string) *yaml.Node {
	for _, field := range fields {
		for pair := range slices.Chunk(root.Content, 2) {
			if pair[0].Value == field && (pair[1].Kind == yaml.ScalarNode || len(pair[1].Content) > 0) {
				return pair[0]
			}
		}
	}
	return root
}

// expected describes a value of a type, with an example.
func expected(t reflect.Type) (kind, example string) {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return "a duration with a unit", "30s"
	case t == reflect.TypeFor[netip.Addr]():
		return "an IPv4 address", "127.0.0.1"
	case t == reflect.TypeFor[netip.Prefix]():
		return "a network with a prefix length", "192.0.2.0/24"
	case t == reflect.TypeFor[Port]():
		return "a mapping", "{name: http, port: 80, protocol: http}"
	case t.Kind() == reflect.Slice:
		_, element := expected(t.Elem())
		return "a list", "[" + element + "]"
	case t.Kind() == reflect.Map, t.Kind() == reflect.Struct:
		return "a mapping", "NAME: VALUE"
	case t.Kind() == reflect.Bool:
		return "true or false", "true"
	case t.Kind() == reflect.Uint16:
		return "a whole number up to 65535", "80"
	}
	return "a string", `"text"`
}

// decode stores a node in v. It descends itself, because the library's errors name Go types, and some lack the line.
func decode(n *yaml.Node, field string, v reflect.Value) error {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if v.Kind() == reflect.Uint16 && n.Kind == yaml.ScalarNode && n.Style != 0 && n.Value != "" { // a template's "80"
		n = &yaml.Node{Kind: yaml.ScalarNode, Value: n.Value, Line: n.Line}
	}
	switch t := v.Type(); {
	case n.Kind == yaml.ScalarNode && n.Style == 0 && strings.Contains(n.Value, "\u00a0"):
		return mistake(n, yamlstream.NoBreakSpaceFix, yamlstream.NoBreakSpace)
	case n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode:
		return mistake(n, yamlstream.TemplateFix, yamlstream.Template)
	case n.Kind == yaml.MappingNode && (t == reflect.TypeFor[File]() || t == reflect.TypeFor[Port]() || t.Kind() == reflect.Map):
		return decodeMapping(n, v)
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		for _, item := range n.Content {
			if item.ShortTag() == "!!null" {
				continue
			}
			v.Set(reflect.Append(v, reflect.Zero(t.Elem())))
			if err := decode(item, "an item of "+field, v.Index(v.Len()-1)); err != nil {
				return err
			}
		}
		return nil
	case t.Kind() == reflect.Uint16 && n.ShortTag() == "!!int" && leadingZero.MatchString(n.Value):
		return mistake(n, "write a decimal number without a leading zero", "YAML does not read %s as a decimal number", n.Value)
	case n.Kind == yaml.ScalarNode && (t.Kind() != reflect.Uint16 || !hasFraction(n)) && n.Decode(v.Addr().Interface()) == nil:
		return nil
	}
	kind, example := expected(v.Type())
	got := map[yaml.Kind]string{yaml.MappingNode: "a mapping", yaml.SequenceNode: "a list"}[n.Kind]
	return mistake(n, "write it like this: "+example, "%s must be %s, not %s", field, kind, cmp.Or(got, fmt.Sprintf("%.60q", n.Value)))
}

// leadingZero matches an integer that looks decimal, but that YAML reads as octal.
var leadingZero = regexp.MustCompile(`^\+?0[0-9_]`)

// hasFraction reports whether n is a number that the library would truncate to an integer.
func hasFraction(n *yaml.Node) bool {
	var number float64
	return n.Decode(&number) == nil && number != math.Trunc(number)
}

// decodeMapping stores a mapping in a struct or a map.
func decodeMapping(n *yaml.Node, v reflect.Value) error {
	seen := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], pair[1]
		if key.ShortTag() == "!!merge" { // the library knows their precedence
			return decodeMerged(n, v)
		}
		var name string
		if err := decode(key, "a key", reflect.ValueOf(&name).Elem()); err != nil {
			return err
		}
		if first, repeated := seen[name]; repeated {
			return mistake(key, "keep one of the two", "%s is already defined in line %d", name, first)
		}
		seen[name] = key.Line
		if err := decodeEntry(key, value, v); err != nil {
			return err
		}
	}
	return nil
}

func decodeMerged(n *yaml.Node, v reflect.Value) error {
	var entries map[string]yaml.Node
	if err := n.Decode(&entries); err != nil {
		return mistake(n, "write the fields out", "cannot resolve the merge key <<")
	}
	for name, value := range entries {
		if err := decodeEntry(&yaml.Node{Value: name, Line: value.Line}, &value, v); err != nil {
			return err
		}
	}
	return nil
}

func decodeEntry(key, value *yaml.Node, v reflect.Value) error {
	if v.Kind() == reflect.Map {
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		element := reflect.New(v.Type().Elem()).Elem()
		err := decode(value, key.Value, element)
		v.SetMapIndex(reflect.ValueOf(key.Value), element)
		return err
	}
	var names []string
	for _, field := range reflect.VisibleFields(v.Type()) {
		if name := field.Tag.Get("yaml"); name == "-" {
			continue
		} else if names = append(names, name); name == key.Value {
			return decode(value, name, v.FieldByIndex(field.Index))
		}
	}
	fix := "the fields are " + strings.Join(names, ", ")
	if like := hint.Nearest(key.Value, names, 1); len(like) > 0 {
		fix = fmt.Sprintf("did you mean %q?", like[0])
	}
	return mistake(key, fix, "unknown field %.60q", key.Value)
}
