//go:build integration

package disruption_test

// Envoy must accept whatever validation accepts. These tests are in this package because its examples use every field.

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

var allInputs = flag.Bool("all-inputs", false, "send Envoy every generated input instead of a sample; takes minutes")

// trial applies objects to the example mesh, and sends the result to Envoy.
type trial struct {
	*validator
	base translated
}

func newTrial(t *testing.T) trial {
	x := trial{startValidator(t), translated{plan: build.New(translate.Options{})}.with(baseState(t))}
	x.checkMesh("the example mesh", x.base)
	return x
}

// try reports whether an object is valid. The test fails if Envoy then rejects it.
func (x trial) try(about string, e example, spec object) bool {
	objects, findings := e.decode(spec)
	if config.HasError(findings) {
		return false
	}
	x.checkMesh(e.Kind+" with "+about, x.base.apply(objects))
	return true
}

// place is a spec with the word VALUE in it.
type place struct{ kind, spec string }

func (p place) with(value any) object {
	var spec object
	if err := yaml.Unmarshal([]byte(strings.ReplaceAll(p.spec, "VALUE", string(must(json.Marshal(value))))), &spec); err != nil {
		panic(err)
	}
	return spec
}

func (x trial) tryAt(p place, value any) bool {
	return x.try(fmt.Sprintf("%.100q in %s", fmt.Sprint(value), p.spec), example{Kind: p.kind}, p.with(value))
}

func istioRoute(fields string) place {
	return place{"VirtualService", `{hosts: [web], http: [{route: [{destination: {host: web}}], ` + fields + `}]}`}
}

func apiRoute(kind, fields string) place {
	return place{kind, `{parentRefs: [{name: api}], rules: [{backendRefs: [{name: web, port: 8080}], ` + fields + `}]}`}
}

func denyRule(rule string) place {
	return place{"AuthorizationPolicy", `{selector: {matchLabels: {app: db}}, action: DENY, rules: [` + rule + `]}`}
}

// grammars have the tokens of each language that Envoy parses, and the fields whose values become part of such a text.
var grammars = map[string]struct {
	tokens string
	places []place
}{
	"regular expressions": {
		`a / é 😀 . * + ? *? | ^ $ ( ) (a) (?:a|) (?i) (?-s) (?U) (?) (?i-i:k) (?P<n>a) (?P<1>a) (?<n>a) [ ] [^ - [a-z] []a]
		[[:alpha:]] [[:^word:]] [: :] [\d-z] [^\x00-\x{0FF}] [\xe0-é] [а-я]
		{ } {0} {2} {01} {,3} {32} {1000} {2,} {0,40} {99999999999}
		\ \\ \d \W \b \A \z \C \Q \E \_ \- \0 \1 \12 \777 \x41 \x{D800} \x{10FFFF} \p \pL \pl \PN \p{Greek} \p{^Lu} \p{Letter}`,
		[]place{
			istioRoute(`match: [{uri: {regex: VALUE}}]`),
			istioRoute(`match: [{withoutHeaders: {a: {regex: VALUE}}, queryParams: {a: {regex: VALUE}}}]`),
			istioRoute(`corsPolicy: {allowOrigins: [{regex: VALUE}]}`),
			istioRoute(`rewrite: {uriRegexRewrite: {match: VALUE, rewrite: /}}`),
			apiRoute("HTTPRoute", `matches: [{path: {type: RegularExpression, value: VALUE}}]`),
			apiRoute("GRPCRoute", `matches: [{method: {type: RegularExpression, service: VALUE, method: VALUE}}]`),
		},
	},
	"substitutions": {
		`/ / /a \ \\ \0 \1 \2 \9 $1 % %20 ? * ( é`,
		[]place{
			istioRoute(`rewrite: {uriRegexRewrite: {match: "(a)(b){0}", rewrite: VALUE}}`),
			istioRoute(`match: [{uri: {prefix: VALUE}}], rewrite: {uri: " "}`),
			apiRoute("HTTPRoute", `matches: [{path: {value: VALUE}}],
				filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: VALUE}}}]`),
		},
	},
	"format strings": {
		`% %% %% a n ( ) :3 é %PROTOCOL% PROTOCOL %REQ(a)% %RESP(a?:b):0% %REQ(:path):0012% %START_TIME% %START_TIME(%s)%
		%START_TIME(%%)% %TRACE_ID% %DOWNSTREAM_PEER_CERT_V_END% DYNAMIC_METADATA(["a"]) PER_REQUEST_STATE(a)`,
		[]place{
			istioRoute(`headers: {request: {set: {a: VALUE}}, response: {add: {a: VALUE}}}`),
			apiRoute("HTTPRoute", `filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: VALUE}]}}]`),
		},
	},
}

