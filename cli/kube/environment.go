package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// CheckEnvironment checks the network plugin and the container runtimes for the installation in documents. It returns checks only
// for those that the cluster uses and the client may read.
func (c *Client) CheckEnvironment(ctx context.Context, documents []byte) []health.Check {
	all, _ := parse(documents) // they only tell whether the CNI plugin is enabled
	var checks []health.Check
	if settings := c.ciliumConfig(ctx); settings != nil {
		checks = append(checks, judgeCilium(settings, hasCNI(all)))
	}
	return append(checks, c.checkSandboxes(ctx)...)
}

// ciliumConfig returns Cilium's settings, or nil. Cilium may be installed in any namespace, but a ConfigMap counts only next to
// Cilium's DaemonSet, or in kube-system: anyone may create one of that name.
func (c *Client) ciliumConfig(ctx context.Context) map[string]string {
	const name = "cilium-config"
	if settings, _ := c.ConfigMap(ctx, metav1.NamespaceSystem, name); settings != nil {
		return settings
	}
	var found corev1.ConfigMapList
	_ = c.server.Core().Get().Resource("configmaps").VersionedParams(&metav1.ListOptions{FieldSelector: "metadata.name=" + name}, metav1.ParameterCodec).Do(ctx).Into(&found)
	for _, m := range found.Items {
		if agent, _ := c.live(ctx, reference{"apps/v1", "DaemonSet", m.Namespace, "cilium"}.object()); agent != nil {
			return m.Data
		}
	}
	return nil
}

// judgeCilium applies https://docs.cilium.io/en/stable/network/servicemesh/istio/, which holds for any sidecar mesh.
func judgeCilium(settings map[string]string, cni bool) health.Check {
	on := func(key string) bool {
		return slices.Contains([]string{"true", "strict"}, strings.ToLower(settings[key]))
	}
	switch {
	case (on("kube-proxy-replacement") || on("bpf-lb-sock")) && !on("bpf-lb-sock-hostns-only"):
		return health.Check{ID: "cilium", Status: health.Fail,
			Message: "Cilium's socket load balancing replaces cluster IPs before sidecars see them, so requests to Services bypass routing and mTLS",
			Hint:    "set Cilium's Helm value socketLB.hostNamespaceOnly=true (bpf-lb-sock-hostns-only in cilium-config), and restart its agents"}
	case cni && on("cni-exclusive"):
		return health.Check{ID: "cilium", Status: health.Fail, Message: "Cilium removes other CNI plugins from the nodes' configuration, including that of Isthmus",
			Hint: "set Cilium's Helm value cni.exclusive=false, and restart its agents"}
	}
	return health.Check{ID: "cilium", Status: health.OK, Message: "Cilium's settings are compatible with sidecars"}
}

// checkSandboxes reports pods that combine a sidecar with gVisor, whose network stack has no nftables.
func (c *Client) checkSandboxes(ctx context.Context) []health.Check {
	classes, err := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "node.k8s.io", Version: "v1", Resource: "runtimeclasses"}).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	var sandboxes, pods []string
	for _, class := range classes.Items {
		if handler, _, _ := unstructured.NestedString(class.Object, "handler"); strings.Contains(handler, "runsc") || strings.Contains(handler, "gvisor") {
			sandboxes = append(sandboxes, class.GetName())
		}
	}
	if len(sandboxes) == 0 {
		return nil
	}
	_ = c.eachInjectedPod(ctx, func(p *corev1.Pod) { // the general statement below holds without the list
		if p.Spec.RuntimeClassName != nil && slices.Contains(sandboxes, *p.Spec.RuntimeClassName) {
			pods = append(pods, p.Namespace+"/"+p.Name)
		}
	})
	if len(pods) > 0 {
		return []health.Check{{ID: "runtime", Status: health.Warn, Message: "gVisor has no nftables, so sidecars cannot work in " + hint.Several(pods, 3),
			Hint: "remove runtimeClassName from these pods, or label them " + labelInject + "=disabled"}}
	}
	return []health.Check{{ID: "runtime", Status: health.OK, Message: "pods with RuntimeClass " + strings.Join(sandboxes, " or ") + " run in gVisor and cannot have sidecars"}}
}
