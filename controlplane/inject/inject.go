// Package inject decides what becomes of a pod that is to be in the mesh: which containers are added, and what of it changes.
//
// It is pure, and the same for pods that Kubernetes makes (package webhook) and for files. What comes out are changes of a JSON
// document (RFC 6902), so that nothing is lost of a pod from a newer API than the one that this program knows.
package inject

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// User is the one that the sidecar runs as, and no other container of the pod: its connections are known by it.
const User = 1337

// ControlPlane is where sidecars find theirs in Kubernetes.
const ControlPlane = "isthmus-controlplane." + mesh.SystemNamespace + ".svc:15012"

// Ports of the sidecar that are reached without it, by Istio's convention: for Prometheus, and for the kubelet.
const (
	metricsPort = 15020
	kubeletPort = 15021
)

const (
	initContainer = mesh.InitContainer
	identityDir   = "/var/run/secrets/isthmus"
	runDir        = "/run/isthmus"
)

// Operation changes a JSON document (RFC 6902).
type Operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
	From  string `json:"from,omitempty"`
}

// Labels and annotations by which a pod says whether it wants a sidecar, ours and Istio's
// (https://istio.io/latest/docs/reference/config/labels/#SidecarInject).
const (
	LabelInject = "isthmus.dev/inject"
	istioInject = "sidecar.istio.io/inject"
)

// Pod gives the changes that put a sidecar into a pod, which [Config.Decide] would not skip. An error is of a pod that would not work.
// [Config.Decide] also returns warnings.
func Pod(p *corev1.Pod, c Config) ([]Operation, error) {
	d, err := c.in(p.Namespace).add(Request{Pod: p})
	return d.Patch, err
}

// add injects the sidecar.
func (c Config) add(r Request) (Decision, error) {
	pod, p := r.Pod, &patch{pod: r.Pod}
	user, badUser := sidecarUser(r.Namespace)
	stack, badPin := c.stackIn(cmp.Or(r.Namespace.Name, pod.Namespace))
	if err := cmp.Or(badUser, badPin); err != nil {
		return Decision{}, err
	}
	c.IPStack = stack
	if err := cmp.Or(check(pod, user), checkRuntime(pod)); err != nil {
		return Decision{}, err
	}
	p.warnOfAnnotations(supported)
	probes := map[string]Probe{}
	redirected, badTraffic := p.redirectArgs(c)
	preserve, badSource := p.setting(settings.PreserveSource)
	badSource = cmp.Or(badSource, c.checkPreserveSource(preserve.Bool))
	api, badAPI := p.setting(settings.WorkloadAPI)
	resources, badResources := p.resources(c, r.Namespace, p.placeholder())
	tuning, badTuning := p.proxyArgs(c, resources)
	metrics, badMetrics := p.mergeMetrics(c)
	if err := cmp.Or(badTraffic, badSource, badAPI, badResources, badTuning, badMetrics, p.rewriteHandlers(r, probes)); err != nil {
		return Decision{}, err
	}
	sidecar, err := c.sidecar(pod, user, probes, resources)
	if err != nil {
		return Decision{}, err
	}
	sidecar.Args = slices.Concat(sidecar.Args, c.stackArgs(), tuning, metrics)
	identity := api.Text != "disabled"
	if identity {
		p.shareWorkloadAPI()
		sidecar.Args = append(sidecar.Args, "--workload-api-socket="+apiDir+"/"+apiSocket)
		sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: apiVolume, MountPath: apiDir})
	}
	added, err := addUserVolumes(pod, &sidecar, volumes(identity))
	if err != nil {
		return Decision{}, err
	}
	if preserve.Bool {
		redirected = append(redirected, mesh.PreserveSourceFlag)
	}
	redirect := c.redirect(user, append(redirected, c.stackArgs()...))
	if c.CNI {
		redirect = awaitRedirect(redirect, sidecar, pod)
	}
	redirect.Resources = resources
	p.removePlaceholder()
	p.prepend(initContainersPath, len(pod.Spec.InitContainers) == 0, redirect, sidecar)
	p.prepend("/spec/volumes", len(pod.Spec.Volumes) == 0, added...)
	p.addPullSecrets(c)
	p.annotate(statusAnnotation, sidecarStatus)
	return Decision{Patch: p.operations, Injected: true, Warnings: p.warnings}, nil
}

