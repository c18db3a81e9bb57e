package config

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

// policyPlaces are the paths under which a DestinationRule repeats the fields of a traffic policy, port-level ones last.
var policyPlaces = []string{
	"spec.trafficPolicy", "spec.subsets.trafficPolicy", "spec.trafficPolicy.portLevelSettings", "spec.subsets.trafficPolicy.portLevelSettings",
}

// describedWith names, for a kind, the kind whose page describes the fields that both have alike.
var describedWith = map[string]string{
	"GRPCRoute": "HTTPRoute", "TLSRoute": "HTTPRoute", "RequestAuthentication": "AuthorizationPolicy", "Telemetry": "AuthorizationPolicy",
	"TCPRoute": "HTTPRoute", "ListenerSet": KindAPIGateway,
}

// referencePage renders a kind's page: the introduction and example from source, then the kind's field table.
func referencePage(t *testing.T, k *kind, source *kindexample.File) []byte {
	t.Helper()
	var b bytes.Buffer
	fmt.Fprintf(&b, "<!-- Generated: %s -->\n", "go test ./config -run TestReference -update")
	fmt.Fprintf(&b, "# %s\n\n%s\n```yaml\n%s```\n", k.Name, source.Introduction, source.Text(t, kindexample.Example))
	if len(k.Versions) > 1 {
		fmt.Fprintf(&b, "\nAccepted API versions: `%s`.\n", strings.Join(k.Versions, "`, `"))
	}
	b.WriteString("\n## Supported fields\n")
	own, policy := splitPolicy(t, k.support.table)
	distinct := withoutBackendFilters(own)
	writeOwnFields(&b, k.Name, distinct)
	if len(distinct) < len(own) {
		b.WriteString("\n`spec.rules.backendRefs.filters` has the fields of `spec.rules.filters`, except those listed below.\n")
	}
	if len(policy) > 0 {
		fmt.Fprintf(&b, "\n### Traffic policy fields\n\nThese fields can appear under %s.\n", codeList(policyPlaces))
		writeFields(&b, policy)
	}
	writeImported(&b, slices.Concat(own, policy))
	if refusals := slices.Concat(splitPolicy(t, k.support.refusals)); len(refusals) > 0 {
		fmt.Fprintf(&b, "\n## Rejected fields\n\nAn object with one of these fields is rejected with %s.\n\n| Field | Reason | Alternative |\n|---|---|---|\n", findingLink(mesh.CodeRefused))
		writeRefusals(&b, refusals)
	}
	if k.Name == KindMeshSettings {
		writeVerdicts(&b)
		return b.Bytes()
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
		fmt.Fprintf(&b, "%s.\n", codeList(pathsOf(later)))
	}
	return b.Bytes()
}

// writeVerdicts lists the fields of MeshConfig that are not applied, with one row for those that have the same note.
func writeVerdicts(b *bytes.Buffer) {
	fmt.Fprintf(b, "\n## Other fields of MeshConfig\n\nThe supported fields are applied. A field that is already so, or has no meaning here, "+
		"is skipped with the note %s. An unsupported one is rejected with %s, unless it is empty.\n\n| Field | Verdict | Note |\n|---|---|---|\n",
		findingLink(mesh.CodeMeshConfigSkipped), findingLink(mesh.CodeNotSupported))
	rows := slices.DeleteFunc(istio.MeshConfigFields(), func(r istio.MeshConfigField) bool {
		return r.Verdict == istio.Applied || meshSettingsFields.of("spec."+r.Path) == refused
	})
	slices.SortStableFunc(rows, func(a, b istio.MeshConfigField) int { return int(a.Verdict - b.Verdict) })
	for len(rows) > 0 {
		first, paths := rows[0], []string(nil)
		rows = slices.DeleteFunc(rows, func(r istio.MeshConfigField) bool {
			alike := r.Verdict == first.Verdict && r.Note == first.Note && slices.Equal(r.Except, first.Except)
			if alike {
				paths = append(paths, r.Path)
			}
			return alike
		})
		verdict := first.Verdict.String()
		if first.Except != nil {
			verdict += "; " + codeList(first.Except) + " is already so"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", strings.Join(paths, "`<br>`"), verdict, sentence(first.Note))
	}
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
