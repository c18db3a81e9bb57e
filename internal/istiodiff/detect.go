package istiodiff

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// KindMeshConfig is the Kind of the Object whose Fields are Istio's meshConfig.
const KindMeshConfig = "MeshConfig"

// Object is one of a user's objects.
type Object struct {
	Kind, Namespace, Name string
	// Fields is the whole object as decoded JSON.
	Fields map[string]any
}

func (o Object) id() string { return o.Kind + " " + o.Namespace + "/" + o.Name }

// Match is a row and an object that is exposed to it.
type Match struct {
	Row *Row
	// Object is "Kind namespace/name".
	Object string
	// Finding is the element of the findings that showed the difference; nil if a field did.
	Finding *mesh.Finding
}

// Detect returns the matches in the order of the list, once for each row and object or finding. Its cost is linear in the input.
func Detect(objects []Object, findings []mesh.Finding) []Match {
	var matches []Match
	rows, others := Rows(), newIndex(objects)
	for i := range rows {
		row := &rows[i]
		for _, o := range objects {
			if slices.ContainsFunc(row.Signs, func(s Sign) bool { return s.inObject(o, others) }) {
				matches = append(matches, Match{Row: row, Object: o.id()})
			}
		}
		for j := range findings {
			f := &findings[j]
			if slices.ContainsFunc(row.Signs, func(s Sign) bool { return s.inFinding(f) }) {
				matches = append(matches, Match{Row: row, Object: f.Object, Finding: f})
			}
		}
	}
	return matches
}

func (s Sign) inFinding(f *mesh.Finding) bool {
	return s.Code != "" && s.Code == f.Code && (s.Kind == "" || strings.HasPrefix(f.Object, s.Kind+" ")) &&
		(s.Level == "" || s.Level == f.Level) && (s.Value == nil || s.Value.MatchString(f.Path+": "+f.Message))
}

func (s Sign) inObject(o Object, others *index) bool {
	if s.Check != "" {
		c := checks[s.Check]
		return c.kind == o.Kind && c.holds(others, o)
	}
	return s.Code == "" && s.Kind == o.Kind &&
		search(o.Fields, s.Field, func(value any) bool { return s.Value == nil || s.Value.MatchString(fmt.Sprint(value)) })
}

// search reports whether a field, as in [Sign], leads from a value to one that matches.
func search(value any, field string, matches func(any) bool) bool {
	if items, isList := value.([]any); isList {
		return slices.ContainsFunc(items, func(item any) bool { return search(item, field, matches) })
	}
	if field == "" {
		return value != nil && matches(value)
	}
	key, rest, _ := strings.Cut(field, ".")
	fields, _ := value.(map[string]any)
	return search(fields[key], rest, matches)
}
