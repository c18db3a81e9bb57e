package config

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"isthmus.dev/isthmus/mesh"
)

// policyPlaces are the paths under which a DestinationRule repeats the fields of a traffic policy, port-level ones last.
var policyPlaces = []string{
	"spec.trafficPolicy", "spec.subsets.trafficPolicy", "spec.trafficPolicy.portLevelSettings", "spec.subsets.trafficPolicy.portLevelSettings",
}

const importedIntro = `
If this object is in the namespace of an exported service, it is propagated to the clusters that import the service.
The last column shows what those clusters do with each field:

- *applies*: they use the field.
- *ignored*: they ignore the field and use the rest of the object.
- *whole object*: if the field is set, they ignore the whole object ([ISM0109](findings.md#ism0109)).
`

// referencePage renders a kind's page: the introduction and example from source, then the kind's field table.
func referencePage(t *testing.T, k *kind, source *txtar.Archive) []byte {
	t.Helper()
	var b bytes.Buffer
	fmt.Fprintf(&b, "<!-- Generated from the field tables in config and config/testdata/reference by %q. Do not edit. -->\n", "go test ./config -run TestReference -update")
	fmt.Fprintf(&b, "# %s\n\n%s\n```yaml\n%s```\n", k.Name, source.Comment, source.Files[0].Data)
	if len(k.Versions) > 1 {
		fmt.Fprintf(&b, "\nAccepted API versions: `%s`.\n", strings.Join(k.Versions, "`, `"))
	}
	b.WriteString("\n## Supported fields\n")
	exported := slices.ContainsFunc(k.support.table, func(f field) bool { return f.producer != quarantine })
	if exported {
		b.WriteString(importedIntro)
	}
	own, policy := splitPolicy(t, k.support.table)
	distinct := withoutBackendFilters(own)
	writeFields(&b, distinct, exported)
	if len(distinct) < len(own) {
		b.WriteString("\n`spec.rules.backendRefs.filters` has the fields of `spec.rules.filters`, except those listed below.\n")
	}
	if len(policy) > 0 {
		fmt.Fprintf(&b, "\n### Traffic policy fields\n\nThese fields can appear under:\n\n- `%s`\n", strings.Join(policyPlaces, "`\n- `"))
		writeFields(&b, policy, exported)
	}
	if refusals := slices.Concat(splitPolicy(t, k.support.refusals)); len(refusals) > 0 {
		fmt.Fprintf(&b, "\n## Rejected fields\n\nAn object with one of these fields is rejected with %s.\n\n| Field | Reason | Alternative |\n|---|---|---|\n", findingLink(mesh.CodeRefused))
		writeRefusals(&b, refusals)
	}
	var later []field
	for _, path := range k.later("", k.schema) {
		later = append(later, field{path: path})
	}
	if later = slices.Concat(splitPolicy(t, later)); len(later) > 0 {
		effect := "An object with one of these fields is rejected with "
		if k.Name == KindService {
			effect = "On Kubernetes, Isthmus ignores these fields. Elsewhere, a Service with one of them is rejected with "
		}
		fmt.Fprintf(&b, "\n## Unsupported fields\n\n%s%s.\n\n", effect, findingLink(mesh.CodeNotSupported))
		for _, f := range later {
			fmt.Fprintf(&b, "- `%s`\n", f.path)
		}
	}
	return b.Bytes()
}

// withoutBackendFilters omits the fields of a backend's filters that equal those of a rule's filters.
func withoutBackendFilters(all []field) []field {
	return slices.DeleteFunc(slices.Clone(all), func(f field) bool {
		name, ok := strings.CutPrefix(f.path, "spec.rules.backendRefs.filters.")
		f.path = "spec.rules.filters." + name
		return ok && slices.ContainsFunc(all, func(other field) bool { return reflect.DeepEqual(other, f) })
	})
}

