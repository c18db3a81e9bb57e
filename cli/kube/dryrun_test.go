package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
	"isthmus.dev/isthmus/mesh/health"
)

const (
	injector = "admissionregistration.k8s.io/v1 MutatingWebhookConfiguration isthmus-inject " +
		"webhooks: [{name: w, objectSelector: {}, namespaceSelector: {matchLabels: {isthmus.dev/inject: enabled}}}]"
	joined        = "v1 ConfigMap isthmus-system/isthmus-root"
	shopNamespace = "v1 Namespace shop metadata: labels: {isthmus.dev/inject: enabled}"
	controlPlane  = "v1 Pod isthmus-system/cp metadata: labels: {app.kubernetes.io/name: isthmus, app.kubernetes.io/component: controlplane}; " +
		"spec: {containers: [{ports: [{name: webhook, containerPort: 9443}]}]}"
)

type admission = func(u *unstructured.Unstructured, dryRun bool) string

// injecting adds a sidecar to the pods that ask for one, or rejects them. A stored pod gets the given status.
func injecting(refusal, status string) admission {
	return func(u *unstructured.Unstructured, dryRun bool) string {
		if u.GetLabels()[labelInject] != "enabled" {
			return ""
		}
		_ = unstructured.SetNestedSlice(u.Object, []any{map[string]any{"name": "isthmus-proxy", "image": "proxy:1"}}, "spec", "initContainers")
		var fields map[string]any
		_ = yaml.Unmarshal([]byte(status), &fields)
		u.Object["status"] = fields
		return refusal
	}
}

func lines(checks ...health.Check) (text string) {
	for _, c := range checks {
		text += fmt.Sprintf("%s %s: %s | %s\n", c.Status, c.ID, c.Message, c.Hint)
	}
	return text
}

func wantTexts(t *testing.T, reason, got string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("%s: want %q in:\n%s", reason, want, got)
		}
	}
}

func TestDryRunsDiagnoseInjection(t *testing.T) {
	const unreachable = `failed calling webhook "namespace.inject.isthmus.dev": context deadline exceeded`
	usual := []string{injector, joined, controlPlane, shopNamespace}
	many := []string{injector, joined}
	for i := range maxDryRuns + 2 {
		many = append(many, strings.Replace(shopNamespace, "shop", fmt.Sprint("n", i), 1))
	}
	unchanged := func(*unstructured.Unstructured, bool) string { return "" }
	limitRange := func(u *unstructured.Unstructured, dryRun bool) string {
		if strings.Contains(fmt.Sprint(u.Object), "32Mi") {
			return "minimum memory usage per Container is 64Mi"
		}
		return injecting("", "")(u, dryRun)
	}
	for _, c := range []struct {
		reason  string
		objects []string
		admit   admission
		want    []string
	}{
		{"healthy", usual, injecting("", ""), []string{"ok injection: a dry run of a pod got a sidecar in shop"}},
		{"firewall", usual, injecting(unreachable, ""), []string{"fail injection", "allow TCP port 9443", "hostNetwork"}},
		{"firewall before any namespace is labelled", usual[:3], injecting(unreachable, ""), []string{"fail injection"}},
		{"Pod Security default", usual, injecting("violates PodSecurity", ""), []string{"fail injection: pods with a sidecar are rejected in shop", "cni.enabled=true"}},
		{"the same where nobody wants sidecars", usual[:3], injecting("violates PodSecurity", ""), []string{"ok injection: not tried in default"}},
		{"quota on limits", usual, injecting("failed quota: must specify limits.memory", ""), []string{"fail injection", "proxy.resources"}},
		{"full quota", usual, injecting("exceeded quota", ""), []string{"warn injection"}},
		{"a LimitRange that only the test pod violates", usual, limitRange, []string{"got a sidecar in shop"}},
		{"an unrelated policy", usual, func(*unstructured.Unstructured, bool) string { return "label team is required" }, []string{"ok injection: not tried in shop", "label team"}},
		{"not joined and skipped", []string{injector, shopNamespace}, unchanged, []string{"warn injection: a test pod got no sidecar in shop"}},
		{"joined but skipped", usual, unchanged, []string{"warn injection: a test pod got no sidecar in shop"}},
		{"no webhook", usual[1:], unchanged, []string{"fail injection", "does not exist"}},
		{"many namespaces", many, injecting("", ""), []string{"and 15 more; 2 more namespaces were not tried"}},
	} {
		s, client := newInstallServer(t, apiservertest.Documents(c.objects...))
		s.Admit = c.admit
		wantTexts(t, c.reason, lines(client.TryInjection(t.Context(), "", false)...), c.want...)
		if changes := s.History(); changes != "" {
			t.Errorf("%s: dry runs made changes: %s", c.reason, changes)
		}
	}
}

