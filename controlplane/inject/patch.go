package inject

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"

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

// Apply returns the top-level fields of a pod, which is JSON, as the patch of a [Decision] changes them.
func Apply(pod []byte, operations []Operation) (fields map[string]json.RawMessage, err error) {
	text, err := json.Marshal(operations)
	if err != nil {
		return nil, err
	}
	patch, err := jsonpatch.DecodePatch(text)
	if err != nil {
		return nil, err
	}
	if text, err = patch.Apply(pod); err != nil {
		return nil, err
	}
	err = json.Unmarshal(text, &fields)
	return fields, err
}
