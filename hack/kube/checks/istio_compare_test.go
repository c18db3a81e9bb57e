//go:build named

package checks

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

var combineFor = flag.Duration("combinations", time.Minute, "how long TestRealIstioComparison draws combinations of cases")

// TestIstioConformance compares Isthmus with Istio's stored answers.
func TestIstioConformance(t *testing.T) {
	ours, stored := newOurSide(t, clusters[0], newOutside(t)), readAnswers(t)
	for _, c := range readIstioCases(t) {
		t.Run(c.name, func(t *testing.T) {
			send := ours.start(t, c)
			settle(t, func() ([]string, []string) {
				got := send()
				return got, ours.judge(c, stored.of(c), got)
			})
		})
	}
}

// TestRealIstioComparison sends the same calls through both meshes. Istio must still give the stored answers.
func TestRealIstioComparison(t *testing.T) {
	o, cases, stored := newOutside(t), readIstioCases(t), readAnswers(t)
	theirs, ours := newIstioSide(t, clusters[1], o), newOurSide(t, clusters[0], o)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			sendTheirs, sendOurs := theirs.start(t, c), ours.start(t, c)
			settle(t, func() ([]string, []string) {
				want, got := sendTheirs(), sendOurs()
				if *updateReport {
					stored.set(c, want)
				}
				problems := ours.judge(c, want, got)
				if want[0] == rejected || !slices.Equal(want, stored.of(c)) {
					problems = append(problems, fmt.Sprintf("Istio answers %q; version %s answered %q", want, stored.Version, stored.of(c)))
				}
				return slices.Concat(want, got), problems
			})
		})
	}
	if *updateReport {
		stored.Version = istioVersion(t)
		stored.write(t, cases)
	}
	t.Run("combinations", func(t *testing.T) {
		for end := time.Now().Add(*combineFor); time.Now().Before(end); {
			c := combine(cases)
			t.Run(c.name, func(t *testing.T) { compareCombination(t, theirs, ours, c) })
		}
	})
}

// compareCombination accepts a difference only if migrate has a finding about one.
func compareCombination(t *testing.T, theirs *istioSide, ours *ourSide, c istioCase) {
	sendTheirs, sendOurs := theirs.start(t, c), ours.start(t, c)
	warned := slices.DeleteFunc(slices.Clone(ours.detected), func(row string) bool { return !ours.hasFinding(row) })
	var problems []string
	settle(t, func() ([]string, []string) {
		want, got := sendTheirs(), sendOurs()
		for i := range got {
			if want[i] == "closed" && slices.Contains(ours.detected, "blocked-response") && (got[i] == "502" || got[i] == "200 <grpc-status=14") {
				got[i] = want[i] // both block the call
			}
		}
		if problems = ours.judge(c, want, got); len(warned) > 0 {
			return nil, nil
		}
		return slices.Concat(want, got), problems
	})
	if t.Failed() {
		t.Logf("the combination as a case:\n%s", c)
	} else if len(problems) > 0 {
		t.Logf("differs, and migrate reports %v:\n%s", warned, strings.Join(problems, "\n"))
	}
}

// combine joins the objects and calls of two to four cases that do not differ alone. Of two objects with one name, the later stays.
func combine(cases []istioCase) istioCase {
	all, names := istioCase{MeshConfig: map[string]any{}}, []string{}
	for wanted := 2 + rand.IntN(3); len(names) < wanted; {
		c := cases[rand.IntN(len(cases))]
		if strings.Contains(c.String(), "differs=") || slices.Contains(names, c.name) {
			continue
		}
		names, all.objects, all.Calls = append(names, c.name), append(all.objects, c.objects...), append(all.Calls, c.Calls...)
		maps.Copy(all.MeshConfig, c.MeshConfig)
	}
	byName := map[string]string{}
	for _, document := range all.objects {
		head, _, _ := strings.Cut(document, "\nspec:")
		byName[head] = document
	}
	all.name, all.objects = strings.Join(names, "+"), slices.Sorted(maps.Values(byName))
	// One case's consistent hash also applies to the others' calls. Which pod a key leads to differs between the meshes.
	objects := strings.Join(all.objects, "\n")
	for i, call := range all.Calls {
		hashed := strings.Contains(objects, "useSourceIp: true") ||
			strings.Contains(objects, "httpHeaderName: x-user") && strings.Contains(call, " x-user:")
		if hashed && !strings.HasSuffix(call, " sticky") {
			all.Calls[i] += " sticky"
		}
	}
	return all
}

