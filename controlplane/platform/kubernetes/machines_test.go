package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// machineWorld is a state, and an API server that records its writes.
type machineWorld struct {
	changed bell.Bell

	mu      sync.Mutex // guards the rest
	state   world.Folded
	writes  []string
	failure error // of the next request
}

func (w *machineWorld) Watch(ctx context.Context) <-chan struct{} { return w.changed.Watch(ctx) }

func (w *machineWorld) Snapshot() *world.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.Snapshot()
}

func (w *machineWorld) Send(_ context.Context, updates ...mesh.Update) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state = w.state.Apply(updates...)
	w.changed.Ring()
	return nil
}

func (w *machineWorld) request(write string) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err, w.failure = w.failure, nil; err == nil {
		w.writes = append(w.writes, write)
	}
	return err
}

func (w *machineWorld) MachineAddress(context.Context) (string, error) {
	return "192.0.2.9:15012", w.request("")
}

func (w *machineWorld) Mark(_ context.Context, name mesh.ObjectName, is mesh.Condition) error {
	return w.request(fmt.Sprint(name.Name, " ", is.True))
}

// after returns the writes that follow some updates, if the first attempt fails. It must run in a synctest bubble.
func (w *machineWorld) after(t *testing.T, updates ...mesh.Update) []string {
	w.mu.Lock()
	w.writes, w.failure = nil, errors.New("unavailable")
	w.mu.Unlock()
	_ = w.Send(t.Context(), updates...)
	time.Sleep(time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writes
}

func inShop(name string) mesh.WorkloadName { return mesh.WorkloadName{Namespace: "shop", Name: name} }

func newMachineWorld() (*machineWorld, machines) {
	w := &machineWorld{}
	for _, source := range mesh.Sources {
		w.state = w.state.Apply(mesh.Synced{Source: source})
	}
	w.state = w.state.Apply(
		mesh.SetWorkload{Workload: &mesh.Workload{Name: inShop("pod"), UID: "p", Ready: true}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: inShop("vm"), UID: "e", Machine: true, Ready: true}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: inShop("legacy"), Machine: true, Bare: true, Ready: true}},
	)
	return w, machines{api: w, state: w, log: slog.New(slog.DiscardHandler)}
}

func TestOnlyMachinesReportTheirReadiness(t *testing.T) {
	w, m := newMachineWorld()
	if err := m.sendHealth(t.Context(), mesh.SetHealth{Name: inShop("pod")}, mesh.SetHealth{Name: inShop("vm")}); err != nil {
		t.Fatal(err)
	}
	if all := w.Snapshot().Workloads; !all.At(inShop("pod")).Ready || all.At(inShop("vm")).Ready {
		t.Error("want the machine's report applied, and the pod's ignored")
	}
}

func TestReadinessIsRecordedForTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, m := newMachineWorld()
		go func() { _ = m.recordReadiness(t.Context()) }()
		w.after(t)
		if got := w.after(t, mesh.SetHealth{Name: inShop("vm")}, mesh.SetHealth{Name: inShop("pod")}); !slices.Equal(got, []string{"vm false"}) {
			t.Errorf("written: %q", got)
		}
		if got := w.after(t, mesh.DeleteWorkload{Name: inShop("vm")}); len(got) > 0 {
			t.Errorf("written after a deletion: %q", got)
		}
	})
}

func TestMachineAccessCheck(t *testing.T) {
	w, m := newMachineWorld()
	if got := m.checks(t.Context()); len(got) != 1 || got[0].Status != health.OK {
		t.Errorf("enabled: %+v", got)
	}
	w.failure = kube.ErrMachinesDisabled
	if got := m.checks(t.Context()); len(got) != 1 || got[0].Status != health.Warn {
		t.Errorf("disabled, with a registered workload: %+v", got)
	}
	w.failure, w.state = kube.ErrMachinesDisabled, w.state.Apply(mesh.DeleteWorkload{Name: inShop("vm")})
	if got := m.checks(t.Context()); len(got) != 0 {
		t.Errorf("disabled: %+v", got)
	}
}
