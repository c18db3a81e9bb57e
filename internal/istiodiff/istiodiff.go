// Package istiodiff is the one list of differences from Istio. isthmus migrate looks for them in a user's objects, the manual
// prints them, and the comparison in hack/kube fails unless the list matches what both meshes do.
package istiodiff

import (
	_ "embed"
	"regexp"
	"sync"

	"sigs.k8s.io/yaml"
)

//go:embed differences.yaml
var list []byte

// Effect is what a difference does to traffic that works in Istio.
type Effect string

// The effects.
const (
	// Breaks means that such traffic fails.
	Breaks Effect = "breaks"
	// Opens means that Isthmus allows what Istio denies.
	Opens Effect = "opens"
	// MayBreak means that the result depends on what the applications send, which no object shows.
	MayBreak Effect = "may-break"
	// Changes means that the traffic keeps working.
	Changes Effect = "changes"
)

// Row is one difference.
type Row struct {
	ID     string `json:"id"`
	Effect Effect `json:"effect"`
	// Text says what differs, Reason why Isthmus keeps the difference, and Fix what a user can do.
	Text   string `json:"text"`
	Reason string `json:"reason"`
	Fix    string `json:"fix"`
	// Signs are alternatives.
	Signs []Sign `json:"signs"`
	// Uncompared says why no call can show the difference. Every other row must differ in the comparison.
	Uncompared string `json:"uncompared"`
}

// Sign shows that a configuration is exposed to a difference. Every field that is set must match.
type Sign struct {
	// Kind is that of an object, or of a finding's object.
	Kind string `json:"kind"`
	// Code selects findings instead of objects.
	Code string `json:"code"`
	// Field must be present in the object. Its keys are separated by dots, * is any key, and lists are searched.
	Field string `json:"field"`
	// Value matches the value of Field, or a finding's "PATH: MESSAGE".
	Value *regexp.Regexp `json:"value"`
}

// Rows returns the list. Callers must not change it.
var Rows = sync.OnceValue(func() []Row {
	var rows []Row
	if err := yaml.UnmarshalStrict(list, &rows); err != nil {
		panic(err)
	}
	return rows
})
