package migrate

import (
	_ "embed"
	"regexp"
	"sync"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
)

// This file is the one list of differences from Istio. isthmus migrate looks for them in a user's objects, the manual
// prints them, and the comparison in hack/kube fails unless the list matches what both meshes do.

//go:embed differences.yaml
var differenceList []byte

// Effect is what a difference does to traffic that works in Istio.
type Effect string

// The effects.
const (
	// Breaks means that such traffic fails.
	Breaks Effect = "breaks"
	// Opens means that Isthmus allows what Istio denies.
	Opens Effect = "opens"
	// MayBreak and MayOpen mean that an object is affected, and the result depends on the applications.
	MayBreak Effect = "may-break"
	MayOpen  Effect = "may-open"
	// Depends means that an application can break, but that no object shows which.
	Depends Effect = "depends"
	// Changes means that the traffic keeps working.
	Changes Effect = "changes"
)

// Level returns that of the finding about an affected object; empty if the difference is only listed.
func (e Effect) Level() mesh.Level {
	switch e {
	case Breaks, Opens:
		return mesh.LevelError
	case MayBreak, MayOpen:
		return mesh.LevelWarning
	}
	return ""
}

// Difference is one difference.
type Difference struct {
	ID     string `json:"id"`
	Effect Effect `json:"effect"`
	// Text says what differs, Reason why Isthmus keeps the difference, and Fix what a user can do.
	Text   string `json:"text"`
	Reason string `json:"reason"`
	Fix    string `json:"fix"`
	// See is a page of the manual, relative to docs/reference.
	See string `json:"see"`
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
	Code  string     `json:"code"`
	Level mesh.Level `json:"level"`
	// Reason selects the findings whose reason is the row's ID. No other sign selects a finding that has a reason.
	Reason bool `json:"reason"`
	// Check describes what is checked to make such a finding, if the manual has no code for it.
	Check string `json:"check"`
	// Path matches a finding's field path.
	Path *regexp.Regexp `json:"path"`
	// Field must be present in the object. Its keys are separated by dots, and lists are searched.
	Field string `json:"field"`
	// Value matches the value of Field, or the injector's warning in a finding.
	Value *regexp.Regexp `json:"value"`
}

// Differences returns the list. Callers must not change it.
var Differences = sync.OnceValue(func() []Difference {
	var rows []Difference
	if err := yamlstream.Unmarshal(differenceList, &rows, yaml.DisallowUnknownFields); err != nil {
		panic(err)
	}
	return rows
})
