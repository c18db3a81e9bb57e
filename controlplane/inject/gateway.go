package inject

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

const (
	// gatewayTemplate is the value of templatesAnnotation by which a pod asks to become an ingress or egress gateway.
	gatewayTemplate = "gateway"
	// lowestPort is the sysctl that lets a process without capabilities listen on ports 80 and 443. Pod Security allows it.
	lowestPort = "net.ipv4.ip_unprivileged_port_start"
	// deregistrationSeconds is how long a terminating gateway serves before it drains, unless it has a preStop hook of its own.
	deregistrationSeconds = 5
)

// supportedAtGateways lists the Istio annotations that the injector applies to a gateway.
var supportedAtGateways = []string{
	istiotrust.RevisionLabel,
	istioInject, templatesAnnotation, proxyConfig, logLevel, agentLogLevel, proxyCPU, proxyCPULimit, proxyMemory, proxyMemoryLimit,
}

// WantsGateway reports whether a pod asks for Istio's gateway template, or is a gateway of Istio's with our label.
func WantsGateway(p *corev1.Pod) bool {
	if replacesRouter(p) {
		return true
	}
	return slices.ContainsFunc(strings.Split(p.Annotations[templatesAnnotation], ","), func(name string) bool { return strings.TrimSpace(name) == gatewayTemplate })
}

// isGateway reports whether the injector has turned a pod into a gateway.
func isGateway(p *corev1.Pod) bool {
	at := indexOf(p.Spec.Containers, istioProxy)
	return at >= 0 && slices.Contains(p.Spec.Containers[at].Args, string(mesh.Ingress))
}

// decideGateway is [Config.Decide] for a pod that [WantsGateway]. It turns the placeholder container into the gateway. The pod needs
// no redirect and is useless without injection, so Pod Security is no reason to skip it.
func (c Config) decideGateway(r Request) (Decision, error) {
	pod, at := r.Pod, indexOf(r.Pod.Spec.Containers, istioProxy)
	if isGateway(pod) {
		return Decision{}, nil
	}
	redirectable := *pod
	redirectable.Spec.HostNetwork = false
	if why := c.unsuited(&redirectable, r.Namespace); why != "" {
		return Decision{Skipped: why}, nil
	}
	if at < 0 {
		return Decision{}, hint.Wrapf(errors.New("the pod asks for the gateway template but has no container "+istioProxy),
			"add a container with name: %s and image: %s", istioProxy, autoImage)
	}
	p := &patch{pod: pod}
	if replacesRouter(pod) {
		p.stripRouter(at)
	} else if pod.Spec.Containers[at].Image != autoImage {
		return Decision{Skipped: "container " + istioProxy + " has an image other than " + autoImage + ", so it is Istio's gateway"}, nil
	}
	p.warnOfAnnotations(supportedAtGateways)
	if err := p.fillGateway(c, r.Namespace, at); err != nil {
		return Decision{}, err
	}
	p.allowLowPorts()
	p.prepend("/spec/volumes", len(p.pod.Spec.Volumes) == 0, volumes(false)...)
	p.addPullSecrets(c)
	return Decision{Patch: p.operations, Warnings: p.warnings}, nil
}

// fillGateway completes the placeholder container at an index. What the placeholder sets takes precedence, other than its command.
func (p *patch) fillGateway(c Config, namespace Namespace, at int) error {
	own, path := p.pod.Spec.Containers[at], fmt.Sprintf("%s/%d", containersPath, at)
	resources, badResources := (&patch{pod: p.pod}).resources(c, namespace, own.Resources) // its warnings are about sidecars
	tuning, badTuning := p.proxyArgs(c, resources)
	user, badUser := sidecarUser(namespace)
	_, badPin := c.stackIn(namespace.Name)
	if err := cmp.Or(badResources, badTuning, badUser, badPin); err != nil {
		return err
	}
	if len(own.Command)+len(own.Args) > 0 {
		p.warnf("the command and args of container %s have no effect in Isthmus", istioProxy)
	}
	if len(own.Command) > 0 {
		p.remove(path + "/command")
	}
	p.set(path+"/image", c.Image)
	// The API server has defaulted the policy to Always, because the image auto has no tag.
	p.set(path+"/imagePullPolicy", cmp.Or(c.PullPolicy, string(defaultPullPolicy(c.Image))))
	p.set(path+"/args", append([]string{
		string(mesh.Ingress), "--kubernetes=" + identityDir, "--control-plane=" + c.ControlPlane, "--run=" + runDir, "--dir=" + runDir + "/state",
		"--name=$(ISTHMUS_POD)", "--namespace=$(ISTHMUS_POD_NAMESPACE)", fmt.Sprintf("--metrics=:%d", metricsPort),
	}, tuning...))
	field := func(name, path string) corev1.EnvVar {
		return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
	}
	env := []any{field("ISTHMUS_POD", "metadata.name"), field("ISTHMUS_POD_NAMESPACE", "metadata.namespace")}
	for _, variable := range c.promises() {
		env = append(env, variable)
	}
	p.prepend(path+"/env", len(own.Env) == 0, env...)
	p.prepend(path+"/volumeMounts", len(own.VolumeMounts) == 0,
		corev1.VolumeMount{Name: "isthmus-run", MountPath: runDir}, corev1.VolumeMount{Name: "isthmus-identity", MountPath: identityDir, ReadOnly: true})
	if !slices.ContainsFunc(own.Ports, func(port corev1.ContainerPort) bool { return port.ContainerPort == metricsPort }) {
		p.prepend(path+"/ports", len(own.Ports) == 0, corev1.ContainerPort{Name: "isthmus-metrics", ContainerPort: metricsPort, Protocol: corev1.ProtocolTCP})
	}
	p.set(path+"/resources", resources)
	p.set(path+"/securityContext", gatewaySecurity(own.SecurityContext, p.pod.Spec.SecurityContext, user))
	if own.ReadinessProbe == nil {
		ready := corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/healthz/ready", Port: intstr.FromInt32(kubeletPort)}}
		p.set(path+"/readinessProbe", corev1.Probe{ProbeHandler: ready, PeriodSeconds: 2, TimeoutSeconds: 3, FailureThreshold: 4})
	}
	p.fillLifecycle(own.Lifecycle, path+"/lifecycle")
	return nil
}

