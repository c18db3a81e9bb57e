package inject

import (
	"encoding/json"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/test/kit/golden"
)

func read(t *testing.T, text []byte) *corev1.Pod {
	t.Helper()
	var p corev1.Pod
	if err := yaml.UnmarshalStrict(text, &p); err != nil {
		t.Fatal(err)
	}
	return &p
}

// TestPod: what becomes of pods of many forms. The changes fit the pod that they are for.
func TestPod(t *testing.T) {
	golden.Cases(t, "testdata/*.txtar", func(t *testing.T, a *golden.Archive) {
		in, _ := a.File("pod.yaml")
		changes, err := Pod(read(t, in), Config{Image: "example.org/proxy:1", ControlPlane: "controlplane:15012"})
		if err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(changes)
		if err != nil {
			t.Fatal(err)
		}
		patch, err := jsonpatch.DecodePatch(text)
		if err != nil {
			t.Fatal(err)
		}
		before, err := yaml.YAMLToJSON(in)
		if err != nil {
			t.Fatal(err)
		}
		after, err := patch.Apply(before)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		out, err := yaml.JSONToYAML(after)
		if err != nil {
			t.Fatal(err)
		}
		a.Compare(t, "injected.yaml", out)
		if again := read(t, out); !hasSidecar(again) {
			t.Error("a pod with a sidecar would get another")
		}
	})
}

const plain = "spec: {containers: [{name: app, image: app}]}"

// skipped is why a pod gets no new sidecar under the default Config, or "".
func skipped(p *corev1.Pod, namespace string) string {
	if hasSidecar(p) {
		return HasSidecar
	}
	return Config{}.skips(p, Namespace{Name: namespace})
}

func TestSkips(t *testing.T) {
	for _, test := range []struct {
		why, namespace, pod string
		skipped             bool
	}{
		{"a pod like most", "shop", plain, false},
		{"the mesh's own", "isthmus-system", plain, true},
		{"the cluster's own", "kube-system", plain, true},
		{"it says no", "shop", "metadata: {labels: {isthmus.dev/inject: disabled}}\n" + plain, true},
		{"it says no as Istio has it", "shop", `metadata: {labels: {sidecar.istio.io/inject: "false"}}` + "\n" + plain, true},
		{"or by an annotation", "shop", `metadata: {annotations: {sidecar.istio.io/inject: "false"}}` + "\n" + plain, true},
		{"it has no network", "shop", "spec: {podNetwork: Isolated, containers: [{name: app, image: app}]}", true},
		{"nothing of it can be redirected", "shop", "spec: {hostNetwork: true, containers: [{name: app, image: app}]}", true},
		{"it has one", "shop", "spec: {containers: [{name: isthmus-proxy, image: app}]}", true},
	} {
		if why := skipped(read(t, []byte(test.pod)), test.namespace); (why != "") != test.skipped {
			t.Errorf("%s: %q", test.why, why)
		}
	}
}

// TestRefused: pods that would not work are refused with what to do, and not made otherwise than they were meant.
func TestRefused(t *testing.T) {
	for why, test := range map[string]struct{ pod, says string }{
		"a container is the sidecar's user": {"spec: {containers: [{name: app, image: app, securityContext: {runAsUser: 1337}}]}", "user 1337"},
		"all of them are":                   {"spec: {securityContext: {runAsUser: 1337}, containers: [{name: app, image: app}]}", "user 1337"},
		"no port":                           {`metadata: {annotations: {traffic.sidecar.istio.io/excludeInboundPorts: "80,x"}}` + "\n" + plain, `"x" is not a port`},
		"no duration":                       {`metadata: {annotations: {proxy.istio.io/config: "terminationDrainDuration: long"}}` + "\n" + plain, `"long" is not a duration`},
		"no quantity":                       {`metadata: {annotations: {sidecar.istio.io/proxyCPU: much}}` + "\n" + plain, `"much" is not a resource quantity`},
	} {
		if _, err := Pod(read(t, []byte(test.pod)), Config{}); err == nil || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v, want %q", why, err, test.says)
		}
	}
	if _, err := Pod(read(t, []byte("spec: {securityContext: {runAsUser: 1337}, containers: [{name: app, image: app, securityContext: {runAsUser: 1000}}]}")), Config{}); err != nil {
		t.Errorf("its containers are another user: %v", err)
	}
}
