package kube

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	meshconfig "istio.io/api/mesh/v1alpha1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// LabelWorkload says what a workload is called where its calls are counted, as Istio has it.
const LabelWorkload = "service.istio.io/workload-name"

// workloadOf is a pod as the mesh sees it; nil for one that has ended.
func workloadOf(p *corev1.Pod, zone string, stack ipstack.Stack) *mesh.Workload {
	if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
		return nil
	}
	w := &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: p.Namespace, Name: p.Name}, UID: string(p.UID), Bare: !HasSidecar(p), PreserveSource: preservesSource(p),
		ServiceAccount: p.Spec.ServiceAccountName, Zone: zone, Labels: maps.Clone(p.Labels), Ports: portsOf(p), Ready: PodReady(p),
		Node: p.Spec.NodeName, HostNetwork: p.Spec.HostNetwork, Failed: failed(p), Terminating: p.DeletionTimestamp != nil,
	}
	w.IstioGateway = istio.IsRouter(p)
	if isEdge(p) {
		w.Bare, w.Edge = false, true
	} else if w.Bare && isGateway(p) {
		w.Bare, w.Ingress, w.SecretReader = false, true, w.Name
		w.ProxyProtocol = asksForProxyProtocol(p)
		if p.Namespace == mesh.SystemNamespace {
			w.SecretReader = mesh.ControlPlaneReader()
		}
	}
	if owner := ownerOf(p); owner != "" && w.Labels[LabelWorkload] == "" {
		if w.Labels == nil {
			w.Labels = map[string]string{}
		}
		w.Labels[LabelWorkload] = owner
	}
	var addresses []string
	for _, ip := range p.Status.PodIPs {
		addresses = append(addresses, ip.IP)
	}
	w.Address, w.SecondAddress = stack.Pick(addresses...)
	return w
}

// HasSidecar reports whether a pod has an Isthmus sidecar.
func HasSidecar(p *corev1.Pod) bool {
	for _, all := range [][]corev1.Container{p.Spec.InitContainers, p.Spec.Containers} {
		for _, c := range all {
			if c.Name == mesh.SidecarContainer {
				return true
			}
		}
	}
	return false
}

// isGateway reports whether a pod runs `isthmus-proxy ingress`. It reads only what cannot change in a running pod.
func isGateway(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool {
		return slices.Contains(c.Args, string(mesh.Ingress)) || slices.Contains(c.Command, string(mesh.Ingress))
	}) && slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool {
			return s.ServiceAccountToken != nil && s.ServiceAccountToken.Audience == mesh.TokenAudience
		})
	})
}

const proxyConfigAnnotation = "proxy.istio.io/config"

// proxyConfigFindings reports a gateway's ProxyConfig that cannot be read. Injection rejects it, but a running pod can get one.
func proxyConfigFindings(p *corev1.Pod, w *mesh.Workload) []mesh.Finding {
	if w == nil || !w.Ingress {
		return nil
	}
	if _, err := yamlstream.ToJSON([]byte(p.Annotations[proxyConfigAnnotation])); err != nil {
		return []mesh.Finding{{
			Code: mesh.CodeUnreadable, Level: mesh.LevelWarning, Object: podObject(p.Namespace, p.Name).String(), Path: "metadata.annotations",
			Message: fmt.Sprintf("annotation %s is ignored: %.200s", proxyConfigAnnotation, err), Fix: "correct or remove the annotation",
		}}
	}
	return nil
}

func podObject(namespace, name string) mesh.ObjectName {
	return mesh.ObjectName{Kind: "Pod", Namespace: namespace, Name: name}
}

// asksForProxyProtocol reads a gateway's ProxyConfig.
func asksForProxyProtocol(p *corev1.Pod) bool {
	config := &meshconfig.ProxyConfig{}
	text, err := yamlstream.ToJSON([]byte(p.Annotations[proxyConfigAnnotation]))
	return err == nil && protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, config) == nil &&
		config.GetGatewayTopology().GetProxyProtocol() != nil
}

// isEdge reports whether a pod is an edge proxy. A pod's service account cannot change.
func isEdge(p *corev1.Pod) bool {
	return p.Namespace == mesh.SystemNamespace && p.Spec.ServiceAccountName == mesh.EdgeAccount
}

// isWorkload is false for the mesh's own pods, other than its ingress and egress gateways and its edge proxies.
func isWorkload(p *corev1.Pod) bool {
	return p.Namespace != mesh.SystemNamespace || isGateway(p) || isEdge(p)
}

// preservesSource reads the init container and not the annotation, which can be added to a running pod that lacks the rules.
func preservesSource(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == mesh.InitContainer && slices.Contains(c.Args, mesh.PreserveSourceFlag)
	})
}

// scheduledJob matches the name that a CronJob gives its Jobs, which ends in the scheduled time.
var scheduledJob = regexp.MustCompile(`^(.+)-[0-9]{8,10}$`)

// ownerOf is the name of what people have made the pod with: of a Deployment or an Argo Rollout, not of its ReplicaSet, and of a
// CronJob, not of its Job.
func ownerOf(p *corev1.Pod) string {
	owner := metav1.GetControllerOf(p)
	if owner == nil {
		return ""
	}
	if hash := cmp.Or(p.Labels["pod-template-hash"], p.Labels["rollouts-pod-template-hash"]); owner.Kind == "ReplicaSet" && hash != "" {
		return strings.TrimSuffix(owner.Name, "-"+hash)
	}
	if owner.Kind == "Job" {
		return scheduledJob.ReplaceAllString(owner.Name, "$1")
	}
	return owner.Name
}

// portsOf are the container ports that have names.
func portsOf(p *corev1.Pod) map[string]uint32 {
	var out map[string]uint32
	for _, all := range [][]corev1.Container{p.Spec.Containers, p.Spec.InitContainers} {
		for _, c := range all {
			for _, port := range c.Ports {
				if port.Name == "" || port.Protocol == corev1.ProtocolUDP || port.Protocol == corev1.ProtocolSCTP || out[port.Name] != 0 {
					continue
				}
				if out == nil {
					out = map[string]uint32{}
				}
				out[port.Name] = uint32(port.ContainerPort)
			}
		}
	}
	return out
}

// PodReady is what the kubelet says. One that is being deleted gets no new calls.
func PodReady(p *corev1.Pod) bool {
	if p.DeletionTimestamp != nil {
		return false
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// failed reports whether a pod has lost its readiness, and is not being deleted. The kubelet first sets the condition when it
// starts the pod, so a later change to not ready means that the pod was ready. Both times have whole seconds.
func failed(p *corev1.Pod) bool {
	if p.DeletionTimestamp != nil || p.Status.StartTime == nil {
		return false
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status != corev1.ConditionTrue && c.LastTransitionTime.Sub(p.Status.StartTime.Time) > time.Second
		}
	}
	return false
}