// splitPolicy separates the traffic policy fields from the others, and returns each once, with a path relative to policyPlaces.
// It fails the test if one row cannot describe all copies of a field.
func splitPolicy(t *testing.T, all []field) (own, policy []field) {
	t.Helper()
	places := map[string][]int{}
	for _, f := range all {
		place := -1
		for i, prefix := range policyPlaces {
			if strings.HasPrefix(f.path, prefix+".") {
				place = i
			}
		}
		if place < 0 {
			own = append(own, f)
			continue
		}
		f.path = strings.TrimPrefix(f.path, policyPlaces[place]+".")
		places[f.path] = append(places[f.path], place)
		if i := slices.IndexFunc(policy, func(p field) bool { return p.path == f.path }); i < 0 {
			policy = append(policy, f)
		} else if !reflect.DeepEqual(policy[i], f) {
			t.Errorf("%s under %s is %+v, but elsewhere %+v", f.path, policyPlaces[place], f, policy[i])
		}
	}
	for i := range policy {
		switch f := &policy[i]; fmt.Sprint(slices.Sorted(slices.Values(places[f.path]))) {
		case "[0 1 2 3]":
		case "[0 1]":
			f.note = sentence(f.note) + " Not available under `portLevelSettings`."
		case "[2 3]":
			f.note = sentence(f.note) + " Available only under `portLevelSettings`."
		default:
			t.Errorf("%s appears in the places %v of %v, which the page cannot describe", f.path, places[f.path], policyPlaces)
		}
	}
	return own, policy
}

// writeFields writes a table. Adjacent fields with the same description share a row; without one, only siblings do.
func writeFields(b *bytes.Buffer, fields []field, exported bool) {
	heads := []string{"Field", "Default", "Description"}
	if exported {
		heads = append(heads, "In importing clusters")
	}
	var rows [][]string
	parent := func(f field) string { return f.path[:strings.LastIndex(f.path, ".")+1] }
	for i, f := range fields {
		related := f.note != "" || i > 0 && parent(f) == parent(fields[i-1])
		row := []string{"`" + f.path + "`", defaultOf(f), describeField(f)}
		if exported {
			row = append(row, map[producerVerdict]string{quarantine: "whole object", allow: "applies", leave: "ignored"}[f.producer])
		}
		if last := len(rows) - 1; last >= 0 && related && slices.Equal(rows[last][1:], row[1:]) {
			rows[last][0] += "<br>" + row[0]
			continue
		}
		rows = append(rows, row)
	}
	fmt.Fprintf(b, "\n| %s |\n|%s\n", strings.Join(heads, " | "), strings.Repeat("---|", len(heads)))
	for _, row := range rows {
		fmt.Fprintf(b, "| %s |\n", strings.Join(row, " | "))
	}
}

// writeRefusals writes one row for all fields that have the same reason and alternative.
func writeRefusals(b *bytes.Buffer, refusals []field) {
	var order []string
	paths := map[string][]string{}
	for _, f := range refusals {
		cells := sentence(f.refused) + " | " + sentence(f.instead)
		if paths[cells] == nil {
			order = append(order, cells)
		}
		paths[cells] = append(paths[cells], f.path)
	}
	for _, cells := range order {
		fmt.Fprintf(b, "| `%s` | %s |\n", strings.Join(paths[cells], "`<br>`"), cells)
	}
}

func defaultOf(f field) string {
	if f.standard != "" && f.ours != "" {
		return "Istio: " + f.standard + "<br>Isthmus: " + f.ours
	}
	return f.standard + f.ours
}

func describeField(f field) string {
	values := ""
	switch {
	case f.matches:
		values = "Match by `" + strings.Join(stringMatchFields, "`, `") + "`. "
	case len(f.values) > 0:
		values = "Values: `" + strings.Join(f.values, "`, `") + "`. "
	}
	return strings.TrimSpace(values + sentence(f.note))
}

// sentence capitalizes the text of a finding and ends it with a full stop.
func sentence(text string) string {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}

func findingLink(code string) string {
	return fmt.Sprintf("[%s](findings.md#%s)", code, strings.ToLower(code))
}
