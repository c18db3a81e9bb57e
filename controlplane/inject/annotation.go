package inject

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// setting reads one of the pod's annotations in the table of settings. An empty one counts as not set.
func (p *patch) setting(s *settings.Setting) (settings.Value, error) {
	text := p.pod.Annotations[s.Key]
	value, err := s.Parse(text)
	switch {
	case err == nil || text == "":
	case s.Lenient:
		p.warnf("annotation %s: %v, so the default applies: %s", s.Key, err, s.Fix())
	default:
		return value, fmt.Errorf("annotation %s: %w", s.Key, err)
	}
	return value, nil
}

// warnOfKeys names the misspelt and misplaced keys among the pod's labels or annotations.
func (p *patch) warnOfKeys(noun string, keys map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if m := settings.Check("Pod", key, noun == "label"); m != nil {
			p.warnf("%s %s %s: %s", noun, key, m.Problem, m.Fix)
		}
	}
}

// boolOf reads a boolean annotation. It returns false with an error.
func boolOf(annotations map[string]string, key string, unset bool) (bool, error) {
	if annotations[key] == "" {
		return unset, nil
	}
	value, err := strconv.ParseBool(annotations[key])
	if err != nil {
		return false, fmt.Errorf(`annotation %s: %q is not "true" or "false"`, key, annotations[key])
	}
	return value, nil
}

// Istio's annotations for the sidecar's readiness probe.
const (
	readinessDelay     = "readiness.status.sidecar.istio.io/initialDelaySeconds"
	readinessPeriod    = "readiness.status.sidecar.istio.io/periodSeconds"
	readinessThreshold = "readiness.status.sidecar.istio.io/failureThreshold"
)

// sidecarProbes returns the sidecar's own probes. The kubelet starts the pod's other containers when the startup probe succeeds.
// The sidecar holds that request until it is ready, so the pod does not wait for the next period.
// The readiness probe checks only Envoy, so neither a control plane outage nor a rejected update withdraws the pod.
func sidecarProbes(annotations map[string]string) (startup, readiness *corev1.Probe, err error) {
	get := func(check string) corev1.ProbeHandler {
		return corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/healthz/ready?check=" + check, Port: intstr.FromInt32(kubeletPort)}}
	}
	startup = &corev1.Probe{ProbeHandler: get("startup"), PeriodSeconds: 1, TimeoutSeconds: 3, FailureThreshold: 600}
	readiness = &corev1.Probe{ProbeHandler: get("serving"), PeriodSeconds: 10, TimeoutSeconds: 3, FailureThreshold: 4}
	for key, field := range map[string]*int32{
		readinessDelay: &readiness.InitialDelaySeconds, readinessPeriod: &readiness.PeriodSeconds, readinessThreshold: &readiness.FailureThreshold,
	} {
		if text := annotations[key]; text != "" {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				return nil, nil, fmt.Errorf("annotation %s: %q is not a whole number", key, text)
			}
			*field = int32(n)
		}
	}
	return startup, readiness, nil
}

// templatesAnnotation selects Istio's injection templates.
const templatesAnnotation = "inject.istio.io/templates"

// statusAnnotation tells Kiali that a pod is in the mesh. The sidecar is listed under "containers", because Kiali recognizes an
// init container only by the name istio-proxy.
const statusAnnotation, sidecarStatus = "sidecar.istio.io/status", `{"containers":["` + mesh.SidecarContainer + `"]}`

// supported lists the Istio annotations that the injector applies to a sidecar.
var supported = []string{
	istioInject, proxyConfig, logLevel, agentLogLevel, rewriteProbers, mergeMetrics, userVolume, userVolumeMount,
	proxyCPU, proxyCPULimit, proxyMemory, proxyMemoryLimit, readinessDelay, readinessPeriod, readinessThreshold,
	includeInboundPorts, excludeInboundPorts, includeOutboundPorts, excludeOutboundPorts, includeOutboundIPRanges, excludeOutboundIPRanges, excludeInterfaces,
}

// implied are the annotation values that ask for what Isthmus always does.
var implied = map[string]string{
	"sidecar.istio.io/nativeSidecar": "true", "sidecar.istio.io/interceptionMode": "REDIRECT", "status.sidecar.istio.io/port": strconv.Itoa(metricsPort),
	templatesAnnotation: "sidecar", ambientRedirection: "disabled", statusAnnotation: sidecarStatus,
}

// warnOfAnnotations names the pod's Istio annotations that are not among applied, and so have no effect.
func (p *patch) warnOfAnnotations(applied []string) {
	for _, key := range slices.Sorted(maps.Keys(p.pod.Annotations)) {
		domain, _, _ := strings.Cut(key, "/")
		if value, ok := implied[key]; strings.HasSuffix("."+domain, ".istio.io") && !slices.Contains(applied, key) && (!ok || value != p.pod.Annotations[key]) {
			p.warnf("annotation %s has no effect in Isthmus", key)
		}
	}
	p.warnOfKeys("annotation", p.pod.Annotations)
	p.warnOfKeys("label", p.pod.Labels)
	p.warnOfProxyFields()
}
