package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// fakeStatuses records status updates as "name reason".
type fakeStatuses struct {
	mu      sync.Mutex
	marked  []mesh.ObjectName
	down    atomic.Bool
	written []string
}

func (f *fakeStatuses) Marked(context.Context, func(string) string) ([]mesh.ObjectName, error) {
	return f.marked, nil
}

func (f *fakeStatuses) Mark(_ context.Context, name mesh.ObjectName, is mesh.Condition) error {
	if f.down.Load() {
		return errors.New("the API server is down")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.written = append(f.written, name.Name+" "+is.Reason)
	return nil
}

// after lets d pass and returns the updates since the last call.
func (f *fakeStatuses) after(d time.Duration) (written []string) {
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	written, f.written = f.written, nil
	return written
}

func route(name string) mesh.ObjectName {
	return mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: name}
}

var (
	anError  = []mesh.Finding{{Level: mesh.LevelError}}
	aWarning = []mesh.Finding{{Level: mesh.LevelWarning}}
)

// startWriter runs a statusWriter, and returns a function that publishes a loaded state with the given findings.
func startWriter(t *testing.T, api statuses) func(findings) {
	var snapshot atomic.Pointer[world.Snapshot]
	var found atomic.Pointer[findings]
	snapshot.Store(&world.Snapshot{})
	go newStatusWriter(api, snapshot.Load, func(*world.Snapshot) findings { return *found.Load() }, slog.New(slog.DiscardHandler)).Run(t.Context())
	return func(f findings) {
		found.Store(&f)
		snapshot.Store(&world.Snapshot{Ready: true})
	}
}

func TestStatusFollowsFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &fakeStatuses{marked: []mesh.ObjectName{route("fixed-earlier")}}
		publish := startWriter(t, api)
		expect := func(why string, want ...string) {
			t.Helper()
			if got := slices.Sorted(slices.Values(api.after(time.Minute))); !slices.Equal(got, want) {
				t.Errorf("%s: wrote %q, want %q", why, got, want)
			}
		}
		expect("before the state is loaded")
		first := findings{route("broken"): anError, route("noted"): {{Level: mesh.LevelInfo}}, {Kind: "Service", Name: "no-status"}: anError}
		publish(first)
		expect("after the state is loaded", "broken Refused", "fixed-earlier Accepted")
		publish(first)
		expect("without a change")
		api.down.Store(true)
		publish(findings{route("odd"): aWarning})
		expect("while the API server is down")
		api.down.Store(false)
		expect("when it is back", "broken Accepted", "odd AcceptedWithWarnings")
	})
}

func TestRejectionOvertakesABacklogOfWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, backlog := &fakeStatuses{}, findings{}
		publish := startWriter(t, api)
		for i := range 1000 {
			backlog[route(strconv.Itoa(i))] = aWarning
		}
		publish(backlog)
		if n := len(api.after(analyzeEvery + 4*time.Second)); n > 4*writesPerSecond+1 {
			t.Errorf("%d updates in 4 s, want at most %d a second", n, writesPerSecond)
		}
		backlog = maps.Clone(backlog)
		backlog[route("broken")] = anError
		publish(backlog)
		if !slices.Contains(api.after(2*time.Second), "broken Refused") {
			t.Error("the rejection waits behind the warnings")
		}
	})
}