func TestCanaryNeedsPermissionToCleanUp(t *testing.T) {
	for _, verb := range []string{"create", "delete"} {
		s, c := newInstallServer(t, apiservertest.Documents(injector, joined, shopNamespace))
		s.Admit, s.Denied = injecting("", ""), []string{verb}
		wantTexts(t, verb, lines(c.TryInjection(t.Context(), "", true)...), "ok injection", "ok canary: not tried", "you lack the permission to "+verb)
		if changes := s.History(); changes != "" {
			t.Errorf("without %s: %s", verb, changes)
		}
	}
}

func TestCanaryWaitsForTheJoin(t *testing.T) {
	s, c := newInstallServer(t, apiservertest.Documents(injector, shopNamespace))
	s.Admit = injecting("", "")
	wantTexts(t, "a declared join is pending", lines(c.TryInjection(t.Context(), "", true)...), "ok canary: not tried: this cluster is waiting to join")
}

func TestCanaryIsAlwaysDeleted(t *testing.T) {
	const abandoned = "v1 Pod shop/abandoned metadata: labels: {app.kubernetes.io/name: isthmus-canary}"
	for reason, status := range map[string]string{
		"ok canary: in namespace shop, passed": "containerStatuses: [{name: isthmus-canary, state: {terminated: {exitCode: 0, message: passed}}}]",
		"did not finish":                       "{}",
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		s, c := newInstallServer(t, apiservertest.Documents(injector, joined, shopNamespace, abandoned))
		name := ""
		s.Admit = func(u *unstructured.Unstructured, dryRun bool) string {
			if !dryRun {
				name = u.GetName()
				interrupt()
			}
			return injecting("", status)(u, dryRun)
		}
		wantTexts(t, reason, lines(c.TryInjection(ctx, "shop", true)...), reason)
		if got := s.History(); got != "delete abandoned; write "+name+"; delete "+name {
			t.Errorf("%s: %s", reason, got)
		}
		interrupt()
	}
}

func TestJudgeCanary(t *testing.T) {
	exited := func(container, message string) string {
		return "containerStatuses: [{name: " + container + `, state: {terminated: {exitCode: 1, message: "isthmus-proxy: error: ` + message + `"}}}]`
	}
	const redirected = "initContainerStatuses: [{name: isthmus-init, state: {terminated: {exitCode: 0}}}"
	for _, c := range []struct {
		status string
		final  bool
		want   []string
	}{
		{exited("isthmus-canary", `replaced cluster IP\nisthmus-proxy: hint: socketLB`), true, []string{"fail", "replaced cluster IP | socketLB"}},
		{exited("isthmus-canary", "unknown command"), true, []string{"ok canary: not tried"}},
		{exited("isthmus-init", "open nftables"), true, []string{"fail", "open nftables", "gVisor"}},
		{"initContainerStatuses: [{name: isthmus-init, state: {running: {}}}]", false, []string{"fail", "isthmus-cni"}},
		{redirected + "]", false, []string{"fail", "port 15012"}},
		{redirected + ", {name: isthmus-proxy, started: true, state: {running: {}}}]", false, []string{"warn", "did not finish"}},
		{"initContainerStatuses: [{state: {waiting: {reason: ErrImagePull}}}]", true, []string{"warn", "imagePullSecrets"}},
		{`conditions: [{type: PodScheduled, status: "False"}]`, false, []string{"warn", "cannot be scheduled"}},
	} {
		var pod corev1.Pod
		if err := yaml.Unmarshal([]byte(c.status), &pod.Status); err != nil {
			t.Fatal(err)
		}
		check, final := judgeCanary(&pod)
		if wantTexts(t, c.status, lines(check), c.want...); final != c.final {
			t.Errorf("%s: final is %v", c.status, final)
		}
	}
}

