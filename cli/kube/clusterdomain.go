package kube

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// installedDomain returns the cluster domain that the control plane runs with. It is empty if Isthmus is not installed or the
// user may not read its Deployment: analysis needs neither.
func (c *Client) installedDomain(ctx context.Context) mesh.ClusterDomain {
	return domainIn(installedArgs(ctx, c))
}

// installedWith is installedDomain, and also returns the IP stack. Where it may not read the installation, the Services of the
// namespace show the stack.
func installedWith(ctx context.Context, c *Client, namespace string) (mesh.ClusterDomain, ipstack.Stack) {
	args := installedArgs(ctx, c)
	if primary := installation.PrimaryAddress(ctx, c.Object); primary.IsValid() {
		return domainIn(args), ipstack.Of(primary, slices.Contains(args, "--dual-stack"))
	}
	var services corev1.ServiceList
	_ = c.server.Core().Get().Namespace(namespace).Resource("services").Do(ctx).Into(&services) // reading them later reports an error
	has := func(family corev1.IPFamily) bool {
		return slices.ContainsFunc(services.Items, func(s corev1.Service) bool { return slices.Contains(s.Spec.IPFamilies, family) })
	}
	switch v4, v6 := has(corev1.IPv4Protocol), has(corev1.IPv6Protocol); {
	case v4 == v6:
		return domainIn(args), ipstack.Dual
	case v6:
		return domainIn(args), ipstack.IPv6
	}
	return domainIn(args), ipstack.IPv4
}

func installedArgs(ctx context.Context, c *Client) (all []string) {
	deployments := c.server.Dynamic.Resource(schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"})
	deployment, err := deployments.Namespace(mesh.SystemNamespace).Get(ctx, "isthmus-controlplane", metav1.GetOptions{})
	if err != nil {
		return nil
	}
	containers, _, _ := unstructured.NestedSlice(deployment.Object, "spec", "template", "spec", "containers")
	for _, container := range containers {
		fields, _ := container.(map[string]any)
		args, _, _ := unstructured.NestedStringSlice(fields, "args")
		all = append(all, args...)
	}
	return all
}

func domainIn(args []string) (domain mesh.ClusterDomain) {
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "--cluster-domain="); ok && domain.UnmarshalText([]byte(name)) == nil {
			return domain
		}
	}
	return ""
}
