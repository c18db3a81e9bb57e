package kubernetes

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestOnlyLeavingIsRecordedAsADeparture(t *testing.T) {
	inDeclaredLab(t, func(l *declaredLab) {
		ctx, cancel := context.WithCancel(l.t.Context())
		var running errgroup.Group
		state := world.New(world.Config{})
		running.Go(func() error { return state.Run(ctx) })
		running.Go(func() error { return recordDepartures(ctx, state, l.leaders, slog.New(slog.DiscardHandler)) })
		member := &mesh.Trust{Federation: "mesh.example.com", Self: "east", Members: []mesh.Member{{Name: "east"}}}
		for _, step := range []struct {
			name  string
			trust *mesh.Trust
			want  bool
		}{{"no state", nil, false}, {"joined", member, false}, {"left", nil, true}, {"joined again", member, false}} {
			if err := state.Send(ctx, mesh.SetTrust{Trust: step.trust}); err != nil {
				l.t.Error(err)
			}
			time.Sleep(time.Minute)
			if got := hasLeft(l.leaders); got != step.want {
				l.t.Errorf("%s: a departure is recorded: %t, want %t", step.name, got, step.want)
			}
		}
		cancel()
		if err := running.Wait(); err != nil {
			l.t.Error(err)
		}
	})
}
