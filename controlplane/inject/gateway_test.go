package inject

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

var gatewayConfig = Config{Image: "registry.example.com:5000/proxy:1", ControlPlane: ControlPlane, ImagePullSecrets: "pull"}

// decideOnGateway decides on a pod that has the gateway template and a spec, and returns the patched pod.
func decideOnGateway(t *testing.T, namespace, spec string) (*corev1.Pod, Decision, error) {
	t.Helper()
	text, err := yaml.YAMLToJSON([]byte("{metadata: {annotations: {inject.istio.io/templates: 'gateway, other'}}, spec: " + spec + "}"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := ReadPod(text)
	if err != nil {
		t.Fatal(err)
	}
	r.Namespace.Name = namespace
	d, err := gatewayConfig.Decide(r)
	if err != nil || len(d.Patch) == 0 {
		return r.Pod, d, err
	}
	r, err = ReadPod(patched(t, text, d.Patch))
	if err != nil {
		t.Fatal(err)
	}
	return r.Pod, d, nil
}

func TestMinimalGatewayMeetsRestrictedPodSecurity(t *testing.T) {
	pod, d, err := decideOnGateway(t, "shop", "{terminationGracePeriodSeconds: 2, containers: [{name: istio-proxy, image: auto, imagePullPolicy: Always}]}")
	if err != nil || d.Skipped != "" || d.Injected || len(d.Warnings) > 0 {
		t.Fatalf("got %+v, %v", d, err)
	}
	c, security := pod.Spec.Containers[0], pod.Spec.Containers[0].SecurityContext
	for what, ok := range map[string]bool{
		"runs the gateway":   c.Image == gatewayConfig.Image && c.Args[0] == "ingress" && c.ImagePullPolicy == corev1.PullIfNotPresent,
		"has no sidecar":     len(pod.Spec.InitContainers) == 0 && len(pod.Spec.Containers) == 1,
		"has an identity":    len(pod.Spec.Volumes) == 2 && len(c.VolumeMounts) == 2,
		"can pull the image": len(pod.Spec.ImagePullSecrets) == 1,
		"is probed":          c.ReadinessProbe.HTTPGet.Port.IntValue() == kubeletPort,
		"waits within grace": c.Lifecycle.PreStop.Sleep.Seconds == 2,
		"may use port 443":   pod.Spec.SecurityContext.Sysctls[0].Name == lowestPort,
		"is restricted":      *security.RunAsNonRoot && !*security.AllowPrivilegeEscalation && security.SeccompProfile != nil && security.Capabilities.Drop[0] == "ALL",
	} {
		if !ok {
			t.Errorf("not true: the pod %s: %+v", what, pod.Spec)
		}
	}
	if missing := gatewayConfig.Missing([]corev1.Pod{*pod}); len(missing.Pods)+len(missing.Skipped) > 0 {
		t.Errorf("the gateway counts as a pod without a sidecar: %+v", missing)
	}
	if again, err := gatewayConfig.Decide(Request{Pod: pod}); err != nil || !reflect.DeepEqual(again, Decision{}) {
		t.Errorf("deciding again gives %+v, %v", again, err)
	}
}

func TestGatewayKeepsItsOwnSettings(t *testing.T) {
	pod, _, err := decideOnGateway(t, "shop", `{
    securityContext: {runAsUser: 1000, sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "80"}]},
    volumes: [{name: own, emptyDir: {}}],
    containers: [{name: logs, image: logs}, {
      name: istio-proxy, image: auto, env: [{name: OWN, value: x}], ports: [{containerPort: 15020}], volumeMounts: [{name: own, mountPath: /own}],
      resources: {requests: {cpu: "2"}}, readinessProbe: {tcpSocket: {port: 443}}, lifecycle: {preStop: {sleep: {seconds: 20}}}}]}`)
	if err != nil {
		t.Fatal(err)
	}
	c := pod.Spec.Containers[1]
	for what, ok := range map[string]bool{
		"user":            c.SecurityContext.RunAsUser == nil,
		"sysctl":          len(pod.Spec.SecurityContext.Sysctls) == 1,
		"volume":          len(pod.Spec.Volumes) == 3 && len(c.VolumeMounts) == 3,
		"environment":     slices.Contains(c.Env, corev1.EnvVar{Name: "OWN", Value: "x"}),
		"port":            len(c.Ports) == 1,
		"resources":       c.Resources.Requests.Cpu().Value() == 2,
		"probe and hook":  c.ReadinessProbe.TCPSocket != nil && c.Lifecycle.PreStop.Sleep.Seconds == 20,
		"other container": pod.Spec.Containers[0].Image == "logs",
	} {
		if !ok {
			t.Errorf("the pod lost its %s: %+v", what, pod.Spec)
		}
	}
}

func TestGatewayTemplateExceptions(t *testing.T) {
	const placeholder = "containers: [{name: istio-proxy, image: auto}]"
	if pod, _, err := decideOnGateway(t, "shop", "{hostNetwork: true, "+placeholder+"}"); err != nil || pod.Spec.Containers[0].Image == autoImage || pod.Spec.SecurityContext != nil {
		t.Errorf("with hostNetwork: %+v, %v", pod.Spec, err)
	}
	for namespace, spec := range map[string]string{"isthmus-system": placeholder, "shop": "containers: [{name: istio-proxy, image: proxyv2}]"} {
		if _, d, err := decideOnGateway(t, namespace, "{"+spec+"}"); err != nil || d.Skipped == "" || len(d.Patch) > 0 {
			t.Errorf("%s in %s is not skipped: %+v, %v", spec, namespace, d, err)
		}
	}
	if _, _, err := decideOnGateway(t, "shop", "{containers: [{name: app, image: auto}]}"); err == nil || !strings.Contains(err.Error(), "no container istio-proxy") {
		t.Errorf("without the placeholder: %v", err)
	}
}

func TestGatewayHookThatRunsACommandBecomesADelay(t *testing.T) {
	for hooks, want := range map[string]int64{
		`preStop: {exec: {command: [sh, -c, "curl -XPOST localhost:15000/drain_listeners; sleep 20"]}}`: 20,
		`preStop: {exec: {command: [sleep, "600"]}}`:                                                    30,
		`preStop: {exec: {command: [drain]}}`:                                                           5,
		`postStart: {exec: {command: [pilot-agent, wait]}}`:                                             5,
	} {
		pod, d, err := decideOnGateway(t, "shop", "{containers: [{name: istio-proxy, image: auto, lifecycle: {"+hooks+"}}]}")
		sleeps := &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: want}}}
		if got := pod.Spec.Containers[0].Lifecycle; err != nil || !reflect.DeepEqual(got, sleeps) || len(d.Warnings) != 1 {
			t.Errorf("%s: got %v and the warnings %q, want %d s: %v", hooks, got, d.Warnings, want, err)
		}
	}
}
