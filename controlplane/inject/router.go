package inject

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/config/istio"
)

// istioCredentials are the volumes by which Istio's proxy reaches istiod. A pod must start after their sources are deleted.
var istioCredentials = []string{"istiod-ca-cert", "istio-token"}

// replacesRouter reports whether a gateway with Istio's fixed image, as istioctl installs it, asks for our proxy.
// Such a pod opts out of Istio's injection, so only our own label selects it.
func replacesRouter(p *corev1.Pod) bool {
	return p.Labels[LabelInject] == "enabled" && istio.IsRouter(p)
}

// stripRouter turns Istio's container at an index into a placeholder. Later changes compare with the result.
func (p *patch) stripRouter(at int) {
	p.pod = p.pod.DeepCopy()
	p.annotate(templatesAnnotation, gatewayTemplate) // for the next invocation of the webhook
	p.pod.Spec.Containers[at].Args = nil
	isMount := func(m corev1.VolumeMount) bool { return slices.Contains(istioCredentials, m.Name) }
	own := &p.pod.Spec.Containers[at]
	removeFunc(p, fmt.Sprintf("%s/%d/volumeMounts", containersPath, at), own.VolumeMounts, isMount)
	own.VolumeMounts = slices.DeleteFunc(own.VolumeMounts, isMount)
	for _, other := range containers(p.pod) {
		if slices.ContainsFunc(other.VolumeMounts, isMount) {
			return
		}
	}
	isVolume := func(v corev1.Volume) bool { return slices.Contains(istioCredentials, v.Name) }
	removeFunc(p, "/spec/volumes", p.pod.Spec.Volumes, isVolume)
	p.pod.Spec.Volumes = slices.DeleteFunc(p.pod.Spec.Volumes, isVolume)
}
