package kube

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	meshsettings "isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/istiotrust"
)

func (c *Contents) notePod(p *corev1.Pod) {
	if role := migrationRole(p); role != istio.None {
		c.Meshed = append(c.Meshed, istio.Pod{Namespace: p.Namespace, Name: p.Name, Role: role})
	}
}

func (c *Contents) noteEntry(u *unstructured.Unstructured) {
	if u.GetAnnotations()[meshsettings.Proxy.Key] == "istio" {
		c.Meshed = append(c.Meshed, istio.Pod{Namespace: u.GetNamespace(), Name: u.GetName(), Role: istio.IstioSidecar})
	}
}

func migrationRole(p *corev1.Pod) istio.Role {
	containers := slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
	proxy := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == istioProxy })
	switch {
	case p.Status.Phase == corev1.PodSucceeded, p.Status.Phase == corev1.PodFailed, p.Namespace == mesh.SystemNamespace:
		return istio.None
	case isGateway(p), HasSidecar(p) && p.Labels[istiotrust.Label] == istiotrust.Mutual:
		return istio.Isthmus
	case HasSidecar(p):
		return istio.IsthmusUnlabelled
	case p.Labels["app"] == "istiod":
		return istio.Istiod
	case p.Labels["k8s-app"] == "istio-cni-node":
		return istio.IstioCNI
	case p.Annotations["ambient.istio.io/redirection"] == "enabled":
		return istio.IstioAmbient
	case proxy < 0, slices.Contains(containers[proxy].Args, "ztunnel"): // its container has the proxy's name
		return istio.None
	case strings.Contains(p.Labels["istio"], "egressgateway"):
		return istio.IstioEgress
	case strings.Contains(p.Labels["istio"], "ingressgateway"), slices.Contains(containers[proxy].Args, "router"):
		return istio.IstioIngress
	}
	return istio.IstioSidecar
}
