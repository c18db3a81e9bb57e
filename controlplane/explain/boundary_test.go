package explain_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func withAnnotation(annotation, manifest string) string {
	return strings.Replace(manifest, "metadata: {", "metadata: {annotations: {"+annotation+"}, ", 1)
}

// changed returns a catalogue after a change to each of its services.
func changed(catalogue []mesh.Update, change func(*mesh.Catalogue, *mesh.ExportedService)) []mesh.Update {
	c := catalogue[0].(mesh.SetRemote).Catalogue
	for _, e := range c.Services {
		change(c, e)
	}
	return catalogue
}

func withoutPods(_ *mesh.Catalogue, e *mesh.ExportedService) { e.Slots = nil }
func isDrained(c *mesh.Catalogue, _ *mesh.ExportedService)   { c.Drained = true }

func failedPod(pod string) []mesh.Update {
	return []mesh.Update{mesh.SetHealth{Name: mesh.WorkloadName{Namespace: "shop", Name: pod}, Failed: true}}
}

// servedBy lists the clusters that get a client's requests, with "none" for those that fail.
func servedBy(t *testing.T, state world.Folded, from, host string) (clusters string, answer *explain.Answer) {
	t.Helper()
	answer, found := ask(t, state, explain.Call{From: from + ".shop", Host: host, Headers: payHeaders}), map[string]bool{}
	for _, s := range answer.Shares {
		if s.Predicted > 0 {
			found[cmp.Or(string(s.Cluster), "none")] = true
		}
	}
	return cmp.Or(strings.Join(slices.Sorted(maps.Keys(found)), " "), "none"), answer
}

// Only west, in another region, has ready pods.
func TestBoundaries(t *testing.T) {
	const eu, wide = "isthmus.dev/boundary: region/eu", `isthmus.dev/boundary: "region/eu, cluster/west"`
	rule := func(id, annotation, fields string) string {
		return withAnnotation(annotation, manifest("DestinationRule", id, "{host: pay.shop.svc.cluster.local, "+fields+"}"))
	}
	meshWide := withAnnotation(eu, meshSettings("{}"))
	clusterLocal := `{serviceSettings: [{settings: {clusterLocal: true}, hosts: ["*.shop.svc.cluster.local"]}, %s]}`
	distribute := meshSettings(`{localityLbSetting: {distribute: [{from: "eu/*", to: {"eu/*": 100}}]}}`)
	bySource := func(label string) []string {
		return []string{
			rule("shop/pay", "", "subsets: [{name: east, labels: {topology.istio.io/cluster: east}}]"),
			payRoutes("{match: [{sourceLabels: {" + label + "}}], route: [{destination: {host: pay, subset: east}}]}"),
		}
	}
	for _, c := range []struct {
		reason      string
		objects     []string
		want, names string
	}{
		{"no boundary", nil, "west", ""},
		{"a host's", []string{rule("shop/pay", eu, "")}, "none", "DestinationRule shop/pay"},
		{"any entry allows", []string{rule("shop/pay", wide, "")}, "west", ""},
		{"a namespace cannot widen the mesh's", []string{meshWide, rule("shop/pay", wide, "")}, "none", "MeshSettings"},
		{"nor a root namespace's", []string{rule("istio-system/pay", eu, ""), rule("shop/pay", "", "")}, "none", "istio-system/pay"},
		{"a third namespace's is for its own clients", []string{rule("bank/pay", eu, "")}, "west", ""},
		{"for selected clients", []string{rule("shop/pay", eu, "workloadSelector: {matchLabels: {app: caller}}")}, "none", "shop/pay"},
		{"not for others", []string{rule("shop/pay", eu, "workloadSelector: {matchLabels: {app: other}}")}, "west", ""},
		{"backends inherit it", []string{rule("shop/pay", eu, ""), payRoutes("{" + paySplit + "}")}, "none", "DestinationRule shop/pay"},
		{"clusterLocal", []string{meshSettings(fmt.Sprintf(clusterLocal, ""))}, "none", "serviceSettings"},
		{"an exception to it", []string{meshSettings(fmt.Sprintf(clusterLocal, "{hosts: [pay.shop.svc.cluster.local]}"))}, "west", ""},
		{"a mesh-wide distribution", []string{distribute}, "none", "distribute"},
		{
			"also with consistent hashing",
			[]string{distribute, rule("shop/pay", "", "trafficPolicy: {loadBalancer: {consistentHash: {useSourceIp: true}}}")}, "none", "distribute",
		},
		{"the client's cluster", bySource("topology.istio.io/cluster: east"), "none", ""},
		{"the client's region", bySource("topology.kubernetes.io/region: eu"), "none", ""},
		{"the client's zone", bySource("topology.kubernetes.io/zone: eu-a"), "none", ""},
		{"another zone", bySource("topology.kubernetes.io/zone: eu-b"), "west", ""},
	} {
		updates := slices.Concat(westExports("", payServices...), eastHas("pay pod exported"), failedPod("pay-1"), globalOn(t, "Service", "true"))
		for _, o := range c.objects {
			updates = append(updates, applied(t, o)...)
		}
		for _, host := range []string{payEverywhere, "pay"} {
			got, answer := servedBy(t, eastWith(t, updates), "caller-eu-a", host)
			if reason := step(t, answer, explain.Locality).Reason; got != c.want || !strings.Contains(reason, c.names) {
				t.Errorf("%s, %s: served by %s because %q; want %s, and a mention of %q", c.reason, host, got, reason, c.want, c.names)
			}
		}
	}
}

func TestMisspeltBoundaryIsReported(t *testing.T) {
	for value, want := range map[string]int{"region/eu cluster/west": 0, "region/ue cluster/wets": 2} {
		state := eastWith(t, applied(t, withAnnotation("isthmus.dev/boundary: "+value, meshSettings("{}"))))
		if got := findingsOf(state, mesh.CodeAnnotation); len(got) != want {
			t.Errorf("%s: findings for %v, want %d", value, got, want)
		}
	}
}

func TestBackendThatOptsOutStaysLocal(t *testing.T) {
	optOut := eastHas("pay-primary")
	optOut[0].(mesh.SetObject).Value.(*mesh.Service).Global = new(false)
	for _, c := range []struct {
		reason string
		more   []mesh.Update
		want   string
	}{{"unset", nil, "west"}, {"the Service", optOut, "none"}, {"its Namespace", globalOn(t, "Namespace", "false"), "none"}} {
		state := eastWith(t, westExports("", payServices...), eastHas("pay exported", "pay-primary exported"), globalOn(t, "Service", "true"),
			applied(t, payRoutes("{route: [{destination: {host: pay-primary}}]}")), c.more)
		if got, _ := servedBy(t, state, "caller-eu-a", "pay"); got != c.want {
			t.Errorf("%s: served by %s, want %s", c.reason, got, c.want)
		}
	}
}

func TestLocalityNamesWhatIsDrained(t *testing.T) {
	for want, change := range map[string]func(*mesh.Catalogue, *mesh.ExportedService){
		"cluster west is drained":                isDrained,
		"the service is drained in cluster west": func(_ *mesh.Catalogue, e *mesh.ExportedService) { e.Drained = true },
	} {
		updates := slices.Concat(changed(westExports("", payServices...), change), eastHas("pay pod exported"))
		_, answer := servedBy(t, eastWith(t, updates), "caller-eu-a", payEverywhere)
		if got := step(t, answer, explain.Locality).Reason; !strings.Contains(got, want) {
			t.Errorf("the locality step says %q, want a mention of %q", got, want)
		}
	}
}
