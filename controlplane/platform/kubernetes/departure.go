package kubernetes

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/trust/store"
)

// departureFile, in the leaders' directory, exists from when the cluster leaves a federation until it enters one.
// Without it, a leader that has no membership must assume that the state was lost.
const departureFile = "left"

func hasLeft(leaders *store.Dir) bool {
	_, err := leaders.Read(departureFile)
	return err == nil
}

// recordDepartures keeps departureFile current until ctx ends.
func recordDepartures(ctx context.Context, state platform.State, leaders *store.Dir, log *slog.Logger) error {
	recorded := hasLeft(leaders)
	record := func(s *world.Snapshot) (err error) {
		left := s.Trust == nil
		switch {
		case s.Identity == nil || left == recorded:
			return nil
		case left:
			err = leaders.Write(departureFile, []byte(s.Identity.Self))
		default:
			err = leaders.Remove(departureFile)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			log.Warn("cannot record the membership yet", "err", err)
			return err
		}
		recorded = left
		return nil
	}
	for range state.Watch(ctx) {
		for record(state.Snapshot()) != nil {
			if !backoff.Sleep(ctx, declaredEvery) {
				return nil
			}
		}
	}
	return nil
}
