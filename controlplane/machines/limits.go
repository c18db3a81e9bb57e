package machines

import (
	"context"

	"isthmus.dev/isthmus/mesh/limits"
)

// Limits returns the numbers of enrollments, open tokens and registered objects, and the limits of reusable tokens.
func (s *Service) Limits(ctx context.Context) []limits.Reading {
	current, now, open := s.config.Store.current.Load(), s.shares.now(), int64(0)
	for _, t := range current.Tokens {
		if t.state(now) == stateOpen {
			open++
		}
	}
	readings := []limits.Reading{
		limits.Enrollments.Of("", int64(len(current.Machines)), maxMachines), limits.EnrollmentTokens.Of("", open, maxTokens),
	}
	readings = append(readings, current.tokenLimits()...)
	if len(current.Machines) == 0 || s.shares.lock.Acquire(ctx, 1) != nil {
		return readings
	}
	defer s.shares.lock.Release(1)
	if s.shares.recount(ctx) != nil { // another check reports a registry that does not respond
		return readings
	}
	return append(readings, s.shares.objects.Reading(limits.MachineObjects))
}
