package gatewayapi

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// notInherited are the prefixes of labels and annotations that describe the Gateway object itself. On a copy, deployment
// tools would prune or adopt the object, and Istio would inject its own proxy.
var notInherited = []string{
	"kubectl.kubernetes.io/", "applyset.kubernetes.io/", "argocd.argoproj.io/", "kapp.k14s.io/", "meta.helm.sh/",
	"gateway.networking.k8s.io/", "gateway.istio.io/", "istio.io/rev",
}

// infrastructureOf returns the labels and annotations for a Gateway's objects. As in Istio, each of the two falls back on
// the Gateway's own, where users request an internal load balancer.
func infrastructureOf(gateway *unstructured.Unstructured) *gatewayv1.GatewayInfrastructure {
	out := field[gatewayv1.GatewaySpec](gateway, "spec").Infrastructure
	if out == nil {
		out = &gatewayv1.GatewayInfrastructure{}
	}
	if out.Labels == nil {
		out.Labels = inherit[gatewayv1.LabelKey, gatewayv1.LabelValue](gateway.GetLabels())
	}
	if out.Annotations == nil {
		out.Annotations = inherit[gatewayv1.AnnotationKey, gatewayv1.AnnotationValue](gateway.GetAnnotations())
	}
	return out
}

func inherit[K, V ~string](own map[string]string) map[K]V {
	out := map[K]V{}
	for key, value := range own {
		if !slices.ContainsFunc(notInherited, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			out[K(key)] = V(value)
		}
	}
	return out
}
