package istio

import (
	"slices"
	"strings"
)

// This file says what Isthmus does with each field of Istio's MeshConfig.

// Verdict is what becomes of a field in MeshSettings.
type Verdict int

const (
	// Applied fields have the effect that they have in Istio. Package config may still reject a value.
	Applied Verdict = iota
	// AlreadySo fields ask for what Isthmus does anyway, and are skipped.
	AlreadySo
	// NoMeaning fields concern Istio's own components, or something that is configured elsewhere, and are skipped.
	NoMeaning
	// Unsupported fields are rejected.
	Unsupported
)

func (v Verdict) String() string {
	return [...]string{"applied", "already so", "no meaning here", "unsupported"}[v]
}

// MeshConfigField is the verdict on a field and on everything below it that has no row of its own.
type MeshConfigField struct {
	// Path has JSON names, without list indexes and map keys.
	Path    string
	Verdict Verdict
	// Note gives the reason or the alternative, as a clause. It is empty for most applied fields.
	Note string
	// Protects marks a field whose loss opens a service.
	Protects bool
	// Except lists the values that are [AlreadySo] although the field is not.
	Except []string
}

// For returns the verdict on one scalar value of the field.
func (r MeshConfigField) For(value string) Verdict {
	if slices.Contains(r.Except, value) {
		return AlreadySo
	}
	return r.Verdict
}

// MeshConfigFields returns the rows.
func MeshConfigFields() []MeshConfigField { return slices.Clone(rows) }

// MeshConfigFieldOf returns the row of a path such as defaultConfig.concurrency, or of its nearest listed ancestor. A
// message whose fields have different verdicts, such as defaultConfig, may have no row.
func MeshConfigFieldOf(path string) (MeshConfigField, bool) {
	for {
		if i := slices.IndexFunc(rows, func(r MeshConfigField) bool { return r.Path == path }); i >= 0 {
			return rows[i], true
		}
		dot := strings.LastIndexByte(path, '.')
		if dot < 0 {
			return MeshConfigField{}, false
		}
		path = path[:dot]
	}
}
