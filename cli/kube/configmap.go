package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// ConfigMap returns the data of a ConfigMap, or nil if it does not exist.
func (c *Client) ConfigMap(ctx context.Context, namespace, name string) (map[string]string, error) {
	var found corev1.ConfigMap
	err := c.server.Core().Get().Namespace(namespace).Resource("configmaps").Name(name).Do(ctx).Into(&found)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, c.server.Explain(err, "read ConfigMap "+namespace+"/"+name)
	}
	return found.Data, nil
}
