package config

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	kubeyaml "k8s.io/apimachinery/pkg/util/yaml"

	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
)

const (
	routeHead   = "apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: a, namespace: shop}\nspec:\n  hosts: [a]\n  http:\n"
	routeToA    = "route: [{destination: {host: a}}]"
	serviceJSON = `{"apiVersion":"v1","kind":"Service","metadata":{"name":"NAME","namespace":"shop","annotations":{"a":"\/ \ud83d\ude80"}},"spec":{"ports":[{"name":"http","port":80}]}}`
)

func decodeText(text string) ([]Object, string) {
	objects, findings := Decode([]File{{Name: "in", Data: []byte(text)}}, "shop")
	return objects, string(render(findings))
}

func serviceNamed(name string) string { return strings.Replace(serviceJSON, "NAME", name, 1) }

func TestObjectsEqualThoseOfApimachinery(t *testing.T) {
	for why, in := range map[string]string{
		"a merge key":              routeHead + "  - &a {" + routeToA + ", timeout: 1s}\n  - {<<: *a, timeout: 2s}\n",
		"a merge key after a key":  routeHead + "  - &a {" + routeToA + ", timeout: 1s}\n  - {timeout: 2s, <<: *a}\n",
		"several merged mappings":  routeHead + "  - &a {" + routeToA + ", name: a}\n  - &b {<<: *a, name: b, timeout: 2s}\n  - {<<: [*a, *b]}\n  - {<<: *a, <<: *b}\n",
		"a repeated entry":         routeHead + "  - {" + routeToA + ", name: a, name: a}\n",
		"YAML 1.1 scalars":         routeHead + "  - {" + routeToA + ", match: [{ignoreUriCase: yes, port: 0x50}, {ignoreUriCase: Off, port: 8_080}, {port: 010}]}\n",
		"concatenated JSON":        serviceNamed("a") + serviceNamed("b") + "\nnull\n" + serviceNamed("c"),
		"JSON indented with tabs":  strings.ReplaceAll(serviceNamed("a"), ",", ",\r\n\t"),
		"JSON and then YAML":       serviceNamed("a") + "\n---\n" + routeHead + "  - " + routeToA + "\n",
		"CRLF and empty documents": strings.ReplaceAll("---\n# none\n---\n"+routeHead+"  - "+routeToA+"\n---\n", "\n", "\r\n"),
	} {
		var got, want []map[string]any
		objects, findings := decodeText(in)
		for _, o := range objects {
			var object map[string]any
			if err := json.Unmarshal(o.JSON, &object); err != nil {
				t.Fatal(err)
			}
			got = append(got, object)
		}
		decoder := kubeyaml.NewYAMLOrJSONDecoder(strings.NewReader(in), 4096)
		for object := map[string]any(nil); decoder.Decode(&object) == nil; object = nil {
			if object != nil {
				want = append(want, object)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
			t.Errorf("%s: -apimachinery +ours:\n%s%s", why, diff, findings)
		}
	}
}

func TestFindingsNameLineAndCause(t *testing.T) {
	const policy = "apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: a}\n"
	typo := routeHead + "  - " + routeToA + "\n    timeot: 1s\n"
	for _, c := range []struct {
		why, in string
		objects int
		want    string // a part of the findings; empty means none
	}{
		{"UTF-16 keeps lines", "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(typo, "\n", "\r\n"), ""), "\x00") + "\x00", 0, "in:8 error ISM0101"},
		{"JSON keeps lines", serviceNamed("a") + "\n" + strings.Replace(serviceNamed("b"), `"ports"`, "\n\"prots\"", 1), 1, "in:3 error ISM0101"},
		{"a YAML 1.2 directive", "%YAML 1.2\n---\n" + policy, 1, ""},
		{"a legacy code page in a comment", "# caf\xe9\n" + policy, 1, ""},
		{"a legacy code page in a value", routeHead + "  - {name: caf\xe9, " + routeToA + "}\n", 0, "in:7 error ISM0106 [] : the value \"caf\uFFFD\" is not UTF-8"},
		{"a merge key that overrides", routeHead + "  - &a {" + routeToA + ", timeout: 1s}\n  - {timeout: 2s, <<: *a}\n", 1, `in:8 warning ISM0112 [] : key "timeout" is ignored`},
		{"a merged scalar", policy + "spec: {<<: a}\n", 0, "in:4 error ISM0106 [] : a merge key (<<) needs a mapping"},
		{"a missing separator", policy + routeHead, 0, "put a line with --- between them"},
		{"a missing separator after a skipped kind", "apiVersion: apps/v1\nkind: Deployment\n" + policy, 0, "put a line with --- between them"},
		{"a duplicate key in a skipped kind", "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: a, labels: {a: b, a: c}}\n", 0, "in:1 warning ISM0112 [Deployment shop/a]"},
		{"a JSON array", "[" + serviceNamed("a") + "]", 0, "the document is an array"},
		{"a template", policy + "spec: {{ .Values.spec }}\n", 0, "in:4 error ISM0106 [] : the line has an unrendered template"},
		{"no-break spaces", policy + "spec:\n\u00a0\u00a0action: DENY\n", 0, "in:5 error ISM0106 [] : the line has no-break spaces"},
		{"a number for a string", policy + "spec: {selector: {matchLabels: {version: 1.10}}}\n", 0, `put the value in quotes: "1.10"`},
		{"a quoted number", routeHead + "  - {match: [{port: \"80\"}], " + routeToA + "}\n", 0, "remove the quotes"},
		{"null in an unsupported field", routeHead + "  - {" + routeToA + ", timeout: null, fault: {abort: {httpStatus: 500, http2Error: ~}}}\n  tcp:\n", 1, ""},
		{"null in an unknown field", policy + "spec:\n  rule:\n", 0, `unknown field "rule"`},
		{"null in a policy's rule", policy + "spec:\n  rules:\n  - from:\n", 1, "in:6 warning ISM0112 [AuthorizationPolicy shop/a] spec.rules[0].from: the field has no value"},
		{"null in a map", policy + "spec: {selector: {matchLabels: {app: a, version: }}}\n", 1, `warning ISM0112 [AuthorizationPolicy shop/a] spec.selector.matchLabels["version"]: the entry has no value`},
		{"an empty list item", routeHead + "  -\n  - " + routeToA + "\n", 1, "in:7 warning ISM0112 [VirtualService shop/a] spec.http[0]: the list item is empty"},
		{"only an empty rule", policy + "spec:\n  rules:\n  -\n", 0, "in:6 error ISM0104 [AuthorizationPolicy shop/a] spec.rules[0]: the list has only an empty item"},
		{"only an empty name", routeHead + "  - " + routeToA + "\n  exportTo: [~]\n", 0, "spec.exportTo[0]: the list has only an empty item"},
		{"the longest name", strings.Replace(policy, "name: a", "name: "+strings.Repeat("a", 253), 1), 1, ""},
		{"a longer name", strings.Replace(policy, "name: a", "name: "+strings.Repeat("a", 254), 1), 0, "the name has 254 characters, the limit is 253"},
		{"a long Service name", serviceNamed(strings.Repeat("a", 64)), 0, "at most 63 characters"},
	} {
		objects, findings := decodeText(c.in)
		if len(objects) != c.objects || !strings.Contains(findings, c.want) || c.want == "" && findings != "" {
			t.Errorf("%s: %d objects, want %d and %q in:\n%s", c.why, len(objects), c.objects, c.want, findings)
		}
		if found := build(objects).Findings; len(found) > 0 {
			t.Errorf("%s: the stored object has findings: %v", c.why, found)
		}
	}
}

func TestAbsentAndNullSpecEqualEmptySpec(t *testing.T) {
	for name, k := range kinds() {
		if _, hasSpec := k.schema.(objectSchema); !hasSpec {
			continue
		}
		head := fmt.Sprintf(`{"apiVersion": %q, "kind": %q, "metadata": {"name": "default", "namespace": "isthmus-system"}`, k.APIVersion(), name)
		read := func(spec string) (out []any) {
			objects, findings := decodeText(head + spec)
			for _, o := range objects {
				out = append(out, string(o.JSON))
			}
			_, stored := Compile(Object{Kind: name, Namespace: "isthmus-system", Name: "default", JSON: []byte(head + spec)})
			return append(out, findings, string(render(stored)))
		}
		for _, spec := range []string{"}", `, "spec": null}`} {
			if diff := cmp.Diff(read(`, "spec": {}}`), read(spec)); diff != "" {
				t.Errorf("%s%s: -empty spec +got:\n%s", head, spec, diff)
			}
		}
	}
}

func TestOtherProjectsAreSkippedAndTyposAreErrors(t *testing.T) {
	for code, all := range map[string][]string{
		"warning " + mesh.CodeSkipped: {
			"monitoring.coreos.com/v1 ServiceMonitor", "serving.knative.dev/v1 Service", "gateway.solo.io/v1 VirtualService", "net.gke.io/v1 ServiceExport",
			"gateway.networking.k8s.io/v1 GatewayClass", "policy.linkerd.io/v1beta3 HTTPRoute", "gateway.networking.k8s.io/v1alpha2 UDPRoute", "networking.gke.io/v1 ManagedCertificate",
			"install.istio.io/v1alpha1 IstioOperator", "cluster.x-k8s.io/v1beta1 Cluster", "multicluster.x-k8s.io/v1alpha1 ClusterProfile", "policy.linkerd.io/v1alpha1 AuthorizationPolicy",
		},
		"error " + mesh.CodeUnknownKind: {
			"networking.istio.io/v1 VirtualServce", "network.istio.io/v1 VirtualService", "networking.isito.io/v1 VirtualService", "security.istio.com/v1 AuthorisationPolicy",
			"networking.istio.io VirtualService", "networking.istio/v1 Gateway", "networking.k8s.io/v1 Gateway", "networking.istio.io/v1 AuthorizationPolicy", "rbac.istio.io/v1alpha1 ServiceRole",
			"gateway.networking.k8s.io/v1 VirtualService", "isthmus.io/v1alpha1 RateLimit", "isthmus.dev/v1alpha1 Ratelimit", "multicluster.x-k8s.io/v1beta1 ServiceExprot", "core/v1 Service", "v1 service",
		},
	} {
		for _, typeMeta := range all {
			apiVersion, kind, _ := strings.Cut(typeMeta, " ")
			objects, findings := decodeText(fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: a}\n", apiVersion, kind))
			if len(objects) > 0 || !strings.Contains(findings, code) {
				t.Errorf("%s: want %s, got %s", typeMeta, code, findings)
			}
		}
	}
	if _, findings := decodeText("{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, spec: {servers: []}}"); !strings.Contains(findings, "set apiVersion: networking.istio.io/v1") {
		t.Errorf("Istio's Gateway in the group of the Gateway API: %s", findings)
	}
	if _, findings := Compile(Object{JSON: []byte(`{"apiVersion":"gateway.networking.k8s.io/v1","kind":"UDPRoute"}`)}); len(findings) != 1 || findings[0].Code != mesh.CodeNotSupported {
		t.Errorf("a stored UDPRoute has findings %v, want %s", findings, mesh.CodeNotSupported)
	}
}

func TestKubernetesAcceptsEveryValidService(t *testing.T) {
	const ports = "ports: [{name: http, port: 80}], "
	for spec, want := range map[string]string{
		ports + "clusterIP: None": "in the mesh", ports + "ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv4, IPv6]": "in the mesh",
		ports + "publishNotReadyAddresses: true, trafficDistribution: PreferClose, externalIPs: [192.0.2.1]": "in the mesh",
		"clusterIP: None": "outside", "type: ExternalName, externalName: example.com": "in the mesh", "ports: [{port: 53, protocol: UDP}]": "outside",
		ports + "sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 5}}": "in the mesh", ports + "ipFamilies: [IPv6]": "outside",
		ports + "ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4]": "in the mesh",
		"selector: {a: b}": "rejected", ports + "type: Nodeport": "rejected", ports + "clusterIp: None": "rejected",
	} {
		objects, findings := DecodeForKubernetes([]File{{Data: []byte("{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {" + spec + "}}")}}, "")
		got := "rejected"
		switch {
		case len(objects) == 1 && objects[0].Value != nil && len(findings) == 0:
			got = "in the mesh"
		case len(objects) == 1 && objects[0].Value == nil && len(findings) == 1:
			got = "outside"
		}
		if got != want || HasError(findings) != (want == "rejected") {
			t.Errorf("%s: %s, want %s: %s", spec, got, want, render(findings))
		}
	}
}

func TestLargeExportCostsLinearWork(t *testing.T) {
	for name, export := range map[string]func(int) string{"documents": services, "List": list} {
		cost := func(n int) uint64 {
			in := export(n)
			return allocated(func() {
				if objects, findings := decodeText(in); len(objects) != n || strings.Contains(findings, "error") {
					t.Errorf("%s: %d of %d objects were read: %.500s", name, len(objects), n, findings)
				}
			})
		}
		if small, large := cost(500), cost(2500); large > 6*small {
			t.Errorf("%s: 500 objects allocate %d bytes, and 2500 allocate %d", name, small, large)
		}
	}
}

func TestListTooLargeToParseIsReadByItem(t *testing.T) {
	const lines = 110_000 // of one item
	item := strings.Replace(serviceJSON, `\/ \ud83d\ude80"`, `"`+strings.Repeat("\n", lines-1)+"  ", 1)
	var items []string
	for i := range 7 {
		items = append(items, strings.Replace(item, "NAME", fmt.Sprint("s", i), 1))
	}
	items[6] = strings.Replace(items[6], "ports", "prots", 1)
	for name, in := range map[string]string{
		"YAML": "apiVersion: v1\nitems:\n- " + strings.Join(items, "\n- ") + "\nkind: List\n",
		"JSON": "{\"apiVersion\": \"v1\",\n\"items\": [\n" + strings.Join(items, ",\n") + "],\n\"kind\": \"List\"}",
	} {
		objects, findings := decodeText(in)
		if !(yamlstream.Document{Text: []byte(in)}).TooLarge() || len(objects) != 6 || objects[5].Line != 3+5*lines || !strings.HasPrefix(findings, fmt.Sprintf("in:%d error ISM0101", 2+7*lines)) {
			t.Errorf("%s: %d objects, want 6 and an error in the last item: %.500s", name, len(objects), findings)
		}
	}
}

func TestExtensionFindingNamesNearestFeature(t *testing.T) {
	filter := func(patch string) string {
		return "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: a}, spec: {configPatches: [" +
			"{applyTo: HTTP_FILTER, match: {listener: {filterChain: {filter: {subFilter: {name: envoy.filters.http.jwt_authn}}}}}, " +
			"patch: " + strings.Replace(patch, "{value:", "{operation: MERGE, value:", 1) + "}]}}"
	}
	plugin := func(url string) string {
		return "{apiVersion: extensions.istio.io/v1alpha1, kind: WasmPlugin, spec: {url: '" + url + "'}}"
	}
	for in, want := range map[string]string{
		filter("{value: {name: envoy.filters.http.local_ratelimit}}"):                                               "(for local rate limiting",
		filter("{value: {name: envoy.filters.http.ratelimit}}"):                                                     "(for global rate limiting",
		filter("{value: {name: a, typedConfig: {'@type': x/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz}}}"): "(for external authorization",
		filter("{value: {http_protocol_options: {header_key_format: {}}}}"):                                         "preserveHttp1HeaderCase",
		filter("{value: {xffNumTrustedHops: 1}}"):                                                                   "numTrustedProxies",
		filter("{operation: REMOVE}"):                                                                               "RequestAuthentication",
		filter("{value: {name: envoy.filters.http.compressor}}"):                                                    "docs/reference/envoyfilter.md",
		plugin("oci://example.com/openid-connect"):                                                                  "for external authorization",
		plugin("oci://example.com/a"):                                                                               "no WebAssembly: ",
	} {
		if _, findings := decodeText(in); !strings.Contains(findings, "error "+mesh.CodeNotSupported) || !strings.Contains(findings, want) {
			t.Errorf("%s: want %q in %s", in, want, findings)
		}
	}
}