// settle repeats a round of calls until the answers are steady and have no problems. Neither mesh tells when an object is in force.
// The first pause keeps the previous case's configuration from passing for this one's.
func settle(t *testing.T, round func() (answers, problems []string)) {
	time.Sleep(700 * time.Millisecond)
	var previous []string
	for rounds, end := 1, time.Now().Add(*settleFor); ; rounds++ {
		answers, problems := round()
		if len(problems) == 0 && rounds > 1 && slices.Equal(answers, previous) {
			return
		}
		if rounds > 2 && time.Now().After(end) {
			if !slices.Equal(answers, previous) {
				problems = append(problems, "the answers keep changing")
			}
			t.Error("\n" + strings.Join(problems, "\n"))
			return
		}
		previous = answers
		time.Sleep(time.Duration(min(rounds, 4)) * 250 * time.Millisecond)
	}
}

var settleFor = flag.Duration("settle", 40*time.Second, "how long a mesh may take to apply a case of the comparison with Istio")

// sender stores a case's objects, and returns the function that sends its calls.
func (s *side) sender(t *testing.T, c istioCase) func() []string {
	if err := s.replace(t, c.objects); err != nil {
		t.Logf("%s: %v", s.Name, err)
		return func() []string { return slices.Repeat([]string{rejected}, len(c.Calls)) }
	}
	return func() []string { return s.round(t, c.Calls) }
}

type istioSide struct {
	*side
	meshConfig map[string]any
}

// restoreALPN stands in for the filter istio.alpn, without which Istio's servers take HTTP on an undeclared port for TCP.
const restoreALPN = `
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: alpn, namespace: istio-system}
spec:
  configPatches:
  - applyTo: HTTP_FILTER
    match: {context: SIDECAR_OUTBOUND, listener: {portNumber: 8081}}
    patch: &patch
      operation: INSERT_FIRST
      value:
        name: alpn
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config
          on_request_headers:
          - object_key: envoy.network.application_protocols
            format_string: {text_format_source: {inline_string: "istio-http/1.1,istio"}}
  - {applyTo: HTTP_FILTER, match: {context: SIDECAR_OUTBOUND, listener: {portNumber: 8082}}, patch: *patch}
  - {applyTo: HTTP_FILTER, match: {context: SIDECAR_OUTBOUND, listener: {portNumber: 8090}}, patch: *patch}
  - {applyTo: HTTP_FILTER, match: {context: SIDECAR_OUTBOUND, listener: {portNumber: 9090}}, patch: *patch}
`

func newIstioSide(t *testing.T, c *cluster, o *outside) *istioSide {
	meshConfig := c.comparedIstio(t)
	return &istioSide{side: newSide(t, c, o), meshConfig: meshConfig}
}

// comparedIstio installs Istio, and returns its meshConfig. The arguments are Helm's.
func (c *cluster) comparedIstio(t *testing.T, args ...string) (meshConfig map[string]any) {
	c.kubectl(t, "apply", "--server-side", "-f", inRepository(t, "deploy/chart/charts/crds/files/gatewayAPI.yaml"))
	c.realIstio(t, append(args, "--force-conflicts", "--set", "meshConfig.defaultConfig.drainDuration=1s")...)
	c.apply(t, "NS", restoreALPN) // NS stays as it is in INSERT_FIRST
	installed := c.kubectl(t, "-n", "istio-system", "get", "configmap", "istio", "-o", "jsonpath={.data.mesh}")
	if err := yaml.Unmarshal([]byte(installed), &meshConfig); err != nil {
		t.Fatal(err)
	}
	return meshConfig
}

func (s *istioSide) start(t *testing.T, c istioCase) func() []string {
	config := maps.Clone(s.meshConfig)
	maps.Copy(config, c.MeshConfig)
	config["defaultConfig"] = s.meshConfig["defaultConfig"] // proxies read it only when they start
	if err := s.store(t, s.decode(t, meshConfigMap(config))); err != nil {
		t.Fatal(err)
	}
	return s.sender(t, c)
}