var sleepCommand = regexp.MustCompile(`\bsleep +(\d{1,6})\b`)

// fillLifecycle gives a gateway a preStop delay. Our image has no programs for a hook to run.
func (p *patch) fillLifecycle(own *corev1.Lifecycle, path string) {
	out, seconds := cmp.Or(own.DeepCopy(), &corev1.Lifecycle{}), int64(deregistrationSeconds)
	if out.PostStart != nil && out.PostStart.Exec != nil {
		p.warnf("the postStart command of container %s cannot run in Isthmus's image, and is removed", istioProxy)
		out.PostStart = nil
	}
	if out.PreStop != nil && out.PreStop.Exec != nil {
		if match := sleepCommand.FindStringSubmatch(strings.Join(out.PreStop.Exec.Command, " ")); match != nil {
			seconds, _ = strconv.ParseInt(match[1], 10, 64) // six digits always parse
		}
		p.warnf("the preStop command of container %s cannot run in Isthmus's image, and becomes a sleep hook of %d s", istioProxy, seconds)
		out.PreStop = nil
	}
	// The API server rejects a delay that exceeds the grace period.
	seconds = min(seconds, *cmp.Or(p.pod.Spec.TerminationGracePeriodSeconds, ref[int64](corev1.DefaultTerminationGracePeriodSeconds)))
	out.PreStop = cmp.Or(out.PreStop, &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: seconds}})
	p.set(path, out)
}

// defaultPullPolicy is the policy that Kubernetes chooses for an image.
func defaultPullPolicy(image string) corev1.PullPolicy {
	if name := image[strings.LastIndex(image, "/")+1:]; !strings.Contains(name, ":") || strings.HasSuffix(name, ":latest") {
		return corev1.PullAlways
	}
	return corev1.PullIfNotPresent
}

// gatewaySecurity adds what the Pod Security level restricted requires to the settings of a container and its pod. Both may be nil.
func gatewaySecurity(own *corev1.SecurityContext, pod *corev1.PodSecurityContext, user int64) *corev1.SecurityContext {
	out := cmp.Or(own.DeepCopy(), &corev1.SecurityContext{})
	pod = cmp.Or(pod, &corev1.PodSecurityContext{})
	if out.RunAsUser == nil && pod.RunAsUser == nil {
		out.RunAsUser, out.RunAsGroup = &user, cmp.Or(out.RunAsGroup, pod.RunAsGroup, &user)
	}
	if out.RunAsNonRoot == nil && pod.RunAsNonRoot == nil && *cmp.Or(out.RunAsUser, pod.RunAsUser) != 0 {
		out.RunAsNonRoot = ref(true)
	}
	if out.SeccompProfile == nil && pod.SeccompProfile == nil {
		out.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}
	}
	if out.Privileged == nil || !*out.Privileged {
		out.AllowPrivilegeEscalation = cmp.Or(out.AllowPrivilegeEscalation, ref(false))
	}
	out.ReadOnlyRootFilesystem = cmp.Or(out.ReadOnlyRootFilesystem, ref(true))
	out.Capabilities = cmp.Or(out.Capabilities, &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}})
	return out
}

// allowLowPorts adds the sysctl lowestPort, unless the pod sets it or shares the node's network, where it is not allowed.
func (p *patch) allowLowPorts() {
	sysctl, own := corev1.Sysctl{Name: lowestPort, Value: "0"}, p.pod.Spec.SecurityContext
	switch {
	case p.pod.Spec.HostNetwork:
	case own == nil:
		p.set("/spec/securityContext", corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{sysctl}})
	case !slices.ContainsFunc(own.Sysctls, func(s corev1.Sysctl) bool { return s.Name == lowestPort }):
		p.prepend("/spec/securityContext/sysctls", len(own.Sysctls) == 0, sysctl)
	}
}
