package kube

import (
	"context"
	"fmt"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// cniNamespaceAnnotation is on the injection webhook's configuration while the CNI plugin is enabled. A DaemonSet's name
// would not do, since any namespace can have one of that name.
const cniNamespaceAnnotation = "isthmus.dev/cni-namespace"

// cniNamespace returns the namespace of the CNI node agents, or "" if the plugin is disabled.
func (c *Client) cniNamespace(ctx context.Context) (string, error) {
	var config admissionregistrationv1.MutatingWebhookConfiguration
	err := c.server.API(admissionregistrationv1.SchemeGroupVersion).Get().Resource("mutatingwebhookconfigurations").Name(WebhookName).Do(ctx).Into(&config)
	if err != nil && !apierrors.IsNotFound(err) {
		return "", c.server.Explain(err, "get the injection webhook of "+mesh.SystemNamespace)
	}
	return config.Annotations[cniNamespaceAnnotation], nil
}

// lookCNI reports whether every node has a ready CNI node agent. It replaces the check of the namespaces' Pod Security levels.
func (c *Client) lookCNI(ctx context.Context, namespace string) (health.Check, error) {
	daemonSets := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "daemonsets"})
	name := "DaemonSet " + namespace + "/" + mesh.CNIDaemonSet
	set, err := daemonSets.Namespace(namespace).Get(ctx, mesh.CNIDaemonSet, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return health.Check{ID: "pod-security", Status: health.Fail, Message: "new pods with a sidecar cannot start, because they wait for the CNI plugin and " + name + " is missing",
			Hint: "restore it with isthmus upgrade or helm upgrade"}, nil
	} else if err != nil {
		return health.Check{}, c.server.Explain(err, "get "+name)
	}
	ready, _, _ := unstructured.NestedInt64(set.Object, "status", "numberReady")
	nodes, _, _ := unstructured.NestedInt64(set.Object, "status", "desiredNumberScheduled")
	if ready < nodes || nodes == 0 {
		return health.Check{ID: "pod-security", Status: health.Warn,
			Message: fmt.Sprintf("the CNI plugin is ready on %d of %d nodes; new pods with a sidecar may wait on the others", ready, nodes),
			Hint:    "see the events in kubectl -n " + namespace + " describe daemonset,pods -l app.kubernetes.io/name=isthmus,app.kubernetes.io/component=cni"}, nil
	}
	return health.Check{ID: "pod-security", Status: health.OK, Message: "the CNI plugin is ready on every node, so sidecars meet every Pod Security level"}, nil
}
