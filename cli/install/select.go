package install

import (
	"context"
	"maps"
	"regexp"
	"slices"
)

// noteLister lists a cluster's objects as JSON.
type noteLister interface {
	List(ctx context.Context, resource string, visit func(name string, object []byte)) error
}

// selectNotes returns the notes that the cluster's objects do not rule out. It lists each resource once.
// A resource that cannot be listed rules out nothing.
func selectNotes(ctx context.Context, cluster noteLister, notes []upgradeNote) []upgradeNote {
	type search struct {
		note    *upgradeNote
		pattern *regexp.Regexp
	}
	notes = slices.Clone(notes)
	searches := map[string][]search{}
	for i, note := range notes {
		for _, c := range note.conditions {
			searches[c.resource] = append(searches[c.resource], search{&notes[i], c.pattern})
		}
	}
	for _, resource := range slices.Sorted(maps.Keys(searches)) {
		err := cluster.List(ctx, resource, func(name string, object []byte) {
			for _, s := range searches[resource] {
				if s.pattern.Match(object) {
					s.note.Objects = append(s.note.Objects, name)
				}
			}
		})
		if err != nil {
			for _, s := range searches[resource] {
				s.note.Unchecked = append(s.note.Unchecked, err.Error())
			}
		}
	}
	return slices.DeleteFunc(notes, func(note upgradeNote) bool {
		return len(note.conditions) > 0 && len(note.Objects) == 0 && len(note.Unchecked) == 0
	})
}
