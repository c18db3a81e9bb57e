package kube

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/mesh"
)

// Inventory lists the objects that a control plane watches, and more resources, each written as PLURAL.VERSION.GROUP.
// A resource that the cluster does not serve has no objects.
func (c *Client) Inventory(ctx context.Context, more ...string) (out istioinstall.Inventory, err error) {
	all, err := resources(ctx, c.connection)
	if err != nil {
		return out, explain(err, c.connection.Host, "discover the served APIs")
	}
	all = append(all, gatewayContext(all)...)
	for _, name := range append([]string{"pods.v1.", "endpointslices.v1.discovery.k8s.io"}, more...) {
		resource, _ := schema.ParseResourceArg(name)
		if resource == nil {
			return out, fmt.Errorf("resource %q is not PLURAL.VERSION.GROUP", name)
		}
		all = append(all, *resource)
	}
	for _, resource := range all {
		err := eachOf(ctx, c.dynamic.Resource(resource), func(u *unstructured.Unstructured) error {
			u.SetManagedFields(nil)
			unstructured.RemoveNestedField(u.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
			unstructured.RemoveNestedField(u.Object, "status", "containerStatuses")
			unstructured.RemoveNestedField(u.Object, "status", "initContainerStatuses")
			out.Objects = append(out.Objects, u.Object)
			return nil
		})
		if apierrors.IsForbidden(err) {
			out.Denied = append(out.Denied, resource.GroupResource().String())
		} else if err != nil && !apierrors.IsNotFound(err) {
			return out, explain(err, c.connection.Host, "list "+resource.Resource)
		}
	}
	out.ClusterDomain = string(c.installedDomain(ctx))
	return out, nil
}

// ContentsOf returns what a control plane would learn from an API server with some objects, so a pod with Istio's sidecar counts
// as one without a sidecar. It ignores the kinds that a control plane does not watch, and changes no object.
func ContentsOf(objects []map[string]any, domain mesh.ClusterDomain) *Contents {
	c := &Contents{ClusterDomain: domain}
	out, compiler := []mesh.Update{settings(nil, domain)}, &config.Compiler{ClusterDomain: domain}
	entries, isPod := map[mesh.WorkloadName]entry{}, map[mesh.WorkloadName]bool{}
	endpoints := map[mesh.ServiceName]map[string][]mesh.Listed{}
	for _, object := range objects {
		u := &unstructured.Unstructured{Object: object}
		name := mesh.WorkloadName{Namespace: u.GetNamespace(), Name: u.GetName()}
		switch kind := kindOf(u); {
		case kind == "Pod":
			p := typedAs[corev1.Pod](object)
			c.notePod(p)
			if w := workloadOf(p, ""); w != nil && isWorkload(p) {
				out, isPod[name] = append(out, mesh.SetWorkload{Workload: w}), true
			}
		case kind == "EndpointSlice":
			slice := typedAs[discoveryv1.EndpointSlice](object)
			if service := serviceOf(slice); service.Name != "" {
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
		out = append(out, mesh.SetEndpoints{Service: service, Endpoints: merged(bySlice)})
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
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(object, out)
	return out
}
