//go:build named

package checks

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const movedDomain = "east.mesh.example.com"

// guarded matches the cases with a policy or a TLS setting.
var guarded = regexp.MustCompile(`kind: (AuthorizationPolicy|PeerAuthentication|RequestAuthentication)|\btls:|enableAutoMtls`)

// TestRealIstioHalfMoved sends the comparison's calls from a client of one mesh to a server of the other.
// Each must get the answer of Istio alone, unless the plan blocks the case.
func TestRealIstioHalfMoved(t *testing.T) {
	o, cases, stored := newOutside(t), readIstioCases(t), readAnswers(t)
	cases = slices.DeleteFunc(cases, func(c istioCase) bool { return !guarded.MatchString(c.String()) && !strings.HasPrefix(c.name, "base-") })
	for i, moved := range [][]string{{"client", "guest", "ingress"}, {"web", "reviews-v1", "reviews-v2"}} {
		t.Run(moved[0]+" moved", func(t *testing.T) {
			t.Parallel()
			s := newHalfMoved(t, clusters[i], o, moved)
			for _, c := range cases {
				t.Run(c.name, func(t *testing.T) { s.compare(t, c, stored.of(c)) })
			}
		})
	}
}

// halfMoved is a cluster in which both meshes run, and trust each other.
type halfMoved struct {
	*ourSide
	theirs *istioSide
}

func newHalfMoved(t *testing.T, c *cluster, o *outside, moved []string) *halfMoved {
	meshConfig := c.comparedIstio(t, "--set", "meshConfig.trustDomainAliases={"+movedDomain+"}")
	c.kubectl(t, "-n", "istio-system", "annotate", "envoyfilter", "alpn", "isthmus.dev/waive-guard=true")
	c.isthmus(t, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com",
		"--set", "controlPlane.replicas=1,gateway.replicas=1,gateway.type=ClusterIP,edge.enabled=false,injection.istioLabel=false",
	}, images...)...)
	bare := &side{cluster: c}
	if err := bare.store(t, bare.decode(t, c.isthmus(t, "", "migrate", "-o", "yaml"))); err != nil {
		t.Fatal(err)
	}
	eventually(t, "certify the root CA", func() error {
		_, err := c.tryIsthmus(t, "", "trust", "root", "certify")
		return err
	})
	s := &halfMoved{ourSide: &ourSide{side: newSide(t, c, o, moved...), effects: readEffects(t)}}
	s.root = c.kubectl(t, "-n", "istio-system", "get", "configmap", "istio-ca-root-cert", "-o", "json")
	s.theirs = &istioSide{side: s.side, meshConfig: meshConfig}
	for _, pod := range moved {
		if images := c.kubectl(t, "get", "pods", "-A", "--field-selector", "metadata.name="+pod, "-o",
			"jsonpath={.items[*].spec..image}"); !strings.Contains(images, "local/proxy:1") {
			t.Fatalf("%s has not moved: %s", pod, images)
		}
	}
	return s
}

func (s *halfMoved) compare(t *testing.T, c istioCase, want []string) {
	blockers := s.plan(t, c)
	twinned := s.withTwins(t, c, blockers)
	if !slices.Equal(twinned.objects, c.objects) {
		t.Log("figure: needs twins")
		blockers = s.plan(t, twinned)
	}
	if i := slices.IndexFunc(blockers, func(b blocker) bool { return b.names(c) }); i >= 0 {
		t.Logf("figure: blocked: %+v", blockers[i])
		return
	}
	aliases, _ := c.MeshConfig["trustDomainAliases"].([]any)
	twinned.MeshConfig = map[string]any{"trustDomainAliases": append(slices.Clone(aliases), movedDomain)}
	for key, value := range c.MeshConfig {
		if key != "trustDomainAliases" {
			twinned.MeshConfig[key] = value
		}
	}
	send := s.theirs.start(t, twinned)
	settle(t, func() (got, problems []string) {
		got = send()
		for i, line := range c.Calls {
			// A row is a difference that lasts after the move, and that the plan reports.
			if call, row := cutRow(line); apartFromHalfMoved(got[i]) != apartFromHalfMoved(want[i]) && !slices.Contains(s.detected, row) {
				problems = append(problems, fmt.Sprintf("%s\n  Istio:      %s\n  half moved: %s", call, want[i], got[i]))
			}
		}
		return got, problems
	})
}

var ownHeader = regexp.MustCompile(` [<>]x-isthmus-\S+`)

// apartFromHalfMoved removes from an answer what the row half-moved describes. Port 8081 declares no protocol.
func apartFromHalfMoved(answer string) string {
	if strings.Contains(answer, " pod=web:8081 ") && !strings.Contains(answer, "grpc") {
		answer = strings.TrimSuffix(answer, " proto=HTTP/2.0")
	}
	if strings.Contains(answer, "members:") { // a headless Service
		answer = strings.Replace(answer, "x-forwarded-proto=https", "x-forwarded-proto=http", 1)
	}
	return ownHeader.ReplaceAllString(answer, "")
}

// names reports whether a blocker is about one of a case's own objects.
func (b blocker) names(c istioCase) bool {
	kind, name, _ := strings.Cut(b.Object, " ")
	return slices.ContainsFunc(c.objects, func(document string) bool {
		var o struct {
			Kind     string
			Metadata struct{ Name, Namespace string }
		}
		return yaml.Unmarshal([]byte(document), &o) == nil && strings.HasPrefix(kind, o.Kind) && name == o.Metadata.Namespace+"/"+o.Metadata.Name
	})
}

var twinAdvice = regexp.MustCompile(`trustDomainAliases to ("[^"]+").* add ("[^"]+") to that list`)

// withTwins follows the plan's advice on names that need a twin.
func (s *halfMoved) withTwins(t *testing.T, c istioCase, blockers []blocker) istioCase {
	c.objects = slices.Clone(c.objects)
	for _, b := range blockers {
		advice := twinAdvice.FindStringSubmatch(b.Message + " " + b.Fix)
		for i := 0; advice != nil && i < len(c.objects); i++ {
			text, err := json.Marshal(s.decode(t, c.objects[i]))
			if err != nil {
				t.Fatal(err)
			}
			twin := strings.Replace(advice[2], "CLUSTER.FEDERATION", movedDomain, 1)
			c.objects[i] = strings.ReplaceAll(string(text), advice[1], advice[1]+","+twin)
		}
	}
	return c
}
