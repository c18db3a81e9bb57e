package inject

import (
	"fmt"
	"strings"
	"testing"

	kubejson "k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/deploy/chart"
)

const files = `# a comment
apiVersion: v1
kind: Service
metadata: {name: web}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop, future: {kept: 1}}
spec:
  replicas: 2
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web, future: kept}]}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: night}
spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: c, image: c}]}}}}}
---
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Pod, metadata: {name: host}, spec: {hostNetwork: true, containers: [{name: c, image: c}]}}
- {apiVersion: v1, kind: Pod, metadata: {name: one}, spec: {containers: [{name: c, image: c}]}}
`

func TestLargeDocuments(t *testing.T) {
	c := inject.Config{Image: "proxy", ControlPlane: inject.ControlPlane}
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: c, args: [%sa]}]}}\n"
	if _, _, err := Inject(fmt.Appendf(nil, pod, strings.Repeat("a,", 2_000_000)), c); err == nil || !strings.Contains(err.Error(), "values") {
		t.Errorf("a pod with two million arguments gives the error %v", err)
	}
	padded := "- {apiVersion: v1, kind: ConfigMap, metadata: {name: m}, data: {a: '" + strings.Repeat(",", 300_000) + "'}}\n"
	list := "apiVersion: v1\nkind: List\nitems:\n" + strings.Repeat(padded, 4) + "- " + fmt.Sprintf(pod, "")
	out, results, err := Inject([]byte(list), c)
	if err != nil || len(results) != 1 || strings.Count(string(out), "\nkind: ") != 5 {
		t.Errorf("a large List gives %v, %v; want its five items as documents", results, err)
	}
}

func TestResultQuotesANameWithControlCharacters(t *testing.T) {
	pod := `{apiVersion: v1, kind: Pod, metadata: {name: "a\e[2J\nb"}, spec: {containers: [{name: c, image: c}]}}`
	_, results, err := Inject([]byte(pod), inject.Config{Image: "proxy", ControlPlane: inject.ControlPlane})
	if want := `Pod "a\x1b[2J\nb"`; err != nil || len(results) != 1 || results[0].Object != want {
		t.Errorf("got %+v, %v; want the object %s", results, err, want)
	}
}

