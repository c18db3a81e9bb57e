package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/deploy/installation"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Remove deletes objects that documents name, the last made first, and waits until they are gone. Each is told of that was there.
func (c *Client) Remove(ctx context.Context, documents []byte, each func(object string)) error {
	all, err := parse(documents)
	if err != nil {
		return err
	}
	return c.removeAll(ctx, all, each)
}

// removalStage orders the deletion of objects. Webhooks go first, or they would block new pods. RBAC objects and ConfigMaps outlive
// the pods that use them while they shut down: the CNI plugin cleans its node, and the leader saves its state.
func removalStage(u *unstructured.Unstructured) int {
	switch u.GetKind() {
	case "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration":
		return 0
	case "Deployment", "DaemonSet", "HorizontalPodAutoscaler", "PodDisruptionBudget", "Service":
		return 1
	}
	return 2
}

const removalStages = 3

// removeAll deletes objects stage by stage, and waits after each stage until its objects and their pods are gone.
func (c *Client) removeAll(ctx context.Context, all []*unstructured.Unstructured, each func(object string)) error {
	foreground := metav1.DeletePropagationForeground
	for stage := range removalStages {
		var gone []*unstructured.Unstructured
		for _, u := range slices.Backward(all) {
			if removalStage(u) != stage || slices.ContainsFunc(gone, func(g *unstructured.Unstructured) bool { return referenceTo(g).same(referenceTo(u)) }) {
				continue
			}
			api, err := c.locate(ctx, u)
			if err == nil {
				err = api.Delete(ctx, u.GetName(), metav1.DeleteOptions{PropagationPolicy: &foreground})
			}
			if apierrors.IsNotFound(err) || errors.Is(err, errKindNotServed) {
				continue
			} else if err != nil {
				return c.server.Explain(err, "delete "+nameOf(u))
			}
			each(nameOf(u))
			gone = append(gone, u)
		}
		if err := c.awaitGone(ctx, gone...); err != nil {
			return err
		}
	}
	return nil
}

// awaitGone waits until objects that are deleted do not exist any more.
func (c *Client) awaitGone(ctx context.Context, all ...*unstructured.Unstructured) error {
	for len(all) > 0 {
		found, err := c.live(ctx, all[0])
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			return hint.Wrap(hint.Code(fmt.Errorf("%s is not deleted yet", nameOf(all[0])), "timeout"),
				"look for finalizers on it, and for pods on unreachable nodes; then run the command again")
		case err != nil:
			return err
		case found == nil:
			all = all[1:]
		default:
			backoff.Sleep(ctx, 100*time.Millisecond)
		}
	}
	return nil
}

// Sidecars returns the running and pending pods that have an injected proxy.
func (c *Client) Sidecars(ctx context.Context) ([]installation.Pod, error) {
	var out []installation.Pod
	err := c.eachInjectedPod(ctx, func(p *corev1.Pod) {
		pod := installation.Pod{Namespace: p.Namespace, Name: p.Name, TemplateHash: p.Labels["pod-template-hash"]}
		if owner := metav1.GetControllerOf(p); owner != nil {
			pod.OwnerKind, pod.Owner = owner.Kind, owner.Name
		}
		for _, container := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			if container.Name == mesh.SidecarContainer || container.Name == "istio-proxy" && !registry.HasSidecar(p) {
				pod.ProxyImage = container.Image
			}
		}
		out = append(out, pod)
	})
	return out, err
}

func (c *Client) eachInjectedPod(ctx context.Context, visit func(*corev1.Pod)) error {
	options := &metav1.ListOptions{Limit: 500, FieldSelector: "status.phase!=Succeeded,status.phase!=Failed,metadata.namespace!=" + mesh.SystemNamespace}
	for {
		var pods corev1.PodList
		if err := c.server.Core().Get().Resource("pods").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&pods); err != nil {
			return c.server.Explain(err, "list pods")
		}
		for i := range pods.Items {
			if p := &pods.Items[i]; p.DeletionTimestamp == nil && (registry.HasSidecar(p) || mountsProxyToken(p)) {
				visit(p)
			}
		}
		if options.Continue = pods.Continue; options.Continue == "" {
			return nil
		}
	}
}

// mountsProxyToken recognises injected gateways, whose container has another name than a sidecar.
func mountsProxyToken(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool {
			return s.ServiceAccountToken != nil && s.ServiceAccountToken.Audience == mesh.TokenAudience
		})
	})
}

