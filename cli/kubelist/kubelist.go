// Package kubelist lists the objects of a Kubernetes cluster as JSON, for commands that have no Kubernetes types.
package kubelist

import (
	"context"
	"encoding/json"
	"fmt"
	"path"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
)

// versions are tried in order, because another project may have installed an older CRD.
var versions = []string{"v1", "v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"}

// Client adds List to a Kubernetes client.
type Client struct {
	*kube.Client
	// At selects the same cluster.
	At command.Kubernetes
}

// Open prepares a client of a cluster. It sends no request.
func Open(at command.Kubernetes) (Client, error) {
	api, err := kube.Open(apiserver.Config{Kubeconfig: at.Kubeconfig, Context: at.Context})
	return Client{Client: api, At: at}, err
}

// List visits the objects of a resource, PLURAL[.GROUP], in all namespaces. A resource without a CRD has none.
// The name is "KIND NAMESPACE/NAME". The JSON has sorted keys, and neither the status nor records of earlier applies.
func (c Client) List(ctx context.Context, resource string, visit func(name string, object []byte)) error {
	for _, version := range versions {
		served, err := c.listVersion(ctx, schema.ParseGroupResource(resource).WithVersion(version), visit)
		if err != nil {
			return fmt.Errorf("list %s: %w", resource, err)
		}
		if served {
			break
		}
	}
	return nil
}

func (c Client) listVersion(
	ctx context.Context, resource schema.GroupVersionResource, visit func(string, []byte),
) (served bool, err error) {
	options := metav1.ListOptions{Limit: 500}
	for {
		page, err := c.Dynamic().Resource(resource).List(ctx, options)
		if apierrors.IsNotFound(err) && options.Continue == "" {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		for _, item := range page.Items {
			delete(item.Object, "status")
			item.SetManagedFields(nil)
			unstructured.RemoveNestedField(item.Object, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
			object, err := json.Marshal(item.Object)
			if err != nil {
				return false, err
			}
			visit(item.GetKind()+" "+path.Join(item.GetNamespace(), item.GetName()), object)
		}
		options.Continue = page.GetContinue()
		if options.Continue == "" {
			return true, nil
		}
	}
}
