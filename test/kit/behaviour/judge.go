package behaviour

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// Difference is a way in which some cells differ from their controls, with the row of the manual that explains it.
type Difference struct {
	Behaviours []string
	Protocols  []Protocol
	Paths      []string
	// Note is a regular expression for the whole last note of such a cell. Its earlier notes must be those of its control.
	Note string
	// Promised is set if the cells must differ. Otherwise they may.
	Promised bool
	// Page is a file of the manual, and Row a text in it.
	Page, Row string
}

func (d Difference) covers(r Result) bool {
	return slices.Contains(d.Behaviours, r.Behaviour) && slices.Contains(d.Protocols, r.Protocol) && slices.Contains(d.Paths, r.Path)
}

// CheckManual returns an error for each difference whose row the manual lacks.
func CheckManual(manual fs.FS, differences []Difference) (problems []error) {
	for _, d := range differences {
		page, err := fs.ReadFile(manual, d.Page)
		if err == nil && (d.Row == "" || !strings.Contains(string(page), d.Row)) {
			err = fmt.Errorf("%s lacks the row %q", d.Page, d.Row)
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("the difference in %q: %w", d.Behaviours, err))
		}
	}
	return problems
}

// Judge returns an error for each cell that neither equals its control nor has a listed difference, and the number that have one.
func Judge(results []Result, differences []Difference) (problems []error, explained int) {
	for _, r := range results {
		differs, err := judge(r, differences)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s; %s; %s: %w", r.Behaviour, r.Protocol, r.Path, err))
		} else if differs {
			explained++
		}
	}
	return problems, explained
}

func judge(r Result, differences []Difference) (differs bool, err error) {
	if !r.Control.Complete {
		return false, fmt.Errorf("it failed without a mesh: %s %q", r.Control.Last(), r.Control.Details)
	}
	for _, d := range differences {
		switch {
		case !d.covers(r):
		case regexp.MustCompile("^(" + d.Note + ")$").MatchString(r.Outcome.Last()):
			if r.Outcome.follows(r.Control) {
				return true, nil
			}
		case d.Promised:
			return false, fmt.Errorf("%s %q, but %s promises %q", r.Outcome.Last(), r.Outcome.Details, d.Page, d.Row)
		}
	}
	if !slices.Equal(r.Outcome.Notes, r.Control.Notes) {
		const format = "%s %q\n\twith a mesh: %q\n\twithout:     %q"
		return false, fmt.Errorf(format, r.Outcome.Last(), r.Outcome.Details, r.Outcome.Notes, r.Control.Notes)
	}
	return false, nil
}

// follows reports whether all notes but the last are the first ones of a control.
func (o Outcome) follows(control Outcome) bool {
	earlier := max(len(o.Notes)-1, 0)
	return earlier <= len(control.Notes) && slices.Equal(o.Notes[:earlier], control.Notes[:earlier])
}
