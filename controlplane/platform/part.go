package platform

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Part is a long-running piece of a control plane. Run returns when its context ends; an error stops the control plane.
type Part struct {
	Run func(context.Context) error
	// NeedsLeadership is true if the part writes shared state or acts for the cluster, so that only one replica may run it.
	NeedsLeadership bool
}

// AnyReplica returns a part that several replicas may run at once.
func AnyReplica(run func(context.Context) error) Part { return Part{Run: run} }

// LeaderOnly returns a part that needs leadership.
func LeaderOnly(run func(context.Context) error) Part { return Part{Run: run, NeedsLeadership: true} }

// Elector chooses one leader among the replicas.
type Elector interface {
	// Lead waits until this replica is the leader and then calls lead. Losing leadership cancels lead's context and is an error.
	Lead(ctx context.Context, lead func(context.Context) error) error
}

// Elected is the Elector of a replica that is already the leader.
type Elected struct{}

// Lead implements Elector.
func (Elected) Lead(ctx context.Context, lead func(context.Context) error) error { return lead(ctx) }

// Run runs parts until ctx ends or one fails. Those that need leadership start when the elector chooses this replica.
func Run(ctx context.Context, elector Elector, parts ...Part) error {
	run := func(ctx context.Context, leader bool) *errgroup.Group {
		group, ctx := errgroup.WithContext(ctx)
		for _, part := range parts {
			if part.NeedsLeadership == leader {
				group.Go(func() error { return part.Run(ctx) })
			}
		}
		return group
	}
	parts = append(slices.Clip(parts), AnyReplica(func(ctx context.Context) error {
		return elector.Lead(ctx, func(ctx context.Context) error { return run(ctx, true).Wait() })
	}))
	return run(ctx, false).Wait()
}
