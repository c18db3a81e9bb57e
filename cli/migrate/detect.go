package migrate

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// KindMeshConfig is the Kind of the Object whose Fields are Istio's meshConfig.
const KindMeshConfig = "MeshConfig"

// DifferenceInput is one of a user's objects.
type DifferenceInput struct {
	Kind, Namespace, Name string
	// Fields is the whole object as decoded JSON.
	Fields map[string]any
}

func (o DifferenceInput) id() string { return o.Kind + " " + o.Namespace + "/" + o.Name }

// DifferenceMatch is a row and an object that is exposed to it.
type DifferenceMatch struct {
	Row *Difference
	// Object is "Kind namespace/name".
	Object string
	// Finding is the element of the findings that showed the difference; nil if a field did.
	Finding *mesh.Finding
}

// DetectDifferences returns the matches in the order of the list, once for each row and object or finding. Its cost is linear in the input.
func DetectDifferences(objects []DifferenceInput, findings []mesh.Finding) []DifferenceMatch {
	var matches []DifferenceMatch
	rows := Differences()
	for i := range rows {
		row := &rows[i]
		for _, o := range objects {
			if slices.ContainsFunc(row.Signs, func(s Sign) bool { return s.inObject(o) }) {
				matches = append(matches, DifferenceMatch{Row: row, Object: o.id()})
			}
		}
		for j := range findings {
			f := &findings[j]
			if slices.ContainsFunc(row.Signs, func(s Sign) bool { return s.inFinding(row, f) }) {
				matches = append(matches, DifferenceMatch{Row: row, Object: f.Object, Finding: f})
			}
		}
	}
	return matches
}

func (s Sign) inFinding(row *Difference, f *mesh.Finding) bool {
	selected := s.Code != "" && s.Code == f.Code && f.Reason == ""
	if s.Reason {
		selected = f.Reason == row.ID
	}
	return selected && (s.Kind == "" || strings.HasPrefix(f.Object, s.Kind+" ")) && (s.Level == "" || s.Level == f.Level) &&
		(s.Path == nil || s.Path.MatchString(f.Path)) && (s.Value == nil || s.Value.MatchString(f.Message))
}

func (s Sign) inObject(o DifferenceInput) bool {
	return s.Code == "" && !s.Reason && s.Kind == o.Kind &&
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
