package ondemand

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// inOutage returns a Loader that has lost its control plane a minute ago, and whose reserve has host 0.
func inOutage(t *testing.T) *fixture {
	f := newFixture(t)
	answer, err := xds.New(hostAt(0), &workloadpb.OnDemand{Host: hostAt(0)})
	if err != nil {
		t.Fatal(err)
	}
	host := hostload.ReserveHost{Keys: []string{hostAt(0)}, Resources: []hostload.ReserveResource{{Name: answer.Name, Body: answer.Body}}}
	f.put(xds.OnDemandType, hostload.ReserveKey+"/0",
		&workloadpb.OnDemand{Reserve: [][]byte{hostload.PackReserve([]hostload.ReserveHost{host})}})
	f.Observe(f.state, Link{})
	due := f.Watch(t.Context())
	go func() {
		for range due {
			f.state = xds.Union(f.state, f.FromReserve(f.state))
			f.Observe(f.state, Link{})
		}
	}()
	time.Sleep(time.Minute)
	return f
}

func TestFirstCallDoesNotWaitForALostControlPlane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inOutage(t)
		start := time.Now()
		if err := f.LoadHost(hostAt(0))(t.Context()); err != nil || time.Since(start) > 0 {
			t.Errorf("got %v after %s, want the host at once", err, time.Since(start))
		}
	})
}

func TestFailedLookupsDoNotCloseTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inOutage(t)
		for i := 1; i <= 2*maxPending; i++ {
			if err := f.LoadHost(hostAt(i))(t.Context()); !errors.Is(err, errUnreachable) {
				t.Fatalf("lookup %d got %v", i, err)
			}
		}
		if err := f.LoadHost(hostAt(0))(t.Context()); err != nil || len(f.hosts.entries) > maxPending {
			t.Errorf("got %v, with %d entries", err, len(f.hosts.entries))
		}
	})
}
