package kube

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/internal/istiotrust"
	meshsettings "isthmus.dev/isthmus/internal/settings"
	"isthmus.dev/isthmus/mesh"
)

func (c *Contents) notePod(p *corev1.Pod) {
	if role := migrationRole(p); role != istioinstall.None {
		c.Meshed = append(c.Meshed, istioinstall.Pod{Namespace: p.Namespace, Name: p.Name, Role: role})
	}
}

func (c *Contents) noteEntry(u *unstructured.Unstructured) {
	if u.GetAnnotations()[meshsettings.Proxy.Key] == "istio" {
		c.Meshed = append(c.Meshed, istioinstall.Pod{Namespace: u.GetNamespace(), Name: u.GetName(), Role: istioinstall.IstioSidecar})
	}
}

func migrationRole(p *corev1.Pod) istioinstall.Role {
	containers := slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
	proxy := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == istioProxy })
	switch {
	case p.Status.Phase == corev1.PodSucceeded, p.Status.Phase == corev1.PodFailed, p.Namespace == mesh.SystemNamespace:
		return istioinstall.None
	case isGateway(p), hasSidecar(p) && p.Labels[istiotrust.Label] == istiotrust.Mutual:
		return istioinstall.Isthmus
	case hasSidecar(p):
		return istioinstall.IsthmusUnlabelled
	case p.Labels["app"] == "istiod":
		return istioinstall.Istiod
	case p.Labels["k8s-app"] == "istio-cni-node":
		return istioinstall.IstioCNI
	case p.Annotations["ambient.istio.io/redirection"] == "enabled":
		return istioinstall.IstioAmbient
	case proxy < 0, slices.Contains(containers[proxy].Args, "ztunnel"): // its container has the proxy's name
		return istioinstall.None
	case strings.Contains(p.Labels["istio"], "egressgateway"):
		return istioinstall.IstioEgress
	case strings.Contains(p.Labels["istio"], "ingressgateway"), slices.Contains(containers[proxy].Args, "router"):
		return istioinstall.IstioIngress
	}
	return istioinstall.IstioSidecar
}
