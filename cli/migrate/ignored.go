package migrate

import (
	"encoding/json"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// warnOfIgnoredValues records the values that are carried over to MeshSettings but have no effect there.
func (r *revision) warnOfIgnoredValues() {
	encoded, err := json.Marshal(settingsObject(r.spec))
	if err != nil {
		return // decoded JSON always encodes
	}
	_, findings := config.Compile(config.Object{
		Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName, JSON: encoded,
	})
	for _, f := range findings {
		if f.Level == mesh.LevelWarning && (f.Code == mesh.CodeNoProvider || f.Code == mesh.CodeNoEffect) {
			warning := r.finding(f.Code, strings.TrimPrefix(f.Path, "spec."), f.Message, f.Fix)
			warning.Level = mesh.LevelWarning
			r.dropped = append(r.dropped, warning)
		}
	}
}
