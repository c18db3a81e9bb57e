package kubelist

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// toolNamespaces are where monitoring tools usually run, the preferred one first.
var toolNamespaces = []string{mesh.SystemNamespace, "istio-system", "monitoring", "observability"}

// FindPod returns a ready pod that declares the port and has the label app.kubernetes.io/name or app with the given value.
// The name is empty if there is none. An empty namespace means all that the user may list.
func (c Client) FindPod(ctx context.Context, namespace, app string, port int) (foundIn, name string, err error) {
	pods, err := c.podsOf(ctx, namespace, app)
	if apierrors.IsForbidden(err) && namespace == "" {
		err = nil
		for _, usual := range toolNamespaces {
			more, _ := c.podsOf(ctx, usual, app) // the user may be allowed in only some
			pods = append(pods, more...)
		}
	}
	if err != nil {
		code := exit.CodeUnreachable
		if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
			code = exit.CodeNotAllowed
		}
		err = hint.Code(fmt.Errorf("look for %s: %w", app, err), code)
		return "", "", hint.Wrap(err, "check that kubectl get pods works, or pass --url")
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !serves(&p, port) })
	if len(pods) == 0 {
		return "", "", nil
	}
	rank := func(p corev1.Pod) uint { return uint(slices.Index(toolNamespaces, p.Namespace)) } // other namespaces come last
	best := slices.MinFunc(pods, func(a, b corev1.Pod) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return best.Namespace, best.Name, nil
}

func (c Client) podsOf(ctx context.Context, namespace, app string) (pods []corev1.Pod, err error) {
	api := c.Dynamic().Resource(corev1.SchemeGroupVersion.WithResource("pods")).Namespace(namespace)
	for _, label := range []string{"app.kubernetes.io/name", "app"} {
		list, err := api.List(ctx, metav1.ListOptions{LabelSelector: label + "=" + app})
		if err != nil {
			return nil, err
		}
		for _, item := range list.Items {
			var pod corev1.Pod
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &pod); err != nil {
				return nil, err
			}
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// serves tells a tool's server from its other components, which often have the same label.
func serves(p *corev1.Pod, port int) bool {
	ready := slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
	return ready && p.DeletionTimestamp == nil && slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return int(p.ContainerPort) == port })
	})
}
