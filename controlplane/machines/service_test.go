package machines

import (
	"context"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh"
)

// changedRegistry has one entry, whose version is newer than the one that was listed.
type changedRegistry struct {
	platform.Registry
	current config.Stored
	deleted bool
}

func (r *changedRegistry) Get(context.Context, mesh.ObjectName) (config.Stored, error) {
	return r.current, nil
}

func (r *changedRegistry) Commit(_ context.Context, changes ...config.Change) ([]int64, error) {
	if changes[0].Expect != r.current.Version {
		return nil, &config.ConflictError{Want: changes[0].Expect, Have: r.current.Version}
	}
	r.deleted = true
	return nil, nil
}

func TestReleaseRetriesOnlyWhileTheEntryIsTheMachines(t *testing.T) {
	entry := func(machine string, version int64) config.Stored {
		return config.Stored{Version: version, JSON: []byte(`{"metadata":{"annotations":{"isthmus.dev/machine":"` + machine + `"}}}`)}
	}
	for now, want := range map[string]bool{"web": true, "other": false} {
		registry := &changedRegistry{current: entry(now, 2)}
		if err := New(Config{Registry: registry}).release(t.Context(), entry("web", 1)); err != nil || registry.deleted != want {
			t.Errorf("an entry that now belongs to %s: got deleted %t, %v; want %t", now, registry.deleted, err, want)
		}
	}
}
