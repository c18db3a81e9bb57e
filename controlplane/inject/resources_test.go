package inject

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestResourcesOfBothContainers(t *testing.T) {
	const (
		limited  = "containers: [{name: app, resources: {limits: {cpu: 1, memory: 1Gi}}}]"
		meshWide = `"resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "100m", "memory": "128Mi"}}`
		quota    = "{limits.cpu: 8, limits.memory: 8Gi}"
	)
	for _, test := range []struct {
		why, settings, annotations, spec, quota, limitRange string
		want, warning                                       string // REQUEST/LIMIT of CPU and memory
	}{
		{why: "defaults", want: "20m/0 64Mi/0"},
		{why: "a Guaranteed pod stays so", settings: meshWide, spec: limited, want: "100m/100m 128Mi/128Mi"},
		{why: "a Guaranteed pod becomes Burstable", spec: limited, want: "20m/0 64Mi/0", warning: "Guaranteed to Burstable"},
		{why: "limits below the default requests", annotations: "S/proxyCPULimit: 10m, S/proxyMemoryLimit: 48Mi", want: "10m/10m 48Mi/48Mi"},
		{why: "a pod's request above the mesh's limit", settings: meshWide, annotations: "S/proxyCPU: 200m", want: "200m/200m 128Mi/128Mi"},
		{why: "a limit of 0 removes the mesh's", settings: meshWide, annotations: `S/proxyCPULimit: "0"`, want: "100m/0 128Mi/128Mi"},
		{why: "a quota requires limits", spec: limited, quota: quota, want: "20m/500m 64Mi/256Mi", warning: "ResourceQuota"},
		{why: "a quota with annotations", spec: limited, quota: quota, annotations: `S/proxyCPULimit: "1", S/proxyMemoryLimit: 200Mi`, want: "20m/1 64Mi/200Mi", warning: "Burstable"},
		{why: "a quota and a large request", spec: limited, quota: "{limits.cpu: 8}", annotations: `S/proxyCPU: "2"`, want: "2/2 64Mi/0", warning: "ResourceQuota"},
		{why: "a quota that cannot apply to the pod", quota: quota, want: "20m/0 64Mi/0"},
		{why: "minimums", limitRange: "min: {cpu: 50m, memory: 16Mi}", want: "50m/0 64Mi/0"},
		{why: "default limits", limitRange: "default: {cpu: 300m, memory: 50Mi}", want: "20m/300m 50Mi/50Mi"},
		{why: "a ratio", limitRange: "default: {cpu: 1, memory: 1Gi}, maxLimitRequestRatio: {cpu: 3, memory: 4}", want: "334m/1 256Mi/1Gi"},
		{why: "pod-level resources", spec: "resources: {requests: {cpu: 1}}, containers: [{name: app}]", want: "0/0 64Mi/0"},
		{why: "Istio's placeholder", spec: "containers: [{name: app}, {name: istio-proxy, image: auto, resources: {requests: {cpu: 70m}}}]", want: "70m/0 64Mi/0"},
	} {
		namespace := Namespace{Quotas: []*corev1.ResourceQuota{{}}, LimitRanges: []*corev1.LimitRange{{}}}
		if err := yaml.Unmarshal([]byte("spec: {hard: "+test.quota+" }"), namespace.Quotas[0]); err != nil {
			t.Fatal(err)
		}
		if err := yaml.Unmarshal([]byte("spec: {limits: [{type: Container, "+test.limitRange+"}]}"), namespace.LimitRanges[0]); err != nil {
			t.Fatal(err)
		}
		if test.spec == "" {
			test.spec = "containers: [{name: app}]"
		}
		pod := "metadata: {annotations: {" + strings.ReplaceAll(test.annotations, "S/", "sidecar.istio.io/") + "}}\nspec: {" + test.spec + "}"
		got, err := admit(t, configFrom(t, test.settings), namespace, pod)
		if err != nil {
			t.Errorf("%s: %v", test.why, err)
			continue
		}
		r := got.Spec.InitContainers[1].Resources
		text := fmt.Sprintf("%s/%s %s/%s", r.Requests.Cpu(), r.Limits.Cpu(), r.Requests.Memory(), r.Limits.Memory())
		if text != test.want || !reflect.DeepEqual(r, got.Spec.InitContainers[0].Resources) || len(got.Spec.Containers) != 1 {
			t.Errorf("%s: got %s, want %s for both injected containers and one other container in %s", test.why, text, test.want, got.text)
		}
		if warnings := strings.Join(got.Warnings, "\n"); !strings.Contains(warnings, test.warning) || (warnings == "") != (test.warning == "") {
			t.Errorf("%s: got warnings %q, want %q", test.why, warnings, test.warning)
		}
	}
}
