package health

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleGatewayReadiness(t *testing.T) {
	type step struct {
		controlPlane string // down, unjoined or joined
		serving      bool
		lasts        time.Duration
		wantReady    bool
	}
	for name, steps := range map[string][]step{
		"stays ready from installation until it serves": {
			{"down", false, time.Minute, false}, {"unjoined", false, time.Hour, true}, {"down", false, time.Hour, true},
			{"joined", false, 2 * time.Minute, true}, {"joined", true, time.Hour, true},
		},
		"a new pod of a member waits until it serves": {
			{"down", false, time.Minute, false}, {"joined", false, time.Minute, false}, {"down", false, time.Minute, false}, {"down", true, time.Minute, true},
		},
		"fails if it does not start after the join": {
			{"unjoined", false, time.Minute, true}, {"joined", false, idleStartLimit + 2*askEvery, false},
		},
		"is not idle again after it has served": {
			{"unjoined", false, time.Minute, true}, {"joined", true, time.Second, true}, {"joined", false, time.Second, false}, {"unjoined", false, time.Minute, false},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var current atomic.Pointer[step]
				current.Store(&steps[0])
				gate := &IdleGate{
					Log: slog.New(slog.DiscardHandler),
					Serving: func(context.Context) error {
						if !current.Load().serving {
							return errors.New("no configuration")
						}
						return nil
					},
					Joined: func(context.Context) (bool, error) {
						if current.Load().controlPlane == "down" {
							return false, errors.New("connection refused")
						}
						return current.Load().controlPlane == "joined", nil
					},
				}
				go gate.Run(t.Context())
				for i, s := range steps {
					current.Store(&s)
					time.Sleep(s.lasts)
					if err := gate.Ready(t.Context()); (err == nil) != s.wantReady {
						t.Errorf("step %d, %+v: Ready() = %v", i, s, err)
					}
				}
			})
		})
	}
}
