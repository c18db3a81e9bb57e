package kubernetes

import (
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// observed holds what the write loops need from the registry's watches and the snapshot does not have, so that they need no
// watches of their own. Every replica fills it, and it is complete when the snapshot is ready.
type observed struct {
	mu         sync.Mutex                       // guards the rest
	namespaces immutable.Map[string, types.UID] // without those that are terminating
	objects    map[mesh.ObjectName]stored       // those of the kinds that get the condition reconcile.ConditionAccepted
}

// stored describes an object as the API server has it.
type stored struct {
	uid        types.UID
	generation int64
	since      time.Time // when this generation arrived
	// condition has no type if the object lacks it. current is whether it is for this generation.
	condition mesh.Condition
	current   bool
	// sent is the condition that was written for this resourceVersion. A CRD without a status never shows it.
	version string
	sent    mesh.Condition
}

// observe is kube.SourceConfig.Observe.
func (o *observed) observe(name mesh.ObjectName, u *unstructured.Unstructured) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case name.Kind == config.KindNamespace:
		if u == nil || u.GetDeletionTimestamp() != nil {
			o.namespaces = o.namespaces.With(nil, name.Name)
		} else if known := o.namespaces.At(name.Name); known == nil || *known != u.GetUID() {
			o.namespaces = o.namespaces.With(map[string]*types.UID{name.Name: new(u.GetUID())})
		}
	case u == nil:
		delete(o.objects, name)
	case reconcile.ConditionType(name.Kind) != "":
		if o.objects == nil {
			o.objects = map[mesh.ObjectName]stored{}
		}
		next, old := storedOf(u), o.objects[name]
		if old.uid == next.uid && old.generation == next.generation {
			next.since = old.since
		}
		o.objects[name] = next
	}
}

func storedOf(u *unstructured.Unstructured) stored {
	out := stored{uid: u.GetUID(), generation: u.GetGeneration(), since: time.Now(), version: u.GetResourceVersion()}
	conditions, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
	for _, condition := range conditions {
		if c, _ := condition.(map[string]any); c["type"] == reconcile.ConditionAccepted {
			out.condition = mesh.Condition{Type: reconcile.ConditionAccepted, True: c["status"] == string(metav1.ConditionTrue)}
			out.condition.Reason, _ = c["reason"].(string)
			out.condition.Message, _ = c["message"].(string)
			out.current = c["observedGeneration"] == out.generation
		}
	}
	return out
}

// activeNamespaces is mcs.Config.Namespaces.
func (o *observed) activeNamespaces() immutable.Map[string, types.UID] {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.namespaces
}

// object returns the zero value for an object that does not exist.
func (o *observed) object(name mesh.ObjectName) stored {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.objects[name]
}

// marked returns the objects that have the condition.
func (o *observed) marked() (names []mesh.ObjectName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name, object := range o.objects {
		if object.condition.Type != "" {
			names = append(names, name)
		}
	}
	return names
}

// noteSent records a write, unless a later version of the object has arrived.
func (o *observed) noteSent(name mesh.ObjectName, version string, sent mesh.Condition) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if object, ok := o.objects[name]; ok && object.version == version {
		object.sent = sent
		o.objects[name] = object
	}
}
