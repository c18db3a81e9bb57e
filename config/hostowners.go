package config

import (
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

func isHostSuffix(row string) bool {
	return row == "*" || mesh.IsSubdomain(strings.TrimPrefix(row, "*."))
}

// hostOwners returns the table of MeshSettings, or nil.
func (m *maker) hostOwners() rule.HostOwners {
	value := m.setting(settings.HostOwners)
	if len(value.Map) == 0 {
		return nil
	}
	table := rule.HostOwners{}
	for _, row := range slices.Sorted(maps.Keys(value.Map)) {
		at := step{"spec", settings.HostOwners.Field, row}
		if !isHostSuffix(row) {
			m.invalid(at, "%.64q is not a host suffix", row)(`use lower case, as in example.com, "*.example.com" or "*"`)
		}
		for _, namespace := range value.Map[row] {
			if !mesh.IsLabel(namespace) {
				m.invalid(at, "%.64q is not a namespace", namespace)("list namespaces by name, or write [] for only the root namespaces")
			}
		}
		key := rule.CanonicalHost(row)
		table[key] = append(table[key], value.Map[row]...)
	}
	return table
}

// validHostOwners returns what a stored, invalid table still reserves. One bad row or namespace must not open any host.
func validHostOwners(written any) map[string]any {
	rows, _ := written.(map[string]any)
	out := map[string]any{}
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		namespaces, isList := rows[row].([]any)
		if !isList {
			namespaces = []any{rows[row]}
		}
		if row = strings.ToLower(strings.Trim(row, ". ")); isHostSuffix(row) {
			out[row] = slices.DeleteFunc(slices.Clone(namespaces), func(item any) bool {
				name, _ := item.(string)
				return !mesh.IsLabel(name)
			})
		}
	}
	return out
}
