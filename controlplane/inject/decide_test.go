package inject

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// admitted is a pod after the webhook has handled it.
type admitted struct {
	*corev1.Pod
	Decision
	text []byte
}

// admit decides about a pod in YAML, applies the recorded patch, and checks that a second call changes nothing.
func admit(t *testing.T, c Config, namespace Namespace, pod string) (out admitted, err error) {
	t.Helper()
	if out.text, err = yaml.YAMLToJSON([]byte(pod)); err != nil {
		t.Fatal(err)
	}
	for call := range 2 {
		r, err := ReadPod(out.text)
		if err != nil {
			t.Fatal(err)
		}
		r.Namespace, r.Nonce, out.Pod = namespace, fmt.Sprint("n", call), r.Pod
		d, err := c.Decide(r)
		if err != nil {
			return out, err
		}
		if operations := d.Record(r.Pod); call == 0 {
			out.Decision, out.text = d, patched(t, out.text, operations)
		} else if len(operations) > 0 {
			t.Errorf("a second call changes the pod: %+v\n%s", operations, pod)
		}
	}
	return out, nil
}

func mustAdmit(t *testing.T, c Config, pod string) admitted {
	t.Helper()
	out, err := admit(t, c, Namespace{Name: "shop"}, pod)
	if err != nil {
		t.Fatalf("%v\n%s", err, pod)
	}
	return out
}