func TestDryRunsBeforeInstall(t *testing.T) {
	const (
		workload  = "apps/v1 Deployment isthmus-system/cp spec: {template: {spec: {serviceAccountName: cp, containers: [{name: c, image: i}]}}}"
		quota     = "v1 ResourceQuota isthmus-system/q spec: {scopeSelector: {}}"
		cni       = "apps/v1 DaemonSet isthmus-system/cni"
		standIn   = "v1 Namespace default"
		namespace = "v1 Namespace isthmus-system"
	)
	for _, c := range []struct {
		reason, cluster, extra, trigger, refusal, want string
	}{
		{"nothing is rejected", standIn, "", "serviceAccountName", "no such account", "ok pods: admission control accepts"},
		{"GKE", standIn, "", "cp-", refusedPriority, "fail pods"},
		{"GKE with the chart's quota", standIn, quota, "cp-", refusedPriority, "ok pods"},
		{"a quota of the stand-in", standIn, "", "cp-", refusedQuotaUnset, "ok pods"},
		{"a quota of the real namespace", namespace, "", "cp-", refusedQuotaUnset, "fail pods"},
		{"a Pod Security default", standIn, "", "cp-", refusedPodSecurity, "fail pods"},
		{"a Pod Security label of the stand-in", standIn + " metadata: labels: {" + registry.LabelPodSecurity + ": restricted}", "", "cp-", refusedPodSecurity, "ok pods"},
		{"an unknown policy", standIn, "", "cp-", "denied", "warn pods"},
		{"NET_ADMIN is forbidden", standIn, "", "NET_ADMIN", refusedPodSecurity, "warn redirect: pods with a sidecar would be rejected in default"},
		{"the same with the CNI plugin", standIn, cni, "NET_ADMIN", refusedPodSecurity, "ok redirect"},
	} {
		s, client := newInstallServer(t, apiservertest.Documents(c.cluster))
		s.Admit = func(u *unstructured.Unstructured, _ bool) string {
			if strings.Contains(fmt.Sprint(u.Object), c.trigger) {
				return c.refusal
			}
			return ""
		}
		objects := []string{workload}
		if c.extra != "" {
			objects = append(objects, c.extra)
		}
		checks, err := client.TryInstall(t.Context(), []byte(apiservertest.Documents(objects...)))
		wantTexts(t, c.reason, lines(checks...), c.want)
		if err != nil || s.History() != "" {
			t.Errorf("%s: got %v, or a change", c.reason, err)
		}
	}
}

func TestCheckEnvironment(t *testing.T) {
	const (
		cilium    = "v1 ConfigMap kube-system/cilium-config data: "
		elsewhere = `v1 ConfigMap cilium/cilium-config data: {bpf-lb-sock: "true"}`
		gvisor    = "node.k8s.io/v1 RuntimeClass sandbox handler: runsc"
	)
	for _, c := range []struct {
		objects []string
		want    string
	}{
		{[]string{shopNamespace}, ""},
		{[]string{cilium + `{kube-proxy-replacement: "true"}`}, "socketLB.hostNamespaceOnly=true"},
		{[]string{cilium + `{kube-proxy-replacement: "true", bpf-lb-sock-hostns-only: "true", cni-exclusive: "true"}`}, "ok cilium"},
		{[]string{cilium + `{cni-exclusive: "true"}`, "apps/v1 DaemonSet kube-system/isthmus-cni"}, "cni.exclusive=false"},
		{[]string{elsewhere}, ""},
		{[]string{elsewhere, "apps/v1 DaemonSet cilium/cilium"}, "socketLB"},
		{[]string{gvisor}, "ok runtime"},
		{[]string{gvisor, "v1 Pod shop/a spec: {runtimeClassName: sandbox, initContainers: [{name: isthmus-proxy}]}"}, "warn runtime: gVisor has no nftables, so sidecars cannot work in shop/a"},
	} {
		documents := apiservertest.Documents(c.objects...)
		_, client := newInstallServer(t, documents)
		if got := lines(client.CheckEnvironment(t.Context(), []byte(documents))...); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.objects, got, c.want)
		}
	}
}
