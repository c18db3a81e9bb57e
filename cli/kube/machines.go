package kube

import (
	"context"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
)

// Machines returns the names of the machines that have registered a workload, sorted.
func (c *Client) Machines(ctx context.Context) ([]string, error) {
	resource, err := registry.ResourceOf(config.KindWorkloadEntry)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	err = apiserver.EachOf(ctx, c.server.Dynamic.Resource(resource), func(u *unstructured.Unstructured) error {
		if name := u.GetAnnotations()[config.AnnotationMachine]; name != "" {
			names[name] = true
		}
		return nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, c.server.Explain(err, "list "+resource.Resource)
	}
	return slices.Sorted(maps.Keys(names)), nil
}
