// Package manifest puts sidecars into the pods that files of Kubernetes' objects describe, as package webhook does when pods are made.
package manifest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	kubeyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
)

// templates says where objects of a kind describe a pod.
var templates = map[string][]string{
	"Pod":         {},
	"Deployment":  {"spec", "template"},
	"StatefulSet": {"spec", "template"},
	"DaemonSet":   {"spec", "template"},
	"ReplicaSet":  {"spec", "template"},
	"Job":         {"spec", "template"},
	"CronJob":     {"spec", "jobTemplate", "spec", "template"},

	"ReplicationController": {"spec", "template"},
}

// Result is what became of one object that describes a pod.
type Result struct {
	Object string // Kind NAMESPACE/NAME
	// Left says why it is as it was; empty: it has a sidecar now.
	Left string
}

// Inject puts sidecars into the pods that YAML or JSON documents describe. All others are in the output as they came.
func Inject(documents []byte, c inject.Config) (out []byte, results []Result, err error) {
	reader := kubeyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(documents)))
	for n := 1; ; n++ {
		document, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return out, results, nil
		} else if err != nil {
			return nil, nil, fmt.Errorf("read document %d: %w", n, err)
		}
		changed, of, err := one(document, c)
		if err != nil {
			return nil, nil, fmt.Errorf("document %d: %w", n, err)
		}
		if len(out) > 0 {
			out = append(out, "---\n"...)
		}
		out, results = append(out, changed...), append(results, of...)
		if out[len(out)-1] != '\n' {
			out = append(out, '\n')
		}
	}
}

// one is Inject of one document.
func one(document []byte, c inject.Config) ([]byte, []Result, error) {
	text, err := yaml.YAMLToJSON(document)
	if err != nil {
		return nil, nil, err
	}
	var object map[string]any
	if err := json.Unmarshal(text, &object); err != nil {
		return nil, nil, fmt.Errorf("not a Kubernetes object: %w", err)
	}
	all := []any{object}
	if items, ok := object["items"].([]any); ok && object["kind"] == "List" {
		all = items
	}
	var results []Result
	changed := false
	for _, each := range all {
		o, _ := each.(map[string]any)
		r, err := into(o, c)
		if err != nil {
			return nil, nil, err
		}
		if r != nil {
			results = append(results, *r)
			changed = changed || r.Left == ""
		}
	}
	if !changed {
		return document, results, nil
	}
	out, err := yaml.Marshal(object)
	return out, results, err
}

// into changes an object that describes a pod; the result is nil for any other.
func into(object map[string]any, c inject.Config) (*Result, error) {
	kind, _ := object["kind"].(string)
	path, known := templates[kind]
	if !known {
		return nil, nil
	}
	meta, _ := object["metadata"].(map[string]any)
	name, _ := meta["name"].(string)
	namespace, _ := meta["namespace"].(string)
	out := &Result{Object: kind + " " + name}
	if namespace != "" {
		out.Object = kind + " " + namespace + "/" + name
	}
	template := object
	for _, field := range path {
		template, _ = template[field].(map[string]any)
	}
	text, err := json.Marshal(template)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", out.Object, err)
	}
	var pod corev1.Pod
	if err := json.Unmarshal(text, &pod); err != nil {
		return nil, fmt.Errorf("%s: read the pod template: %w", out.Object, err)
	}
	if len(pod.Spec.Containers) == 0 {
		return nil, fmt.Errorf("%s: the pod has no containers", out.Object)
	}
	if out.Left = inject.Skips(&pod, namespace); out.Left != "" {
		return out, nil
	}
	changes, err := inject.Pod(&pod, c)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("%s: %w", out.Object, err), hint.Of(err))
	}
	after, err := apply(text, changes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", out.Object, err)
	}
	clear(template)
	return out, json.Unmarshal(after, &template)
}

func apply(document []byte, changes []inject.Operation) ([]byte, error) {
	text, err := json.Marshal(changes)
	if err != nil {
		return nil, err
	}
	patch, err := jsonpatch.DecodePatch(text)
	if err != nil {
		return nil, err
	}
	return patch.Apply(document)
}
