package kube

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// inForce compiles a stored object. If it is invalid, its last valid version stays in force.
func (s *Source) inForce(by *config.Compiler, u *unstructured.Unstructured) mesh.SetObject {
	stored := compiled(by, u)
	// Kubernetes validates Services itself, and a WorkloadGroup configures no proxy.
	if _, known := usedKinds[stored.Name.Kind]; !known || stored.Name.Kind == config.KindService || stored.Name.Kind == config.KindWorkloadGroup {
		return stored
	}
	if !config.HasError(stored.Findings) {
		if text, err := json.Marshal(authored(u)); err == nil { // it was decoded from JSON
			s.valid.put(stored.Name, string(u.GetUID()), versionOf(u), text)
		}
		return stored
	}
	previous := &unstructured.Unstructured{}
	if text := s.valid.get(stored.Name, string(u.GetUID())); text == nil || previous.UnmarshalJSON(text) != nil {
		return stored
	}
	previous.SetCreationTimestamp(u.GetCreationTimestamp())
	valid := compiled(by, previous)
	if config.HasError(valid.Findings) { // only the release that wrote it accepted it
		return stored
	}
	valid.Findings = slices.Insert(slices.DeleteFunc(stored.Findings, func(f mesh.Finding) bool { return f.Code == mesh.CodeClosed }), 0, mesh.Finding{
		Code: mesh.CodeLastValid, Level: mesh.LevelWarning, Object: stored.Name.String(), Path: "spec",
		Message: "the stored object is invalid, so its last valid version stays in force", Fix: "correct the object, or delete it",
	})
	return valid
}

// authored returns an object without what the API server, controllers and kubectl add to it.
func authored(u *unstructured.Unstructured) map[string]any {
	out := &unstructured.Unstructured{Object: map[string]any{}}
	if spec, ok := u.Object["spec"]; ok {
		out.Object["spec"] = spec
	}
	out.SetGroupVersionKind(u.GroupVersionKind())
	out.SetNamespace(u.GetNamespace())
	out.SetName(u.GetName())
	out.SetLabels(u.GetLabels())
	annotations := u.GetAnnotations()
	if delete(annotations, corev1.LastAppliedConfigAnnotation); len(annotations) > 0 {
		out.SetAnnotations(annotations)
	}
	return out.Object
}