// TestInject: every pod that is described gets a sidecar, once; all else stays.
func TestInject(t *testing.T) {
	rendered, err := chart.Rendered(nil, []string{"image.registry=registry.example.com,image.tag=7,image.pullPolicy=Always"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := sidecarOf(rendered)
	if want := (inject.Config{Image: "registry.example.com/proxy:7", PullPolicy: "Always", ControlPlane: inject.ControlPlane}); err != nil || c != want {
		t.Fatalf("the sidecar is %+v, %v; want %+v", c, err, want)
	}
	out, results, err := Inject([]byte(files), c)
	if err != nil {
		t.Fatal(err)
	}
	want := []Result{{Object: "Deployment shop/web"}, {Object: "CronJob night"}, {Object: "Pod host", Left: "the pod uses hostNetwork, so its traffic cannot be redirected"}, {Object: "Pod one"}}
	if len(results) != len(want) {
		t.Fatalf("results %+v, want %+v", results, want)
	}
	for i := range want {
		if results[i] != want[i] {
			t.Errorf("result %+v, want %+v", results[i], want[i])
		}
	}
	if n := strings.Count(string(out), "name: isthmus-proxy\n"); n != 3 {
		t.Errorf("%d sidecars, want 3:\n%s", n, out)
	}
	for _, kept := range []string{"# a comment\n", "future:\n    kept: 1\n", "future: kept\n", "replicas: 2\n", "hostNetwork: true\n"} {
		if !strings.Contains(string(out), kept) {
			t.Errorf("%q is lost:\n%s", kept, out)
		}
	}
	again, _, err := Inject(out, c)
	if err != nil || string(again) != string(out) {
		t.Errorf("a second time changes something: %v\n%s", err, again)
	}
}

// TestMistakes: what is wrong is named.
func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"a: [": "document 1:", "- a\n": "not a Kubernetes object",
		"kind: Deployment\nmetadata: {name: web}\n":                                                             "Deployment web: the pod has no containers",
		"kind: Pod\nmetadata: {name: p}\nspec: {containers: 7}\n":                                               "Pod p: read the pod template",
		"kind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: c, securityContext: {runAsUser: 1337}}]}\n": "Pod p: container c runs as user 1337",
		"kind: Service\n---\nkind: Pod\nmetadata: {name: p, namespace: a}\nspec: {template: 1}\n":               "document 2: Pod a/p",
		"kind: CronJob\nmetadata: {name: p}\nspec: {jobTemplate: [1]}\n":                                        "CronJob p: the pod has no containers",
	} {
		if _, _, err := Inject([]byte(text), inject.Config{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if out, results, err := Inject(nil, inject.Config{}); err != nil || len(out) > 0 || len(results) > 0 {
		t.Errorf("of nothing: %s, %v, %v", out, results, err)
	}
}

func TestInjectReadsFilesAsKubectlDoes(t *testing.T) {
	const pod = `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p","annotations":{"a":"\/\ud83d\ude80"}},"spec":{"activeDeadlineSeconds":9007199254740993,"containers":[{"name":"c"}]}}`
	utf16 := "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(files, "\n", "\r\n"), ""), "\x00") + "\x00"
	for _, c := range []struct {
		why, in  string
		sidecars int
		kept     string
	}{
		{"UTF-16 with CRLF", utf16, 3, "# a comment\napiVersion: v1\n"},
		{"concatenated JSON keeps large integers", pod + pod + "\n" + pod, 3, "9007199254740993"},
		{"empty documents", "---\n---\n# none\n---\n" + pod + "\n---\n", 1, "name: p"},
		{"a list of one kind", "apiVersion: v1\nkind: PodList\nitems: [{metadata: {name: p}, spec: {containers: [{name: c}]}}]\n", 1, "kind: Pod\n"},
		{"merge keys", "kind: Pod\nspec: {containers: [&a {name: a, image: i}, {<<: *a, name: b}]}\n", 1, "image: i\n    name: b"},
		{"another project's Job", "apiVersion: batch.volcano.sh/v1alpha1\nkind: Job\nspec: {tasks: []}\n", 0, "tasks: []"},
	} {
		out, _, err := Inject([]byte(c.in), inject.Config{})
		if n := strings.Count(string(out), "name: isthmus-proxy\n"); err != nil || n != c.sidecars || !strings.Contains(string(out), c.kept) {
			t.Errorf("%s: %d sidecars, error %v; want %d and %q in:\n%s", c.why, n, err, c.sidecars, c.kept, out)
		}
	}
	for in, want := range map[string]string{"a: 1\n---\nspec:\n\tb: 1\n": "line 4: not YAML: found character that cannot start any token", "a: 1\nb: caf\xe9\n": "line 2: the value"} {
		if _, _, err := Inject([]byte(in), inject.Config{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", in, err, want)
		}
	}
}

func TestHelmValuesReachTheInjector(t *testing.T) {
	rendered, err := chart.Rendered(nil, []string{"proxy.resources.limits.memory=200Mi,proxy.concurrency=2,proxy.excludeOutboundPorts={25,587},imagePullSecrets[0].name=pull,injection.istioLabel=false"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := sidecarOf(rendered)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(rendered), "- --concurrency=2\n") {
		t.Error("the east-west gateway does not use proxy.concurrency")
	}
	out, results, err := Inject([]byte(`{kind: Pod, metadata: {annotations: {sidecar.istio.io/inject: "false", sidecar.istio.io/proxyImage: a}}, spec: {containers: [{name: c}]}}`), c)
	if err != nil || !strings.Contains(results[0].Warnings, "sidecar.istio.io/proxyImage") {
		t.Fatalf("results %+v, error %v", results, err)
	}
	for _, want := range []string{"memory: 200Mi", "--concurrency=2", "--exclude-outbound=25,587", "name: pull"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
}

func TestOutputIsFormattedAsByKubectl(t *testing.T) {
	const pod = `{"kind":"Pod","spec":{"containers":[{"name":"c"}]},"a10":[1000000.0,1.5,1e21,-0.0,9007199254740993,null,[],{}],"a9":` +
		`["yes","1:30","010","2001-01-01","","a\nb\n","<\u2028\u00e9\t>",` +
		`"a long sentence that has to be folded, as it has more than eighty characters"]}`
	out, _, err := Inject([]byte(pod), inject.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var object map[string]any
	if err := kubejson.Unmarshal([]byte(pod), &object); err != nil {
		t.Fatal(err)
	}
	delete(object, "spec")
	if want, err := yaml.Marshal(object); err != nil || !strings.HasPrefix(string(out), string(want)) {
		t.Errorf("got\n%s\nwant it to start with\n%s\nerror: %v", out, want, err)
	}
}

func TestInjectAllocatesLessThanParsingAndPrintingItsOutput(t *testing.T) {
	var out []byte
	got := testing.AllocsPerRun(3, func() { out, _, _ = Inject([]byte("{kind: Pod, spec: {containers: [{name: c}]}}"), inject.Config{}) })
	if limit := testing.AllocsPerRun(3, func() { _, _ = yaml.JSONToYAML(out) }); len(out) == 0 || got > limit {
		t.Errorf("%v allocations for %d bytes, want at most %v", got, len(out), limit)
	}
}