// generate returns texts of one to six tokens.
func generate(tokens string, n int) []string {
	if *allInputs {
		n *= 40
	}
	random, all := rand.New(rand.NewPCG(1, 2)), strings.Fields(tokens)
	out := make([]string, n)
	for i := range out {
		for range 1 + random.IntN(6) {
			out[i] += all[random.IntN(len(all))]
		}
	}
	return out
}

func TestEnvoyAcceptsGeneratedExpressions(t *testing.T) {
	x := newTrial(t)
	for name, g := range grammars {
		valid := map[place]bool{}
		for i, text := range generate(g.tokens, 80*len(g.places)) {
			if p := g.places[i%len(g.places)]; x.tryAt(p, text) {
				valid[p] = true
			}
		}
		if len(valid) != len(g.places) {
			t.Errorf("%s: only these places had a valid input: %v", name, valid)
		}
	}
	header := grammars["format strings"].places[0]
	for _, format := range generate(`% % % n s f E O - 0 3 .`, 200) {
		x.tryAt(header, "%START_TIME("+format+")%")
	}
	x.tryAt(header, "%%PER_REQUEST_STATE(a)%REQ(a)%")
	if !x.tryAt(header, "%START_TIME(%s.%3f on %d)% 100%%n") {
		t.Error("a time format without a line break is invalid")
	}
}

func TestEnvoyAcceptsUnicodeClasses(t *testing.T) {
	x, path := newTrial(t), grammars["regular expressions"].places[4]
	names := slices.AppendSeq([]string{"Any", "ASCII", "Assigned"}, maps.Keys(unicode.Categories))
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(unicode.Scripts)), maps.Keys(unicode.CategoryAliases))
	for _, name := range names {
		x.tryAt(path, `\p{`+name+`}`)
		x.tryAt(path, `[\P{^`+strings.ToLower(name)+`}]`)
	}
	for _, valid := range []string{`\pL`, `\P{^Greek}`, `\p{Any}`, `\\p{Letter}`, `\Q\p{Letter}\E`} {
		if !x.tryAt(path, valid) {
			t.Errorf("%s is invalid", valid)
		}
	}
}

func TestExportedRoutesAreValidatedAlike(t *testing.T) {
	for pattern, routes := range map[string]int{`[a-z]`: 1, `\p{ASCII}`: 0} {
		route := must(json.Marshal(object{
			"apiVersion": "networking.istio.io/v1", "kind": "VirtualService", "metadata": object{"name": "web"},
			"spec": istioRoute(`match: [{uri: {regex: VALUE}}]`).with(pattern),
		}))
		export := &mesh.ExportedService{Name: mesh.ServiceName{Namespace: "shop", Name: "web"}, VirtualServices: [][]byte{route}}
		if p := config.Producer("west", export); len(p.Traffic) != routes {
			t.Errorf("%s: got %d routes, want %d; findings: %v", pattern, len(p.Traffic), routes, p.Found)
		}
	}
}

// Policies have no regular expressions, but their values are compiled to some, and RE2 limits the size of each.
func TestEnvoyAcceptsLargePolicies(t *testing.T) {
	x := newTrial(t)
	limit := place{"RateLimit", `{selector: {matchLabels: {app: db}}, limits: [{requests: 1, unit: MINUTE, match: {paths: VALUE}}]}`}
	for _, size := range []int{32_000, 64_000, 200_000} {
		var paths []string
		for i := range size / 2000 {
			paths = append(paths, fmt.Sprint(i, strings.Repeat("/", 2000)))
		}
		limited := x.tryAt(limit, paths)
		denied := x.tryAt(denyRule(`{to: [{operation: {paths: [VALUE]}}]}`), strings.Repeat("/", size))
		if size == 32_000 && !(limited && denied) {
			t.Errorf("paths of %d bytes: RateLimit valid %t, AuthorizationPolicy valid %t", size, limited, denied)
		}
	}
	claim := place{"RateLimit", `{selector: {matchLabels: {app: db}}, limits: [{requests: 1, unit: MINUTE, per: [{claim: VALUE}]}]}`}
	for _, name := range []string{strings.Repeat("a", 17_000), strings.Repeat("a.", 15) + "a", strings.Repeat("a.", 500) + "a"} {
		x.tryAt(claim, name)
	}
	var namespaces []string
	for i := range 1024 {
		namespaces = append(namespaces, fmt.Sprint(i, strings.Repeat("*a", 120)))
	}
	if !x.tryAt(denyRule(`{from: [{source: {namespaces: VALUE}}], to: [{operation: {ports: ["9187"]}}]}`), namespaces) {
		t.Error("a long list of namespaces is invalid")
	}
}

