// Package settings lists every label and annotation in the domain isthmus.dev, and the fields that MeshSettings adds to Istio's
// MeshConfig. It parses their values, and recognizes misspelt and misplaced keys. The reference and the CRD are generated from it.
package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Type is the type of a setting's value.
type Type int

// The types. An annotation separates the items of a List by commas. Only a field can be a ListMap.
const (
	Text Type = iota
	Bool
	Int
	List
	ListMap
)

// Setting is one row of the table.
type Setting struct {
	// Key is the annotation or label, and Field the name in the spec of MeshSettings. Either may be empty.
	Key, Field string
	// On and LabelOn are the kinds that read Key as an annotation and as a label. Other tools copy it to CopiedTo, without effect.
	On, LabelOn, CopiedTo []string

	Type     Type
	Values   []string // if set, the only values of a Text, or items of a List
	Min, Max uint64   // of an Int
	Hint     string   // more advice for a Text that is not among Values
	// Exact makes case and spaces significant, where a release gave other spellings another meaning.
	Exact bool
	// Lenient makes a bad value in the annotation a warning instead of an error. It then counts as Fallback, or as not set.
	Lenient  bool
	Fallback string

	// Restricts is set if access is wider without the setting. An edit that misspells or misplaces it is rejected.
	Restricts bool
	// Internal keys are written by Isthmus. They are accepted anywhere, and never suggested.
	Internal bool
	// Default and Doc are Markdown, with links relative to docs/reference. The code that uses the setting applies the default.
	Default, Doc string
}

// Name is the key or, if there is none, the path of the field.
func (s *Setting) Name() string { return cmp.Or(s.Key, "spec."+s.Field) }

// Description is Doc, followed by the accepted values.
func (s *Setting) Description() string {
	switch {
	case s.Values != nil:
		return s.Doc + " Values: `" + strings.Join(s.Values, "`, `") + "`."
	case s.Type == Int:
		return fmt.Sprintf("%s From %d to %d.", s.Doc, s.Min, s.Max)
	}
	return s.Doc
}

// Value is a setting's value, in the field for its type. Text is also set for a List, as it was written.
type Value struct {
	Set  bool
	Text string
	Bool bool
	Int  uint64
	List []string
	Map  map[string][]string
}

// Optional returns a Bool, or nil if it is not set.
func (v Value) Optional() *bool {
	if !v.Set {
		return nil
	}
	return new(v.Bool)
}

// Parse reads a value. An empty Text counts as not set, and Values are returned as the table spells them.
func (s *Setting) Parse(text string) (Value, error) {
	v := Value{Set: true}
	var ok bool
	switch s.Type {
	case Bool:
		word, known := s.oneOf(text, []string{"true", "false"})
		if !known {
			return Value{}, fmt.Errorf("%.64q is neither true nor false", text)
		}
		v.Bool = word == "true"
	case Int:
		n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
		if err != nil || n < s.Min || n > s.Max {
			return Value{}, fmt.Errorf("%.64q is not a whole number from %d to %d", text, s.Min, s.Max)
		}
		v.Int = n
	case List:
		v.Text = text
		for item := range strings.SplitSeq(text, ",") {
			if item = strings.TrimSpace(item); item == "" {
				continue
			}
			if item, ok = s.oneOf(item, s.Values); !ok {
				return Value{}, fmt.Errorf("unknown item %.64q", item)
			}
			v.List = append(v.List, item)
		}
		slices.Sort(v.List)
		v.List = slices.Compact(v.List)
	default:
		v.Set = text != ""
		if v.Text, ok = s.oneOf(text, s.Values); v.Set && !ok {
			return Value{}, fmt.Errorf("unknown value %.64q", text)
		}
	}
	return v, nil
}

func (s *Setting) oneOf(text string, values []string) (string, bool) {
	for _, v := range values {
		if text == v || !s.Exact && strings.EqualFold(strings.TrimSpace(text), v) {
			return v, true
		}
	}
	return text, values == nil
}

// Fix is the advice for a value that Parse rejects.
func (s *Setting) Fix() string {
	switch s.Type {
	case Bool:
		return `use "true" or "false"`
	case Int:
		return "write only digits, or remove the setting to use the default"
	case List:
		return "list " + strings.Join(s.Values, ", ") + " or nothing"
	}
	return strings.TrimSuffix("use "+either(s.Values)+"; "+s.Hint, "; ")
}

func either(words []string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " or " + words[last]
	}
	return strings.Join(words, "")
}
