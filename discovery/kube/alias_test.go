package kube

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestExternalNameServiceKeepsItsTarget(t *testing.T) {
	got := compiledService(&config.Compiler{}, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Service", "metadata": map[string]any{"name": "alias", "namespace": "shop"},
		"spec": map[string]any{"type": "ExternalName", "externalName": "api.example.com", "sessionAffinity": "None"},
	}})
	if alias, _ := got.Value.(*mesh.Bypassed); alias == nil || alias.ExternalName != "api.example.com" {
		t.Errorf("got %+v, want an alias of api.example.com", got.Value)
	}
}

// Kubernetes keeps the field when a Service changes its type.
func TestLeftoverExternalNameKeepsAServiceInTheMesh(t *testing.T) {
	got := compiledService(&config.Compiler{}, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Service", "metadata": map[string]any{"name": "web", "namespace": "shop"},
		"spec": map[string]any{"clusterIP": "10.96.0.9", "externalName": "api.example.com", "ports": []any{map[string]any{"port": int64(80)}}},
	}})
	if _, inMesh := got.Value.(*mesh.Service); !inMesh {
		t.Errorf("got %+v, want a Service", got.Value)
	}
}
