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

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// fakeStatuses is an API server with a watch. It records status updates as "name reason".
type fakeStatuses struct {
	objects observed
	down    atomic.Bool
	// pruned makes it drop every status, as a CRD without one does.
	pruned atomic.Bool

	mu      sync.Mutex // guards the rest
	stored  map[mesh.ObjectName]*unstructured.Unstructured
	version int
	written []string
}

// edit changes an object, which it creates if necessary.
func (f *fakeStatuses) edit(name mesh.ObjectName, change func(*unstructured.Unstructured)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.version++
	if f.stored == nil {
		f.stored = map[mesh.ObjectName]*unstructured.Unstructured{}
	}
	u := f.stored[name]
	if u == nil {
		u = &unstructured.Unstructured{}
		u.SetUID(types.UID(strconv.Itoa(f.version)))
		u.SetGeneration(1)
		f.stored[name] = u
	}
	change(u)
	u.SetResourceVersion(strconv.Itoa(f.version))
	f.objects.observe(name, u)
}

func (f *fakeStatuses) create(name mesh.ObjectName) {
	f.edit(name, func(*unstructured.Unstructured) {})
}

func (f *fakeStatuses) editSpec(name mesh.ObjectName) {
	f.edit(name, func(u *unstructured.Unstructured) { u.SetGeneration(u.GetGeneration() + 1) })
}

func (f *fakeStatuses) setCondition(name mesh.ObjectName, is mesh.Condition) {
	f.edit(name, func(u *unstructured.Unstructured) {
		u.Object["status"] = map[string]any{"conditions": []any{map[string]any{
			"type": is.Type, "status": map[bool]string{true: "True", false: "False"}[is.True], "reason": is.Reason, "message": is.Message,
			"observedGeneration": u.GetGeneration(),
		}}}
	})
}

func (f *fakeStatuses) Mark(_ context.Context, name mesh.ObjectName, is mesh.Condition) error {
	if f.down.Load() {
		return errors.New("the API server is down")
	}
	if !f.pruned.Load() {
		f.setCondition(name, is)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.written = append(f.written, name.Name+" "+is.Reason)
	return nil
}

func (f *fakeStatuses) expect(t *testing.T, why string, want ...string) {
	t.Helper()
	if got := slices.Sorted(slices.Values(f.after(time.Minute))); !slices.Equal(got, want) {
		t.Errorf("%s: wrote %q, want %q", why, got, want)
	}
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
func startWriter(t *testing.T, api *fakeStatuses) func(findings) {
	var snapshot atomic.Pointer[world.Snapshot]
	var found atomic.Pointer[findings]
	snapshot.Store(&world.Snapshot{})
	w := &statusWriter{
		api: api, objects: &api.objects, snapshot: snapshot.Load, analyze: func(*world.Snapshot) findings { return *found.Load() },
		log: slog.New(slog.DiscardHandler),
	}
	go func() { _ = w.run(t.Context()) }()
	return func(f findings) {
		found.Store(&f)
		snapshot.Store(&world.Snapshot{Ready: true})
	}
}

func TestStatusFollowsFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &fakeStatuses{}
		api.setCondition(route("fixed-earlier"), reconcile.ConditionOf("VirtualService", anError))
		for _, name := range []mesh.ObjectName{route("broken"), route("noted"), route("odd"), {Kind: "Service", Name: "no-status"}} {
			api.create(name)
		}
		publish := startWriter(t, api)
		api.expect(t, "before the state is loaded")
		first := findings{route("broken"): anError, route("noted"): {{Level: mesh.LevelInfo}}, {Kind: "Service", Name: "no-status"}: anError}
		publish(first)
		api.expect(t, "after the state is loaded", "broken Refused", "fixed-earlier Accepted")
		publish(first)
		api.expect(t, "without a change")
		api.down.Store(true)
		publish(findings{route("odd"): aWarning})
		api.expect(t, "while the API server is down")
		api.down.Store(false)
		api.expect(t, "when it is back", "broken Accepted", "odd AcceptedWithWarnings")
	})
}

func TestStatusFollowsGenerationsAndRecreatedObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, web := &fakeStatuses{}, route("web")
		api.create(web)
		api.create(route("clean"))
		publish := startWriter(t, api)
		publish(findings{web: aWarning})
		api.expect(t, "at first", "web AcceptedWithWarnings")
		api.editSpec(web)
		api.editSpec(route("clean"))
		api.expect(t, "after an edit with the same findings", "web AcceptedWithWarnings")

		delete(api.stored, web)
		api.objects.observe(web, nil)
		api.create(web)
		api.expect(t, "after a recreation between two analyses", "web AcceptedWithWarnings")
		publish(findings{})
		api.expect(t, "after the fix", "web Accepted")
		api.editSpec(web)
		api.expect(t, "after an edit without findings", "web Accepted")

		time.Sleep(analyzeEvery - time.Millisecond)
		api.editSpec(web)
		time.Sleep(200 * time.Millisecond) // an analysis passes before the snapshot has the edit
		publish(findings{web: anError})
		api.expect(t, "after an edit just before an analysis", "web Refused")

		api.pruned.Store(true)
		api.edit(web, func(u *unstructured.Unstructured) { delete(u.Object, "status") })
		api.expect(t, "when the status is not stored", "web Refused")
	})
}

func TestOnlyActiveNamespacesAreListed(t *testing.T) {
	var o observed
	name, u := mesh.ObjectName{Kind: "Namespace", Name: "shop"}, &unstructured.Unstructured{}
	u.SetUID("first")
	o.observe(name, u)
	first := o.activeNamespaces()
	o.observe(name, u)
	if first.At("shop") == nil || !first.Same(o.activeNamespaces()) {
		t.Error("want the namespace listed, and no change after an update")
	}
	u.SetDeletionTimestamp(new(metav1.Now()))
	o.observe(name, u)
	if o.activeNamespaces().Len() > 0 {
		t.Error("a terminating namespace is listed")
	}
}

func TestRejectionOvertakesABacklogOfWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, backlog := &fakeStatuses{}, findings{}
		publish := startWriter(t, api)
		for i := range 1000 {
			api.create(route(strconv.Itoa(i)))
			backlog[route(strconv.Itoa(i))] = aWarning
		}
		publish(backlog)
		if n := len(api.after(analyzeEvery + 4*time.Second)); n > 4*writesPerSecond+1 {
			t.Errorf("%d updates in 4 s, want at most %d a second", n, writesPerSecond)
		}
		backlog = maps.Clone(backlog)
		api.create(route("broken"))
		backlog[route("broken")] = anError
		publish(backlog)
		if !slices.Contains(api.after(2*time.Second), "broken Refused") {
			t.Error("the rejection waits behind the warnings")
		}
	})
}
