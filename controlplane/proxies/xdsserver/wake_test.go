package xdsserver

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func TestOnlyItsOwnPodWakesARestingStream(t *testing.T) {
	var p *plane
	var checks atomic.Int32
	own := mesh.WorkloadName{Namespace: "shop", Name: "w"}
	p = newPlane(t, func(c *Config) {
		identify := c.Identify
		c.Identify = func(ctx context.Context) (Client, error) {
			client, err := identify(ctx)
			client.Still = func() error {
				if checks.Add(1); p.snapshot.Load().Workloads.At(own) == nil {
					return errors.New("deleted")
				}
				return nil
			}
			return client, err
		}
	})
	change := func(put map[mesh.WorkloadName]*mesh.Workload, drop ...mesh.WorkloadName) {
		next := *p.snapshot.Load()
		next.Workloads = next.Workloads.With(put, drop...)
		p.snapshot.Store(&next)
		p.changed.Ring()
		p.eventually("the next plan", func([]ProxyStatus) bool { return p.server.Plan().Of(&next) })
	}
	p.publishServices()
	change(map[mesh.WorkloadName]*mesh.Workload{own: {Name: own}})
	client, _ := p.open(own.Name)
	p.say(client, hostsRequest([]string{xds.Wildcard, hostA}, nil, nil))
	if got := p.receive(client); !slices.Contains(got, hostA) {
		t.Fatalf("got %v", got)
	}

	before, other := checks.Load(), mesh.WorkloadName{Namespace: "shop", Name: "other"}
	for range 20 {
		change(map[mesh.WorkloadName]*mesh.Workload{other: {Name: other}})
	}
	change(nil, own)
	if _, err := client.Recv(); status.Code(err) != codes.Unauthenticated {
		t.Fatalf("after its pod was deleted, the stream gave %v", err)
	}
	if n := checks.Load() - before; n > 3 { // a step from before the stream rested may still wake it
		t.Errorf("20 changes of another pod and its own deletion woke the stream %d times", n)
	}
}