// addPullSecrets adds the Secrets for the proxy image that the pod lacks.
func (p *patch) addPullSecrets(c Config) {
	have := slices.Clone(p.pod.Spec.ImagePullSecrets)
	for name := range strings.SplitSeq(c.ImagePullSecrets, ",") {
		if secret := (corev1.LocalObjectReference{Name: name}); name != "" && !slices.Contains(have, secret) {
			p.operations, have = append(p.operations, added("/spec/imagePullSecrets", len(have) == 0, secret)), append(have, secret)
		}
	}
}

func check(p *corev1.Pod, user int64) error {
	runsAs := func(of *int64) bool { return of != nil && *of == user }
	for _, c := range containers(p) {
		if isPlaceholder(*c) {
			continue
		}
		own := c.SecurityContext != nil && c.SecurityContext.RunAsUser != nil
		if own && runsAs(c.SecurityContext.RunAsUser) || !own && p.Spec.SecurityContext != nil && runsAs(p.Spec.SecurityContext.RunAsUser) {
			return hint.Wrap(fmt.Errorf("container %s runs as user %d, which is reserved for the sidecar: its traffic would bypass the mesh", c.Name, user),
				"set another runAsUser, or disable injection with the pod label "+LabelInject+": disabled")
		}
	}
	return nil
}

func ref[T any](v T) *T { return &v }

// redirect is the container that sends the pod's traffic through its sidecar, and ends. It is the one that needs a capability.
func (c Config) redirect(user int64, args []string) corev1.Container {
	return corev1.Container{
		Name: initContainer, Image: c.Image, ImagePullPolicy: corev1.PullPolicy(c.PullPolicy),
		Args: append([]string{"redirect", fmt.Sprintf("--user=%d", user)}, args...),
		SecurityContext: &corev1.SecurityContext{
			RunAsUser: ref(int64(0)), RunAsGroup: ref(int64(0)), RunAsNonRoot: ref(false), ReadOnlyRootFilesystem: ref(true), AllowPrivilegeEscalation: ref(false),
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_ADMIN"}},
		},
	}
}

// sidecar is a native one (KEP-753): the pod's other containers start when it is ready, and it ends after them.
func (c Config) sidecar(p *corev1.Pod, user int64, probes map[string]Probe, resources corev1.ResourceRequirements) (corev1.Container, error) {
	field := func(name, path string) corev1.EnvVar {
		return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
	}
	env := []corev1.EnvVar{field("POD_NAME", "metadata.name"), field("POD_NAMESPACE", "metadata.namespace")}
	if len(probes) > 0 {
		variable, err := probesVariable(probes)
		if err != nil {
			return corev1.Container{}, err
		}
		env = append(env, variable)
	}
	startup, readiness, err := sidecarProbes(p.Annotations)
	if err != nil {
		return corev1.Container{}, err
	}
	return corev1.Container{
		Name: mesh.SidecarContainer, Image: c.Image, ImagePullPolicy: corev1.PullPolicy(c.PullPolicy), RestartPolicy: ref(corev1.ContainerRestartPolicyAlways),
		Args: []string{
			"sidecar", "--kubernetes=" + identityDir, "--control-plane=" + c.ControlPlane, "--run=" + runDir, "--dir=" + runDir + "/state",
			"--name=$(POD_NAME)", "--namespace=$(POD_NAMESPACE)",
		},
		Env: append(env, c.promises()...),
		Ports: []corev1.ContainerPort{
			{Name: "isthmus-metrics", ContainerPort: metricsPort, Protocol: corev1.ProtocolTCP}, {Name: "isthmus-health", ContainerPort: kubeletPort, Protocol: corev1.ProtocolTCP},
		},
		StartupProbe: startup, ReadinessProbe: readiness,
		SecurityContext: &corev1.SecurityContext{
			RunAsUser: ref(user), RunAsGroup: ref(user), RunAsNonRoot: ref(true), ReadOnlyRootFilesystem: ref(true), AllowPrivilegeEscalation: ref(false),
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}, SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
		Resources:    resources,
		VolumeMounts: []corev1.VolumeMount{{Name: "isthmus-run", MountPath: runDir}, {Name: "isthmus-identity", MountPath: identityDir, ReadOnly: true}},
	}, nil
}

// volumes are a place for sockets and keys that is on no disk, and what the sidecar proves itself with; and where the application asks for an identity
// of its own.
func volumes(identity bool) []any {
	out := []any{
		corev1.Volume{Name: "isthmus-run", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}}},
		corev1.Volume{Name: "isthmus-identity", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Audience: mesh.TokenAudience, ExpirationSeconds: ref(int64(3600)), Path: "token"}},
			{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: mesh.RootMap}}},
		}}}},
	}
	if identity {
		out = append(out, corev1.Volume{Name: apiVolume, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}}})
	}
	return out
}