// Purge deletes what a control plane has written by itself: its state, with the namespace that it is in, and by whom sidecars know it. The
// definitions of APIs go as well that were installed and that nobody uses.
func (c *Client) Purge(ctx context.Context, each func(object string)) error {
	imports, err := c.ownImports(ctx)
	if err != nil {
		return err
	}
	if err := c.removeAll(ctx, imports, each); err != nil { // they own the derived Services, and would keep their CRD in use
		return err
	}
	held, err := c.server.Dynamic.Resource(corev1.SchemeGroupVersion.WithResource("services")).List(ctx, metav1.ListOptions{LabelSelector: mesh.LabelImport})
	if err != nil {
		return c.server.Explain(err, "list the Services of withdrawn imports")
	}
	for i := range held.Items {
		if err := c.removeAll(ctx, []*unstructured.Unstructured{&held.Items[i]}, each); err != nil {
			return err
		}
	}
	if err := c.removeGatewayClass(ctx, each); err != nil {
		return err
	}
	if err := c.undefine(ctx, each); err != nil {
		return err
	}
	maps := c.server.Dynamic.Resource(corev1.SchemeGroupVersion.WithResource("configmaps"))
	all, err := maps.List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/managed-by=" + registry.FieldManager})
	if err != nil {
		return c.server.Explain(err, "list ConfigMaps")
	}
	for i := range all.Items {
		u := &all.Items[i]
		if err := maps.Namespace(u.GetNamespace()).Delete(ctx, u.GetName(), metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return c.server.Explain(err, "delete "+nameOf(u))
		}
		each(nameOf(u))
	}
	return c.Remove(ctx, []byte("apiVersion: v1\nkind: Namespace\nmetadata: {name: "+mesh.SystemNamespace+"}"), each)
}

// removeGatewayClass deletes the GatewayClasses that the provisioner created, which would keep their CRD in use.
func (c *Client) removeGatewayClass(ctx context.Context, each func(object string)) error {
	classes := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "gateway.networking.k8s.io", Version: "v1", Resource: "gatewayclasses"})
	var ours []*unstructured.Unstructured
	for _, name := range []string{mesh.DefaultGatewayClass, "istio"} {
		class, err := classes.Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return c.server.Explain(err, "read GatewayClass "+name)
		}
		if controller, _, _ := unstructured.NestedString(class.Object, "spec", "controllerName"); controller == mesh.GatewayController {
			ours = append(ours, class)
		}
	}
	return c.removeAll(ctx, ours, each)
}

// undefine deletes the definitions that install has made, but for those of which there are objects: they would go with them.
// The CRDs of the Gateway API only work as a set, so an object of one keeps them all.
func (c *Client) undefine(ctx context.Context, each func(object string)) error {
	gateway, _ := config.KindNamed(config.KindAPIGateway)
	definitions := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"})
	all, err := definitions.List(ctx, metav1.ListOptions{LabelSelector: definedBy + "=" + installer})
	if err != nil {
		return c.server.Explain(err, "list CRDs")
	}
	var gone, gatewayAPI []*unstructured.Unstructured
	groupInUse := map[string]bool{}
	for i := range all.Items {
		u := &all.Items[i]
		group, _, _ := unstructured.NestedString(u.Object, "spec", "group")
		plural, _, _ := unstructured.NestedString(u.Object, "spec", "names", "plural")
		stored, _, _ := unstructured.NestedStringSlice(u.Object, "status", "storedVersions")
		if len(stored) > 0 {
			used, err := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: group, Version: stored[len(stored)-1], Resource: plural}).List(ctx, metav1.ListOptions{Limit: 1})
			if err != nil && !apierrors.IsNotFound(err) {
				return c.server.Explain(err, "list the objects of "+u.GetName())
			} else if err == nil && len(used.Items) > 0 {
				groupInUse[group] = true
				continue
			}
		}
		if group == gateway.Group {
			gatewayAPI = append(gatewayAPI, u)
		} else {
			gone = append(gone, u)
		}
	}
	if !groupInUse[gateway.Group] {
		gone = append(gone, gatewayAPI...)
	}
	for _, u := range gone {
		if err := definitions.Delete(ctx, u.GetName(), metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return c.server.Explain(err, "delete "+nameOf(u))
		}
		each(nameOf(u))
	}
	return c.awaitGone(ctx, gone...)
}
