package platform

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// election makes this replica the leader when won is closed.
type election struct{ won chan struct{} }

func (e election) Lead(ctx context.Context, lead func(context.Context) error) error {
	select {
	case <-e.won:
		return lead(ctx)
	case <-ctx.Done():
		return nil
	}
}

func TestLeaderOnlyPartsWaitForTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var anyReplica, leader atomic.Bool
		track := func(running *atomic.Bool) func(context.Context) error {
			return func(ctx context.Context) error {
				running.Store(true)
				defer running.Store(false)
				<-ctx.Done()
				return nil
			}
		}
		expect := func(when string, wantAny, wantLeader bool) {
			synctest.Wait()
			if anyReplica.Load() != wantAny || leader.Load() != wantLeader {
				t.Errorf("%s: running parts are %t and %t, want %t and %t", when, anyReplica.Load(), leader.Load(), wantAny, wantLeader)
			}
		}
		e, fail, ended := election{make(chan struct{})}, make(chan error), make(chan error, 1)
		go func() {
			ended <- Run(t.Context(), e, AnyReplica(track(&anyReplica)), LeaderOnly(track(&leader)), LeaderOnly(func(context.Context) error { return <-fail }))
		}()
		expect("standing by", true, false)
		close(e.won)
		expect("elected", true, true)
		fail <- io.ErrUnexpectedEOF
		expect("after a part failed", false, false)
		if err := <-ended; !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %v, want the part's error", err)
		}
	})
}
