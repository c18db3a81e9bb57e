package inject

import (
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/json"

	"isthmus.dev/isthmus/mesh"
)

// patch collects the changes to a pod and the warnings about it. Its methods compare with the unchanged pod, so changes
// inside containers must precede those that add, move or remove containers.
type patch struct {
	pod        *corev1.Pod
	operations []Operation
	warnings   []string
}

// set adds or replaces a field, or inserts into a list.
func (p *patch) set(path string, value any) {
	p.operations = append(p.operations, Operation{Op: "add", Path: path, Value: value})
}

func (p *patch) remove(path string) {
	p.operations = append(p.operations, Operation{Op: "remove", Path: path})
}

// removeFunc removes the matching items of the list at path.
func removeFunc[T any](p *patch, path string, list []T, matches func(T) bool) {
	for i, item := range slices.Backward(list) {
		if matches(item) {
			p.remove(fmt.Sprintf("%s/%d", path, i))
		}
	}
}

// prepend puts values at the start of a list, which may be absent if it is empty.
func (p *patch) prepend(path string, empty bool, values ...any) {
	if empty {
		p.set(path, values)
		return
	}
	for i, value := range values {
		p.set(fmt.Sprintf("%s/%d", path, i), value)
	}
}

func (p *patch) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

const annotationsPath = "/metadata/annotations"

func annotationPath(key string) string {
	return annotationsPath + "/" + strings.ReplaceAll(strings.ReplaceAll(key, "~", "~0"), "/", "~1")
}

func (p *patch) annotate(key, value string) {
	if old, ok := p.pod.Annotations[key]; ok && old == value {
		return
	}
	if len(p.pod.Annotations) == 0 && !slices.ContainsFunc(p.operations, func(o Operation) bool { return o.Path == annotationsPath }) {
		if reflect.ValueOf(p.pod.ObjectMeta).IsZero() {
			p.set("/metadata", struct{}{})
		}
		p.set(annotationsPath, struct{}{})
	}
	p.set(annotationPath(key), value)
}

func (p *patch) unannotate(key string) {
	if _, ok := p.pod.Annotations[key]; ok {
		p.remove(annotationPath(key))
	}
}

const containersPath, initContainersPath = "/spec/containers", "/spec/initContainers"

// containers yields the pod's containers and init containers, other than the injected ones, with their JSON pointers.
func containers(p *corev1.Pod) iter.Seq2[string, *corev1.Container] {
	return func(yield func(string, *corev1.Container) bool) {
		for _, list := range []struct {
			path string
			all  []corev1.Container
		}{{containersPath, p.Spec.Containers}, {initContainersPath, p.Spec.InitContainers}} {
			for i := range list.all {
				if c := &list.all[i]; !isInjected(*c) && !yield(fmt.Sprintf("%s/%d", list.path, i), c) {
					return
				}
			}
		}
	}
}

func isInjected(c corev1.Container) bool {
	return c.Name == mesh.SidecarContainer || c.Name == initContainer
}

// Apply returns a pod as decoded JSON, changed by the patch of a [Decision]. It changes a map in place. The values that it adds
// keep their Go types, which are smaller than maps, and must be encoded as JSON to be read.
func Apply(pod any, patch []Operation) (map[string]any, error) {
	out, _ := asTree(pod).(map[string]any)
	for _, o := range patch {
		ok := true
		if o.Op == "move" {
			_, o.Value, ok = edit(out, o.From, "remove", nil)
		}
		if _, _, done := edit(out, o.Path, o.Op, o.Value); !ok || !done {
			return nil, fmt.Errorf("%s operation does not apply: doc is missing path: %q: missing value", o.Op, o.Path)
		}
	}
	return out, nil
}

// edit removes the value at a JSON pointer, or for any other op adds one. ok is false if the pointer leads nowhere.
func edit(node any, pointer, op string, value any) (edited, removed any, ok bool) {
	key, _, nested := strings.Cut(pointer[1:], "/")
	rest := pointer[1+len(key):]
	switch n := asTree(node).(type) {
	case map[string]any:
		key = strings.ReplaceAll(strings.ReplaceAll(key, "~1", "/"), "~0", "~")
		switch old, exists := n[key]; {
		case nested:
			n[key], removed, ok = edit(old, rest, op, value)
		case op == "remove":
			delete(n, key)
			removed, ok = old, exists
		default:
			n[key], ok = value, true
		}
		return n, removed, ok
	case []any:
		i, err := strconv.Atoi(key)
		if key == "-" {
			i, err = len(n), nil
		}
		switch {
		case err != nil || i < 0 || i > len(n):
		case !nested && op != "remove":
			n, ok = slices.Insert(n, i, value), true
		case i == len(n):
		case nested:
			n[i], removed, ok = edit(n[i], rest, op, value)
		default:
			removed, ok = n[i], true
			n = slices.Delete(n, i, i+1)
		}
		return n, removed, ok
	}
	return node, nil, false
}

// asTree converts a Go value to decoded JSON, unless it is a map or a list of that form.
func asTree(value any) (out any) {
	switch value.(type) {
	case map[string]any, []any:
		return value
	}
	text, _ := json.Marshal(value) // Kubernetes' types always encode
	_ = json.Unmarshal(text, &out)
	return out
}
