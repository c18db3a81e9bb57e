package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
)

// Scope returns the resources that [ContentsOf] compiles, as far as a cluster serves them.
func (c *Client) Scope(ctx context.Context) ([]schema.GroupVersionResource, error) {
	all, err := c.watchedResources(ctx)
	if err != nil {
		return nil, c.server.Explain(err, "discover the served APIs")
	}
	all = append(all, corev1.SchemeGroupVersion.WithResource("pods"), discoveryv1.SchemeGroupVersion.WithResource("endpointslices"))
	return all, nil
}

// ContentsOf returns what a control plane would learn from an API server with some objects, so a pod with Istio's sidecar counts
// as one without a sidecar. It ignores the kinds that a control plane does not watch, and changes no object.
func ContentsOf(objects []map[string]any, domain mesh.ClusterDomain) *Contents {
	stack := installation.StackOf(objects)
	c, compiler := &Contents{ClusterDomain: domain, IPStack: stack}, &config.Compiler{ClusterDomain: domain, IPStack: stack}
	out := []mesh.Update{settings(nil, compiler)}
	entries, isPod := map[mesh.WorkloadName]entry{}, map[mesh.WorkloadName]bool{}
	endpoints := map[mesh.ServiceName]map[string][]mesh.Listed{}
	for _, object := range objects {
		u := &unstructured.Unstructured{Object: object}
		name := mesh.WorkloadName{Namespace: u.GetNamespace(), Name: u.GetName()}
		switch kind := kindOf(u); {
		case kind == "Pod":
			p := typedAs[corev1.Pod](object)
			c.notePod(p)
			if w := workloadOf(p, "", stack); w != nil && isWorkload(p) {
				out, isPod[name] = append(out, mesh.SetWorkload{Workload: w}), true
			}
		case kind == "EndpointSlice":
			slice := typedAs[discoveryv1.EndpointSlice](object)
			if service := serviceOf(slice, stack); service.Name != "" {
				if endpoints[service] == nil {
					endpoints[service] = map[string][]mesh.Listed{}
				}
				endpoints[service][slice.Name] = endpointsOf(slice)
			}
		case kind == config.KindNamespace:
			out = append(out, contextUpdates(namespaceResource.WithVersion("v1"), name.Name, u)...)
		case kind == "GatewayClass":
			out = append(out, contextUpdates(gatewayClassResource.WithVersion("v1"), name.Name, u)...)
		case kind == config.KindWorkloadEntry:
			c.noteEntry(u)
			entries[name] = entryOf(compiler, u.DeepCopy())
		case kind == config.KindService, slices.Contains(groups, u.GroupVersionKind().Group):
			out, c.Reported = append(out, compiled(compiler, u.DeepCopy())), append(c.Reported, reported(u)...)
		}
	}
	for service, bySlice := range endpoints {
		out = append(out, mesh.SetEndpoints{Service: service, Endpoints: merged(bySlice, stack)})
	}
	for name, e := range entries {
		out = append(out, e.updates(name, isPod[name])...)
	}
	c.Updates = out
	return c
}

// typedAs converts an object that an API server has validated.
func typedAs[T any](object map[string]any) *T {
	out := new(T)
	text, _ := json.Marshal(object) // the converter for unstructured objects rejects json.Number and structs
	_ = json.Unmarshal(text, out)
	return out
}