func meshConfigMap(config map[string]any) string {
	text := []byte("{}")
	if config != nil {
		text, _ = json.Marshal(config)
	}
	return fmt.Sprintf("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: istio-system}\ndata: {mesh: %q}", text)
}

type ourSide struct {
	*side
	// effects holds each row's.
	effects map[string]string
	// detected has the rows that migrate reports for the current case.
	detected []string
	// root is Istio's ConfigMap with its root certificate, in a cluster that has both meshes.
	root string
}

// hasFinding reports whether migrate names the affected objects, instead of only listing the row.
func (s *ourSide) hasFinding(row string) bool {
	return s.effects[row] != "changes" && s.effects[row] != "depends"
}

func newOurSide(t *testing.T, c *cluster, o *outside) *ourSide {
	if _, err := c.typed.CoreV1().Namespaces().Get(t.Context(), system, metav1.GetOptions{}); err != nil {
		c.isthmus(t, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com",
			"--set", "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false,ingress.enabled=false",
			"--set", "crds.gatewayAPI=true,gatewayAPI.adoptIstioClass=true,gatewayAPI.replicas=1"}, images...)...)
	}
	return &ourSide{side: newSide(t, c, o), effects: readEffects(t)}
}

func readEffects(t *testing.T) map[string]string {
	effects := map[string]string{}
	var rows []struct{ ID, Effect string }
	if err := yaml.Unmarshal([]byte(readDocuments(t, inRepository(t, "cli/migrate/differences.yaml"))[0]), &rows); err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		effects[row.ID] = row.Effect
	}
	return effects
}

// start applies the MeshSettings that migrate derives from a case, and then its objects.
func (s *ourSide) start(t *testing.T, c istioCase) func() []string {
	s.plan(t, c)
	return s.sender(t, c)
}

type blocker struct{ Object, Message, Fix string }

// plan applies the MeshSettings that migrate derives from a case, and returns the blockers.
func (s *ourSide) plan(t *testing.T, c istioCase) []blocker {
	file := filepath.Join(t.TempDir(), "case.yaml")
	documents := slices.Concat([]string{meshConfigMap(c.MeshConfig), s.root}, readDocuments(t, istioData+"/world.yaml"), c.objects)
	if err := os.WriteFile(file, []byte(s.expand(t, strings.Join(documents, "\n---\n"))), 0o600); err != nil {
		t.Fatal(err)
	}
	var plan struct {
		MeshSettings  unstructured.Unstructured
		DifferenceIDs []string
		Blockers      []blocker
		Namespaces    []struct{ Blockers []blocker }
	}
	out, failure := s.tryIsthmus(t, "", "migrate", "-o", "json", file) // a blocked plan fails too
	if err := json.Unmarshal([]byte(out), &plan); err != nil {
		t.Fatal(err, failure)
	}
	if err := s.store(t, &plan.MeshSettings); err != nil {
		t.Fatal(err)
	}
	s.detected = plan.DifferenceIDs
	for _, n := range plan.Namespaces {
		plan.Blockers = append(plan.Blockers, n.Blockers...)
	}
	return plan.Blockers
}

// judge returns what is wrong with our answers to a case, or with the rows that its calls name.
func (s *ourSide) judge(c istioCase, want, got []string) (problems []string) {
	served := func(answer string) bool { return strings.Contains(answer, " pod=") }
	for i, line := range c.Calls {
		call, row := cutRow(line)
		denied := slices.Contains([]string{"401", "403", "404", "502", "closed"}, strings.Split(want[i], " ")[0])
		var problem string
		switch {
		case want[i] == "":
			problem = "has no stored answer"
		case row == "" && got[i] == want[i]:
			continue
		case row == "":
			problem = "differs, and names no row"
		case got[i] == want[i]:
			problem = "no longer differs by " + row
		case !slices.Contains(s.detected, row):
			problem = "differs by " + row + ", which migrate does not report"
		case s.effects[row] == "changes" && served(want[i]) && !served(got[i]), denied && served(got[i]) && !s.hasFinding(row):
			problem = "breaks or opens traffic, which the effect of " + row + " denies"
		default:
			continue
		}
		problems = append(problems, fmt.Sprintf("%s: %s\n  Istio:   %s\n  Isthmus: %s", call, problem, want[i], got[i]))
	}
	return problems
}
