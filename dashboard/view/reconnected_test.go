package view

import (
	"testing"

	"isthmus.dev/isthmus/api/admin"
)

func TestInterruptedSessionsDegradeOnceClientsHaveReconnected(t *testing.T) {
	for calls, want := range map[*admin.Calls]Health{
		{Number: 3, Interrupted: 3}:                     Failing,
		{Number: 3, Interrupted: 3, Open: 3}:            Degraded,
		{Number: 6, Interrupted: 3, Open: 3, Errors: 3}: Failing,
	} {
		var all sum
		if all.add(calls); healthOf(all.shown()) != want {
			t.Errorf("%v: got %s, want %s", calls, healthOf(all.shown()), want)
		}
	}
}
