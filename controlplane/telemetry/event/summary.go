package event

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/redact"
	"isthmus.dev/isthmus/rule"
)

// Limits of each half of a summary.
const (
	maxFields  = 3
	maxSummary = 180 // bytes
)

const weightsSuffix = " weights"

// Summarize lists the fields of an object's spec that differ between two snapshots, with their old and their new values.
// Weights come first, and credentials are redacted. Both results are empty if no such field differs.
func Summarize(a, b *world.Snapshot, name mesh.ObjectName, onlyWeights bool) (before, after string) {
	was, is := fieldsOf(a, name), fieldsOf(b, name)
	all := maps.Clone(was)
	maps.Copy(all, is)
	var weights, others []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		switch {
		case was[path] == is[path]:
		case strings.HasSuffix(path, weightsSuffix):
			weights = append(weights, path)
		case !onlyWeights:
			others = append(others, path)
		}
	}
	changed := append(weights, others...)
	list := func(values map[string]string) string {
		var parts []string
		for _, path := range changed[:min(len(changed), maxFields)] {
			parts = append(parts, path+": "+cmp.Or(values[path], "unset"))
		}
		if len(changed) > maxFields {
			parts = append(parts, fmt.Sprintf("and %d more", len(changed)-maxFields))
		}
		return CleanSummary(strings.Join(parts, ", "))
	}
	return list(was), list(is)
}

// CleanSummary limits a summary to one printable line.
func CleanSummary(text string) string { return clean(text, maxSummary) }

// Updated is the message for an update with the given summary.
func Updated(before, after string) string {
	if before == after {
		return "updated and applied"
	}
	return "updated from " + before + " to " + after
}

// fieldsOf returns the values in an object's spec, by path.
func fieldsOf(s *world.Snapshot, name mesh.ObjectName) map[string]string {
	out := map[string]string{}
	if value := s.Objects.At(name); value != nil {
		var stored struct{ Spec map[string]any }
		if o, ok := (*value).(*rule.Object); ok && json.Unmarshal(redact.JSON(o.Source), &stored) == nil {
			for key, field := range stored.Spec {
				flatten(out, key, field)
			}
		}
	}
	return out
}

func flatten(out map[string]string, path string, value any) {
	fields, _ := value.(map[string]any)
	items, _ := value.([]any)
	switch {
	case len(fields) > 0:
		for key, field := range fields {
			flatten(out, path+"."+key, field)
		}
	case slices.ContainsFunc(items, func(item any) bool { _, nested := item.(map[string]any); return nested }):
		if weights := takeWeights(path, items); weights != "" {
			out[path+weightsSuffix] = weights
		}
		for i, item := range items {
			flatten(out, fmt.Sprintf("%s[%d]", path, i), item)
		}
	default:
		text, _ := json.Marshal(value) // it was decoded from JSON
		out[path] = strings.Trim(string(text), `"`)
	}
}

// takeWeights removes the weights from a route's destinations, and returns them as 90/10. For another list it returns "".
func takeWeights(path string, destinations []any) string {
	var absent float64
	switch {
	case strings.HasSuffix(path, "].backendRefs"):
		absent = 1
	case !strings.HasSuffix(path, "].route"):
		return ""
	case len(destinations) == 1:
		absent = 100
	}
	var weights []string
	for _, destination := range destinations {
		fields, _ := destination.(map[string]any)
		weight, set := fields["weight"].(float64)
		if !set {
			weight = absent
		}
		delete(fields, "weight")
		weights = append(weights, fmt.Sprintf("%.0f", weight))
	}
	return strings.Join(weights, "/")
}