func TestEnvoyAcceptsTLSServers(t *testing.T) {
	x := newTrial(t)
	x.base = x.base.apply(decode(t, `{apiVersion: v1, kind: Service, metadata: {name: http3, namespace: isthmus-system},
  spec: {selector: {istio: ingressgateway}, ports: [{name: https, port: 443}, {name: quic, port: 443, protocol: UDP}]}}`))
	gateway := x.base.proxies[mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}]
	if _, ok := gateway.Get(xds.ListenerType, translate.HTTP3Name("", 443)); !ok {
		t.Fatal("the gateway does not serve HTTP/3")
	}
	for fields, values := range map[string][]string{ // the first value is valid
		"credentialNames": {"cert", ""},
		"credentialName: cert, verifyCertificateHash": {strings.Repeat("aF:", 31) + "00", strings.Repeat("a", 64) + ":"},
		"credentialName: cert, verifyCertificateSpki": {
			strings.Repeat("A", 43) + "=", strings.Repeat("A", 43) + "=\n", strings.Repeat("B", 43) + "=",
		},
	} {
		server := place{"Gateway", `{selector: {istio: ingressgateway}, servers: [{hosts: [new.example.org],
  port: {number: 443, name: new, protocol: HTTPS}, tls: {mode: MUTUAL, ` + fields + `: [VALUE]}}]}`}
		for i, value := range values {
			if valid := x.tryAt(server, value); valid != (i == 0) {
				t.Errorf("%s %q: valid is %t", fields, value, valid)
			}
		}
	}
}

// oddTexts returns replacements for a text.
func oddTexts(s string) []string {
	out := []string{"", "*", strings.ToUpper(s), s + strings.Repeat("a", 300), s + strings.Repeat("a", 17_000)}
	for _, suffix := range []string{"\x00", "\n", " é", "%", `\`, `"'`, "(", "?#", "*", "/", ".", ":"} {
		out = append(out, s+suffix)
	}
	if strings.HasSuffix(s, "s") {
		out = append(out, "0s", "0.000000001s", "0.001s", "-1s", "86400s", "9000000000s")
	}
	return out
}

// mutate calls try with copies of a value in which one scalar, map key or list is replaced.
func mutate(path string, value any, try func(about string, changed any)) {
	switch v := value.(type) {
	case string:
		for _, text := range oddTexts(v) {
			try(fmt.Sprintf("%s = %.60q (%d bytes)", path, text, len(text)), text)
		}
	case float64:
		for _, n := range []float64{-1, 0, 1e-9, 1, 101, 65535, math.MaxInt32, math.MaxUint32} {
			try(fmt.Sprint(path, " = ", n), n)
		}
	case []any:
		try(path+" twice", slices.Concat(v, v))
		for i := range v {
			mutate(fmt.Sprintf("%s[%d]", path, i), v[i], func(about string, changed any) {
				try(about, slices.Replace(slices.Clone(v), i, i+1, changed))
			})
		}
	case object:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			replace := func(newKey string, changed any) object {
				next := maps.Clone(v)
				delete(next, key)
				next[newKey] = changed
				return next
			}
			try(path+" without "+key, replace(key, nil))
			mutate(path+"."+key, v[key], func(about string, changed any) { try(about, replace(key, changed)) })
			if len(key) == 1 || strings.HasPrefix(key, "x-") { // not a field's name
				mutate(path+" key", key, func(about string, changed any) { try(about, replace(changed.(string), v[key])) })
			}
		}
	}
}

func TestEnvoyAcceptsOddValuesInEveryField(t *testing.T) {
	x, random := newTrial(t), rand.New(rand.NewPCG(1, 2))
	// External authorizers reach Envoy only through a policy.
	x.base = x.base.apply(decode(t, `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: login},
  spec: {selector: {matchLabels: {app: db}}, action: CUSTOM, provider: {name: login}, rules: [{}]}}`))
	all := examples(t)
	slices.SortFunc(all, func(a, b example) int { return strings.Compare(a.About, b.About) })
	valid, filtered := 0, false
	for _, e := range all {
		if e.Policy != nil && e.Keep {
			continue // the same policy at another place
		}
		ran := false
		t.Run(e.About, func(t *testing.T) {
			x.t, ran = t, true
			mutate("spec", e.Spec, func(about string, spec any) {
				if (*allInputs || random.IntN(40) == 0) && x.try(about, e, spec.(object)) {
					valid++
				}
			})
		})
		filtered = filtered || !ran
	}
	if valid == 0 || valid < 50 && !filtered {
		t.Errorf("only %d inputs are valid", valid)
	}
	t.Logf("%d valid inputs, %d resources", valid, len(x.seen))
}
