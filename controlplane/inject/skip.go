package inject

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// HasSidecar is why an injected pod is left as it is.
const HasSidecar = "the pod already has a sidecar"

func (c Config) skips(p *corev1.Pod, namespace Namespace) string {
	if why := c.unsuited(p, namespace); why != "" {
		return why
	}
	return otherMesh(p, namespace.Labels)
}

// unsuited returns the reason for skipping that every replacement of the pod will have too.
func (c Config) unsuited(p *corev1.Pod, namespace Namespace) string {
	if namespace.Name == mesh.SystemNamespace || namespace.Name == "kube-system" {
		return "pods in namespace " + namespace.Name + " get no sidecar"
	}
	for _, all := range []map[string]string{p.Labels, p.Annotations} {
		if v := all[LabelInject]; v == "disabled" || v == "false" {
			return "the pod has " + LabelInject + ": " + v
		}
	}
	switch {
	case cmp.Or(p.Labels[istioInject], p.Annotations[istioInject]) == "false" && c.standsInForIstio(p, namespace):
		return "the pod has " + istioInject + ": false"
	case p.Spec.HostNetwork:
		return "the pod uses hostNetwork, so its traffic cannot be redirected"
	case p.Spec.PodNetwork != nil && *p.Spec.PodNetwork == corev1.PodNetworkIsolated:
		return "the pod has podNetwork: Isolated, so it has no traffic"
	case runsOnWindows(&p.Spec):
		return "the pod runs on Windows, and the sidecar needs Linux"
	}
	return ""
}

// standsInForIstio reports whether Istio's opt-out applies to us. Where our own label selects a pod, it only keeps Istio away.
func (c Config) standsInForIstio(p *corev1.Pod, namespace Namespace) bool {
	if p.Labels[LabelInject] == "enabled" {
		return false
	}
	revision := cmp.Or(namespace.Labels[istiotrust.RevisionLabel], p.Labels[istiotrust.RevisionLabel])
	return !c.IgnoreIstioLabels || revision == istiotrust.Revision && namespace.Labels[LabelInject] != "enabled"
}

func runsOnWindows(spec *corev1.PodSpec) bool {
	const label, windows = "kubernetes.io/os", string(corev1.Windows)
	if spec.OS != nil {
		return spec.OS.Name == corev1.Windows
	}
	if spec.NodeSelector[label] == windows || spec.NodeSelector["beta."+label] == windows {
		return true
	}
	if spec.Affinity == nil || spec.Affinity.NodeAffinity == nil || spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return false
	}
	terms := spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
	for _, term := range terms { // a node needs to match only one
		if !slices.ContainsFunc(term.MatchExpressions, func(e corev1.NodeSelectorRequirement) bool {
			return e.Key == label && e.Operator == corev1.NodeSelectorOpIn && slices.Equal(e.Values, []string{windows})
		}) {
			return false
		}
	}
	return len(terms) > 0
}

// Names that Istio uses. A container istioProxy with the image autoImage is a placeholder that an injector fills in.
const (
	istioProxy, autoImage = "istio-proxy", "auto"
	dataplaneMode         = "istio.io/dataplane-mode"
	ambientRedirection    = "ambient.istio.io/redirection"
)

// otherMesh describes the proxy of another mesh that handles the pod's traffic, or returns "". Two proxies would compete for
// the same connections and ports.
func otherMesh(p *corev1.Pod, namespaceLabels map[string]string) string {
	for _, c := range containers(p) {
		owner := ""
		switch {
		case c.Name == istioProxy && c.Image != autoImage:
			owner = "Istio"
		case c.Name == "linkerd-proxy":
			owner = "Linkerd"
		case c.Name == "kuma-sidecar":
			owner = "Kuma"
		case strings.HasPrefix(c.Name, "consul-dataplane"),
			strings.HasPrefix(c.Name, "envoy-sidecar") && p.Annotations["consul.hashicorp.com/connect-inject-status"] != "":
			owner = "Consul"
		default:
			continue
		}
		return "the pod has " + owner + "'s proxy, container " + c.Name
	}
	mode := p.Labels[dataplaneMode]
	if mode == "ambient" || mode != "none" && namespaceLabels[dataplaneMode] == "ambient" && p.Annotations[ambientRedirection] != "disabled" {
		return "the pod is in Istio's ambient mesh; label it " + dataplaneMode + "=none to move it"
	}
	return ""
}