func patched(t *testing.T, document []byte, operations []Operation) []byte {
	t.Helper()
	text, err := json.Marshal(operations)
	if err != nil {
		t.Fatal(err)
	}
	patch, err := jsonpatch.DecodePatch(text)
	if err == nil {
		document, err = patch.Apply(document)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return document
}

// changed returns the pod as JSON after another webhook's change.
func (a admitted) changed(t *testing.T, change func(*corev1.Pod)) string {
	t.Helper()
	p := a.DeepCopy()
	change(p)
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (a admitted) probes() string {
	for _, e := range a.Spec.InitContainers[1].Env {
		if e.Name == probesEnv {
			return e.Value
		}
	}
	return ""
}

func annotated(annotations string) string {
	return "metadata: {annotations: {" + annotations + "}}\n" + plain
}

func configFrom(t *testing.T, text string) (c Config) {
	t.Helper()
	if err := c.ReadSettings("{" + text + "}"); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestSkippedPodsRecordTheReason(t *testing.T) {
	const optOut, ours = `sidecar.istio.io/inject: "false"`, "isthmus.dev/inject: enabled"
	beside, ambient := Config{IgnoreIstioLabels: true}, map[string]string{dataplaneMode: "ambient"}
	with := func(container string) string { return "spec: {containers: [{name: app}, " + container + "]}" }
	labelled := func(labels string) string { return "metadata: {labels: {" + labels + "}}\n" + plain }
	windows := "{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [windows]}]}"
	affinity := "spec: {containers: [{name: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [%s]}}}}"
	for _, test := range []struct {
		config    Config
		namespace map[string]string
		pod, want string
	}{
		{pod: labelled(optOut), want: "sidecar.istio.io/inject: false"},
		{pod: labelled(optOut + ", " + ours)},
		{pod: "metadata: {labels: {" + ours + "}, annotations: {" + optOut + "}}\n" + plain},
		{config: beside, pod: labelled(optOut)},
		{config: beside, namespace: map[string]string{"istio.io/rev": "isthmus"}, pod: annotated(optOut), want: "sidecar.istio.io/inject: false"},
		{config: beside, namespace: map[string]string{"istio.io/rev": "isthmus", LabelInject: "enabled"}, pod: labelled(optOut)},
		{config: beside, pod: labelled(optOut + ", istio.io/rev: isthmus"), want: "sidecar.istio.io/inject: false"},
		{pod: `metadata: {labels: {sidecar.istio.io/inject: "true"}, annotations: {` + optOut + "}}\n" + plain},
		{config: beside, pod: annotated("isthmus.dev/inject: disabled"), want: "isthmus.dev/inject: disabled"},
		{pod: annotated(annotationSkipped + ": copied from another pod")},
		{pod: with("{name: istio-proxy, image: proxyv2}"), want: "Istio's proxy"},
		{pod: "spec: {containers: [{name: app}], initContainers: [{name: linkerd-proxy}]}", want: "Linkerd's proxy"},
		{pod: with("{name: consul-dataplane-web}"), want: "Consul's proxy"},
		{pod: with("{name: kuma-sidecar}"), want: "Kuma's proxy"},
		{pod: with("{name: envoy-sidecar}")},
		{pod: labelled("istio.io/dataplane-mode: ambient"), want: "ambient"},
		{namespace: ambient, pod: plain, want: "ambient"},
		{namespace: ambient, pod: labelled("istio.io/dataplane-mode: none")},
		{pod: "spec: {os: {name: windows}, containers: [{name: app}]}", want: "Windows"},
		{pod: "spec: {nodeSelector: {kubernetes.io/os: windows}, containers: [{name: app}]}", want: "Windows"},
		{pod: fmt.Sprintf(affinity, windows), want: "Windows"},
		{pod: fmt.Sprintf(affinity, windows+", {}")},
	} {
		got, err := admit(t, test.config, Namespace{Name: "shop", Labels: test.namespace}, test.pod)
		if why := got.Annotations[annotationSkipped]; err != nil || hasSidecar(got.Pod) != (test.want == "") || !strings.Contains(why, test.want) || (why == "") != (test.want == "") {
			t.Errorf("%+v: sidecar %v, reason %q, error %v", test, hasSidecar(got.Pod), why, err)
		}
	}
}

func TestMissingUsesTheRecordedReason(t *testing.T) {
	pod := func(name, reason string) corev1.Pod {
		p := read(t, []byte("spec: {containers: [{name: istio-proxy, image: proxyv2}]}"))
		p.Namespace, p.Name, p.Annotations = "shop", name, map[string]string{annotationSkipped: reason}
		return *p
	}
	m := Config{}.Missing([]corev1.Pod{pod("skipped", "why"), pod("early", skippedBeforeJoin), pod("unseen", "")})
	if !slices.Equal(m.Pods, []string{"shop/early", "shop/unseen"}) || !slices.Equal(m.Skipped, []string{"shop/skipped (why)"}) {
		t.Errorf("missing %q, skipped %q", m.Pods, m.Skipped)
	}
}

func TestSettingsBecomeArguments(t *testing.T) {
	const traffic = "traffic.sidecar.istio.io/"
	for _, test := range []struct{ settings, annotations, want, absent string }{
		{"", "", "--exclude-inbound=15020,15021 sidecar ", "--concurrency"},
		{"", traffic + `excludeOutboundIPRanges: "10.96.0.1/32, 10.1.2.3/16,10.0.0.9,fd00::/8"`, "--exclude-outbound-ranges=10.96.0.1/32,10.1.0.0/16,10.0.0.9/32 ", ""},
		{"", traffic + `includeOutboundIPRanges: "", ` + traffic + `includeOutboundPorts: "80"`, "--include-outbound=80 --include-outbound-ranges= ", ""},
		{"", traffic + `includeInboundPorts: "80,81", ` + traffic + `excludeInboundPorts: "80"`, "=15020,15021 --include-inbound=80,81 ", ""},
		{`"includeIPRanges": "10.0.0.0/8"`, "", "--include-outbound-ranges=10.0.0.0/8 ", ""},
		{`"includeIPRanges": "10.0.0.0/8"`, traffic + `includeOutboundIPRanges: "*"`, "", "--include"},
		{`"excludeOutboundPorts": "25"`, "", "--exclude-outbound=25 ", ""},
		{`"excludeOutboundPorts": "25"`, traffic + `excludeOutboundPorts: ""`, "", "--exclude-outbound"},
		{"", "sidecar.istio.io/proxyCPULimit: 2500m", "", "--concurrency"},
		{`"concurrency": 1`, "sidecar.istio.io/proxyCPULimit: 2500m", "--concurrency=1", ""},
		{"", `proxy.istio.io/config: "concurrency: 1"`, "--concurrency=1", ""},
		{`"concurrency": 0`, "", "--concurrency=1", ""},
		{`"concurrency": 2`, "", "--concurrency=2", ""},
		{`"concurrency": 2`, `proxy.istio.io/config: "concurrency: 4"`, "--concurrency=4", ""},
		{`"concurrency": 0`, "sidecar.istio.io/proxyCPULimit: 2500m", "--concurrency=3", ""},
		{"", `proxy.istio.io/config: "termination_drain_duration: 5s"`, "--drain=5s", ""},
		{`"logLevel": "error"`, "", "--envoy-log-level=error", ""},
		{`"logLevel": "error"`, `sidecar.istio.io/logLevel: debug, sidecar.istio.io/agentLogLevel: "default:warn"`, "--envoy-log-level=debug --log-level=warn", ""},
	} {
		added := mustAdmit(t, configFrom(t, test.settings), annotated(test.annotations)).Spec.InitContainers
		if got := strings.Join(append(added[0].Args, added[1].Args...), " "); !strings.Contains(got, test.want) || test.absent != "" && strings.Contains(got, test.absent) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestInvalidSettingsNameTheirSource(t *testing.T) {
	for annotations, want := range map[string]string{
		excludeOutboundIPRanges + `: "*"`:              `excludeOutboundIPRanges: "*" is not an IP range`,
		includeInboundPorts + `: "80-90"`:              `includeInboundPorts: "80-90" is not a port`,
		proxyConfig + `: "concurrency: -1"`:            "config: concurrency -1 is not a number",
		logLevel + ": loud":                            `logLevel: "loud" is not one of`,
		mergeMetrics + ": maybe":                       `merge-metrics: "maybe" is not`,
		readinessPeriod + ": 1s":                       `periodSeconds: "1s" is not a whole number`,
		proxyCPU + `: "2", ` + proxyCPULimit + `: "1"`: "cpu request 2 exceeds its limit 1",
	} {
		if _, err := admit(t, Config{}, Namespace{}, annotated(annotations)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", annotations, err, want)
		}
	}
	if err := new(Config).ReadSettings(`{"excludeIPRanges": "ten"}`); err == nil || !strings.Contains(err.Error(), "Helm value proxy.excludeIPRanges") {
		t.Errorf("an invalid mesh-wide range: %v", err)
	}
}

func TestSettingsWithoutEffectAreNamed(t *testing.T) {
	got := mustAdmit(t, Config{}, annotated(`sidecar.istio.io/proxyImage: a, istio.io/reroute-virtual-interfaces: b, sidecar.istio.io/interceptionMode: TPROXY,
		sidecar.istio.io/nativeSidecar: "true", sidecar.istio.io/proxyCPU: 1m, notistio.io/a: b, traffic.sidecar.istio.io/excludeOutboundIPRanges: "::/0",
		proxy.istio.io/config: '{concurrency: 2, holdApplicationUntilProxyStarts: true, tracing: {}, proxyMetadata: {ISTIO_META_DNS_CAPTURE: "true", A: b}}'`))
	want := []string{"reroute-virtual-interfaces", "interceptionMode", "proxyImage", "proxyMetadata.A", "tracing", "::/0"}
	if !slices.EqualFunc(got.Warnings, want, strings.Contains) || got.Annotations[annotationWarnings] != strings.Join(got.Warnings, "\n") {
		t.Errorf("got warnings %q and annotation %q, want warnings about %q", got.Warnings, got.Annotations[annotationWarnings], want)
	}
}

func TestPullSecretsAreAddedOnce(t *testing.T) {
	for _, pod := range []string{plain, "spec: {imagePullSecrets: [{name: a}], containers: [{name: app}]}"} {
		if got := fmt.Sprint(mustAdmit(t, Config{ImagePullSecrets: "a,b"}, pod).Spec.ImagePullSecrets); got != "[{a} {b}]" {
			t.Errorf("%s: got %s", pod, got)
		}
	}
}

func TestHandlersAreRewritten(t *testing.T) {
	for _, test := range []struct{ handler, probes, kept, warning string }{
		{handler: "lifecycle: {preStop: {httpGet: {path: /stop, port: web}}}", probes: `{"app/prestopz/n0":{"http":{"port":80,"path":"/stop"},"hook":true}}`, kept: "/app-health/app/prestopz/n0"},
		{handler: "lifecycle: {postStart: {httpGet: {port: 81, scheme: HTTPS}}}", probes: `{"app/poststartz/n0":{"http":{"port":81,"tls":true},"hook":true}}`},
		{handler: "lifecycle: {preStop: {sleep: {seconds: 5}}}", kept: `"sleep"`},
		{handler: "lifecycle: {preStop: {httpGet: {host: registry.example.com, port: 80}}}", kept: "registry.example.com"},
		{handler: "livenessProbe: {grpc: {port: 90, mode: TLS}, future: 1}", probes: `{"app/livez":{"grpc":{"port":90,"tls":true}}}`, kept: `"future":1`},
		{handler: `livenessProbe: {httpGet: {port: 80, protocol: HTTP2, path: "/$$(A)"}}`, probes: `{"app/livez":{"http":{"port":80,"path":"/\u0024\u0024(A)","http2":true}}}`},
		{handler: "livenessProbe: {httpGet: {port: 80, future: 1}}", kept: `"future":1`, warning: "httpGet.future"},
	} {
		got := mustAdmit(t, Config{}, "spec: {containers: [{name: app, ports: [{name: web, containerPort: 80}], "+test.handler+"}]}")
		if got.probes() != test.probes || !strings.Contains(string(got.text), test.kept) || !strings.Contains(fmt.Sprint(got.Warnings), test.warning) {
			t.Errorf("%+v: got probes %s, warnings %q and\n%s", test, got.probes(), got.Warnings, got.text)
		}
	}
	if got := mustAdmit(t, Config{}, "metadata: {annotations: {"+rewriteProbers+`: "false"}}`+"\nspec: {containers: [{name: app, livenessProbe: {tcpSocket: {port: 80}}}]}"); got.probes() != "" {
		t.Errorf("rewriting is disabled, but the sidecar has %s", got.probes())
	}
}

func TestPrometheusAnnotationsAreMerged(t *testing.T) {
	const merged = "path=/stats/prometheus port=15020 scrape=true"
	for _, test := range []struct{ settings, annotations, args, after string }{
		{"", "", "", merged},
		{"", `P/scrape: "true", P/port: "8080"`, "port=8080 path=/metrics", merged},
		{"", `P/scrape: "true"`, "port=9000 path=/metrics", merged},
		{"", `P/port: admin, P/path: stats, P/scheme: https`, "port=9000 path=/stats tls", "path=/stats/prometheus port=15020 scheme=http scrape=true"},
		{"", `prometheus_io_port: "80", P/param_format: text`, "port=80 path=/metrics?format=text", "param_format=text " + merged},
		{"", `P/scrape: "false", P/port: "80"`, "", "port=80 scrape=false"},
		{"", `P/port: unknown`, "", "port=unknown"},
		{"", `P/port: "80", prometheus.istio.io/merge-metrics: "false"`, "", "port=80"},
		{`"noMetricsMerge": true`, `P/port: "80"`, "", "port=80"},
	} {
		got := mustAdmit(t, configFrom(t, test.settings), "metadata: {annotations: {"+strings.ReplaceAll(test.annotations, "P/", "prometheus.io/")+"}}\n"+
			"spec: {containers: [{name: app}, {name: exporter, ports: [{name: admin, containerPort: 9000}]}]}")
		var args, after []string
		for _, arg := range got.Spec.InitContainers[1].Args {
			if rest, ok := strings.CutPrefix(arg, "--application-metrics-"); ok {
				args = append(args, rest)
			}
		}
		for key, value := range got.Annotations {
			if strings.HasPrefix(key, "prometheus") && key != mergeMetrics {
				after = append(after, strings.TrimPrefix(key, "prometheus.io/")+"="+value)
			}
		}
		if slices.Sort(after); strings.Join(args, " ") != test.args || strings.Join(after, " ") != test.after {
			t.Errorf("%+v: got arguments %q and annotations %q", test, args, after)
		}
	}
}

const probed = `
metadata: {annotations: {prometheus.io/scrape: "true", prometheus.io/port: "80", prometheus.io/path: /metrics}}
spec:
  containers:
  - name: app
    livenessProbe: {tcpSocket: {port: 80}}
    lifecycle: {preStop: {httpGet: {port: 80, path: /stop}}}
`

func TestReinvocationHandlesLaterContainers(t *testing.T) {
	later := read(t, []byte("spec: {containers: [{name: daprd, readinessProbe: {httpGet: {port: 3501}}}], initContainers: [{name: vault-init}]}")).Spec
	for _, pod := range []string{plain, probed} {
		first := mustAdmit(t, Config{}, pod)
		got := mustAdmit(t, Config{}, first.changed(t, func(p *corev1.Pod) {
			p.Spec.Containers, p.Spec.InitContainers = slices.Concat(later.Containers, p.Spec.Containers), slices.Concat(later.InitContainers, p.Spec.InitContainers)
		}))
		if order := got.Spec.InitContainers; len(order) != 3 || order[0].Name != initContainer || order[2].Name != "vault-init" {
			t.Errorf("init containers %+v", order)
		}
		if added := got.Spec.Containers[0]; added.ReadinessProbe.HTTPGet.Port.IntVal != kubeletPort || len(added.VolumeMounts) != 1 {
			t.Errorf("the added container is %+v", added)
		}
		if !strings.Contains(got.probes(), `"daprd/readyz":{"http":{"port":3501}}`) || !strings.HasPrefix(got.probes(), strings.TrimSuffix(first.probes(), "}")) {
			t.Errorf("the probes were %s and are %s", first.probes(), got.probes())
		}
	}
}

func TestSidecarOfEarlierReleaseIsLeftAlone(t *testing.T) {
	if got := mustAdmit(t, Config{}, probed+"  initContainers: [{name: isthmus-init}, {name: isthmus-proxy}]"); len(got.Patch) > 0 {
		t.Errorf("patch %+v", got.Patch)
	}
}

func TestSidecarIsWithdrawnForAnotherMesh(t *testing.T) {
	first := mustAdmit(t, Config{}, probed)
	addProxy := func(p *corev1.Pod) {
		p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: "linkerd-proxy"})
	}
	want := read(t, []byte(probed))
	addProxy(want)
	want.Annotations[annotationSkipped] = "the pod has Linkerd's proxy, container linkerd-proxy"
	if diff := cmp.Diff(want, mustAdmit(t, Config{}, first.changed(t, addProxy)).Pod, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	takeProbe := func(env ...corev1.EnvVar) string {
		return first.changed(t, func(p *corev1.Pod) {
			p.Spec.Containers[0].LivenessProbe.HTTPGet.Port.IntVal = metricsPort
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: istioProxy, Env: env})
		})
	}
	got := mustAdmit(t, Config{}, takeProbe(corev1.EnvVar{Name: "ISTIO_KUBE_APP_PROBERS", Value: `{"/app-health/app/livez":{"httpGet":{"path":"/app-health/app/livez","port":15021},"timeoutSeconds":1}}`}))
	if probers := got.Spec.Containers[1].Env[0].Value; hasSidecar(got.Pod) || probers != `{"/app-health/app/livez":{"tcpSocket":{"port":80},"timeoutSeconds":1}}` {
		t.Errorf("Istio's proxy probes %s in %s", probers, got.text)
	}
	if _, err := admit(t, Config{}, Namespace{}, takeProbe()); err == nil || !strings.Contains(err.Error(), "both injectors have rewritten livenessProbe") {
		t.Errorf("a probe that cannot be restored: %v", err)
	}
}
