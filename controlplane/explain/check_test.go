package explain_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// policy writes an AuthorizationPolicy of shop.
func policy(name, spec string) string {
	return fmt.Sprintf("---\napiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: %s, namespace: shop}\nspec: %s\n", name, spec)
}

// checking reads "NS/ACCOUNT[@CLUSTER] METHOD WORKLOAD[:PORT]/PATH [ip=ADDRESS] [header=value]…".
func checking(t *testing.T, text string) explain.Check {
	t.Helper()
	words := strings.Fields(text)
	who, cluster, _ := strings.Cut(words[0], "@")
	namespace, account, _ := strings.Cut(who, "/")
	to, path, _ := strings.Cut(words[2], "/")
	c := explain.Check{Namespace: namespace, Account: account, Cluster: mesh.ClusterName(cluster), In: "shop", Method: words[1], Path: "/" + path, Address: netip.MustParseAddr("10.0.0.4")}
	var port string
	c.To, port, _ = strings.Cut(to, ":")
	_, _ = fmt.Sscan(port, &c.Port)
	rest := words[3:]
	if len(rest) > 0 && strings.HasPrefix(rest[0], "ip=") {
		c.Address, rest = netip.MustParseAddr(rest[0][len("ip="):]), rest[1:]
	}
	c.Headers, c.Claims = brought(t, rest)
	return c
}

// brought reads what a request brings along, "header=value"; claims= are those of a token.
func brought(t *testing.T, words []string) (headers []explain.Header, claims map[string]any) {
	t.Helper()
	for _, h := range words {
		name, value, _ := strings.Cut(h, "=")
		if name != "claims" {
			headers = append(headers, explain.Header{Name: name, Value: value})
		} else if err := json.Unmarshal([]byte(value), &claims); err != nil {
			t.Fatal(err)
		}
	}
	return headers, claims
}

// tokens are looked at in shop: those of two issuers, of which one is for some audiences.
const keys = `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`
const tokens = "---\napiVersion: security.istio.io/v1\nkind: RequestAuthentication\nmetadata: {name: t, namespace: shop}\n" +
	"spec: {jwtRules: [{issuer: 'https://a.example', jwks: '" + keys + "'}, {issuer: b, jwks: '" + keys + "'}, {issuer: c, audiences: [web, app], jwks: '" + keys + "'}]}\n"

// TestTokenRefused: a token that no RequestAuthentication takes is refused, whatever policies say; without one it is not looked at.
func TestTokenRefused(t *testing.T) {
	for _, c := range []struct {
		rules, claims string
		allowed       bool
	}{
		{tokens, `{"iss":"c","aud":"app"}`, true},
		{tokens, `{"iss":"c","aud":["tv"]}`, false},
		{tokens, `{"iss":"c"}`, false},
		{tokens, `{"iss":"x"}`, false},
		{"", `{"iss":"x"}`, true},
	} {
		s := east(t).Apply(applied(t, policy("p", "{action: DENY, rules: [{from: [{source: {requestPrincipals: ['*']}}]}]}")+c.rules)...).Snapshot()
		m := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
		if got, err := explain.MayCall(m, checking(t, "shop/caller GET ratings-1/ claims="+c.claims)); err != nil || got.Allowed != c.allowed {
			t.Errorf("%s: %+v (%v)", c.claims, got, err)
		}
	}
}

// TestAsked: who is asked about a call is said, and nobody knows the answer; a provider that is not known refuses.
func TestAsked(t *testing.T) {
	settings := "---\napiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\nspec: {extensionProviders: [{name: opa, envoyExtAuthzGrpc: {service: a.shop.svc.cluster.local, port: 80}}]}\n"
	s := east(t).Apply(applied(t, settings+policy("p", "{action: CUSTOM, provider: {name: opa}, rules: [{to: [{operation: {paths: [/a]}}]}]}")+
		policy("q", "{action: CUSTOM, provider: {name: other}, rules: [{to: [{operation: {paths: [/b]}}]}]}"))...).Snapshot()
	m := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
	for path, c := range map[string]struct {
		allowed bool
		says    string
	}{"": {true, "built-in check"}, "a": {true, "subject to external authorization by opa"}, "b": {false, "shop/q"}} {
		got, err := explain.MayCall(m, checking(t, "shop/caller GET ratings-1/"+path))
		if err != nil || got.Allowed != c.allowed || !strings.Contains(got.Reason, c.says) || path == "" && strings.Contains(got.Reason, "says so") {
			t.Errorf("/%s: %+v (%v)", path, got, err)
		}
	}
}

// TestConditions: for each condition a call that is meant and one that is not, by a policy that lets in and by one that refuses.
func TestConditions(t *testing.T) {
	for _, c := range []struct{ why, rule, meant, other string }{
		{"a principal", "from: [{source: {principals: [cluster.local/ns/shop/sa/caller]}}]", "shop/caller GET ratings-1/", "shop/thief GET ratings-1/"},
		{"a namespace", "from: [{source: {namespaces: [sh*]}}]", "shop/caller GET ratings-1/", "bank/caller GET ratings-1/"},
		{"an account of the policy's namespace", "from: [{source: {serviceAccounts: [caller]}}]", "shop/caller GET ratings-1/", "bank/caller GET ratings-1/"},
		{"a trust domain", "from: [{source: {trustDomains: [west.demo.isthmus.internal]}}]", "shop/caller@west GET ratings-1/", "shop/caller GET ratings-1/"},
		{"a network", "from: [{source: {ipBlocks: [10.0.0.0/29]}}]", "shop/caller GET ratings-1/ ip=10.0.0.7", "shop/caller GET ratings-1/ ip=10.0.0.8"},
		{"an address of IPv6", "from: [{source: {ipBlocks: ['2001:db8::1']}}]", "shop/caller GET ratings-1/ ip=2001:db8::1", "shop/caller GET ratings-1/"},
		{"a forwarded address", "from: [{source: {remoteIpBlocks: [192.0.2.1]}}]", "shop/caller GET ratings-1/ x-forwarded-for=10.1.1.1,192.0.2.1", "shop/caller GET ratings-1/ x-forwarded-for=192.0.2.1,10.1.1.1"},
		{"all of a source", "from: [{source: {namespaces: [shop], notPrincipals: ['*/sa/thief']}}]", "shop/caller GET ratings-1/", "shop/thief GET ratings-1/"},
		{"one of two sources", "from: [{source: {namespaces: [bank]}}, {source: {ipBlocks: [10.0.0.4]}}]", "shop/caller GET ratings-1/", "shop/caller GET ratings-1/ ip=10.0.0.9"},
		{"a host", "to: [{operation: {hosts: [Ratings.example]}}]", "shop/caller GET ratings-1/ host=ratings.example", "shop/caller GET ratings-1/ host=ratings.examples"},
		{"a method", "to: [{operation: {methods: [GET, HEAD]}}]", "shop/caller HEAD ratings-1/", "shop/caller POST ratings-1/"},
		{"a port of the workload", "to: [{operation: {ports: ['8080']}}]", "shop/caller GET ratings-1/", "shop/caller GET payroll-1:7000/"},
		{"a path", "to: [{operation: {paths: [/a/b]}}]", "shop/caller GET ratings-1/a/b?c", "shop/caller GET ratings-1/a/b/c"},
		{"the beginning of a path", "to: [{operation: {paths: ['/a/*']}}]", "shop/caller GET ratings-1/a/b/c", "shop/caller GET ratings-1/b/a/"},
		{"the end of a path", "to: [{operation: {paths: ['*.png']}}]", "shop/caller GET ratings-1/a.png", "shop/caller GET ratings-1/a.png/x"},
		{"a template of one segment", "to: [{operation: {paths: ['/a/{*}/c']}}]", "shop/caller GET ratings-1/a/b/c", "shop/caller GET ratings-1/a/b/b/c"},
		{"a template of any", "to: [{operation: {paths: ['/a/{*}/c/{**}']}}]", "shop/caller GET ratings-1/a/b/c/d/e", "shop/caller GET ratings-1/a/c/d"},
		{"a path but one", "to: [{operation: {paths: ['/a*'], notPaths: [/a/secret]}}]", "shop/caller GET ratings-1/a/b", "shop/caller GET ratings-1/a/secret"},
		{"a header field", "when: [{key: 'request.headers[X-Role]', values: [admin]}]", "shop/caller GET ratings-1/ x-role=admin", "shop/caller GET ratings-1/ x-role=admins"},
		{"one line of a header", "when: [{key: 'request.headers[x-role]', values: [admin]}]", "shop/caller GET ratings-1/ x-role=guest x-role=admin", "shop/caller GET ratings-1/ x-role=guest"},
		{"a field that is there", "when: [{key: 'request.headers[x-role]', values: ['*']}]", "shop/caller GET ratings-1/ x-role=any", "shop/caller GET ratings-1/"},
		{"a field that is another", "when: [{key: 'request.headers[x-role]', notValues: [admin]}]", "shop/caller GET ratings-1/", "shop/caller GET ratings-1/ x-role=admin"},
		{"source.ip", "when: [{key: source.ip, values: [10.0.0.4]}]", "shop/caller GET ratings-1/", "shop/caller GET ratings-1/ ip=10.0.0.5"},
		{"remote.ip", "when: [{key: remote.ip, notValues: [192.0.2.0/24]}]", "shop/caller GET ratings-1/", "shop/caller GET ratings-1/ x-forwarded-for=192.0.2.1"},
		{"source.namespace", "when: [{key: source.namespace, values: [shop]}]", "shop/caller GET ratings-1/", "bank/caller GET ratings-1/"},
		{"source.principal", "when: [{key: source.principal, values: ['cluster.local/ns/shop/*']}]", "shop/caller GET ratings-1/", "bank/caller GET ratings-1/"},
		{"source.serviceAccount", "when: [{key: source.serviceAccount, values: [bank/teller]}]", "bank/teller GET ratings-1/", "shop/teller GET ratings-1/"},
		{"source.trustDomain", "when: [{key: source.trustDomain, values: ['west*']}]", "shop/caller@west GET ratings-1/", "shop/caller GET ratings-1/"},
		{"destination.ip", "when: [{key: destination.ip, values: [10.0.0.1]}]", "shop/caller GET ratings-1/", "shop/caller GET ratings-2/"},
		{"destination.port", "when: [{key: destination.port, values: ['7000']}]", "shop/caller GET payroll-1/", "shop/caller GET ratings-1/"},
		{"a principal of a token", "from: [{source: {requestPrincipals: ['https://a.example/joe']}}]", `shop/caller GET ratings-1/ claims={"iss":"https://a.example","sub":"joe"}`, `shop/caller GET ratings-1/ claims={"iss":"b","sub":"joe"}`},
		{"any principal of a token", "from: [{source: {requestPrincipals: ['*']}}]", `shop/caller GET ratings-1/ claims={"iss":"b","sub":"joe"}`, "shop/caller GET ratings-1/"},
		{"any subject of an issuer", "from: [{source: {requestPrincipals: ['b/*']}}]", `shop/caller GET ratings-1/ claims={"iss":"b","sub":"joe"}`, `shop/caller GET ratings-1/ claims={"iss":"https://a.example","sub":"joe"}`},
		{"any but a principal", "from: [{source: {notRequestPrincipals: ['*/joe']}}]", "shop/caller GET ratings-1/", `shop/caller GET ratings-1/ claims={"iss":"b","sub":"joe"}`},
		{"request.auth.principal", "when: [{key: request.auth.principal, values: ['*oe']}]", `shop/caller GET ratings-1/ claims={"iss":"b","sub":"joe"}`, `shop/caller GET ratings-1/ claims={"iss":"b","sub":"jim"}`},
		{"request.auth.audiences", "when: [{key: request.auth.audiences, values: [web]}]", `shop/caller GET ratings-1/ claims={"iss":"b","aud":["tv","web"]}`, `shop/caller GET ratings-1/ claims={"iss":"b","aud":"tv"}`},
		{"request.auth.presenter", "when: [{key: request.auth.presenter, values: [web]}]", `shop/caller GET ratings-1/ claims={"iss":"b","azp":"web"}`, `shop/caller GET ratings-1/ claims={"iss":"b","aud":"web"}`},
		{"a claim in a claim", "when: [{key: 'request.auth.claims[a][b.c]', values: ['x*']}]", `shop/caller GET ratings-1/ claims={"iss":"b","a":{"b.c":"xy"}}`, `shop/caller GET ratings-1/ claims={"iss":"b","a":"xy"}`},
		{"all of two conditions", "when: [{key: destination.port, values: ['8080']}, {key: source.namespace, values: [shop]}]", "shop/caller GET ratings-1/", "bank/caller GET ratings-1/"},
	} {
		for _, action := range []string{"ALLOW", "DENY"} {
			s := east(t).Apply(applied(t, policy("p", "{action: "+action+", rules: [{"+c.rule+"}]}")+tokens)...).Snapshot()
			m := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
			for text, meant := range map[string]bool{c.meant: true, c.other: false} {
				if action == "ALLOW" && strings.Contains(c.rule, "west") && strings.Contains(c.rule, "*") {
					continue // an asterisk lets in nobody of another cluster
				}
				got, err := explain.MayCall(m, checking(t, text))
				if err != nil || got.Allowed != (meant == (action == "ALLOW")) {
					t.Errorf("%s: %s %s, %s: %+v (%v)", c.why, action, c.rule, text, got, err)
				} else if !got.Allowed && (got.Origin.Object != "AuthorizationPolicy shop/p" || got.Origin.Line == 0) {
					t.Errorf("%s: refused by %+v", c.why, got.Origin)
				}
			}
		}
	}
}

// TestKeptOut: nobody who is refused gets in by spelling a request differently, and nobody is let in who spells it almost so.
func TestKeptOut(t *testing.T) {
	const (
		admin  = "to: [{operation: {paths: ['/admin*', '/a/{*}/secret']}}]"
		host   = "to: [{operation: {hosts: [bank.example]}}]"
		header = "when: [{key: 'request.headers[x-role]', values: [banned]}]"
	)
	for _, c := range []struct{ why, rule, call string }{
		{"slashes", admin, "shop/caller GET ratings-1//admin/x"},
		{"slashes in another spelling", admin, "shop/caller GET ratings-1/%2Fadmin"},
		{"backslashes", admin, `shop/caller GET ratings-1/\admin`},
		{"an underscore in a header's name", "when: [{key: 'request.headers[x-a-b]', values: [c]}]", "shop/caller GET ratings-1/ x_a.b=c"},
		{"capitals", admin, "shop/caller GET ratings-1/Admin"},
		{"a trailing slash", admin, "shop/caller GET ratings-1/a/b/secret/"},
		{"no trailing slash", "to: [{operation: {paths: [/admin/]}}]", "shop/caller GET ratings-1/admin"},
		{"an encoded colon", "to: [{operation: {paths: ['/users:purge']}}]", "shop/caller GET ratings-1/users%3Apurge"},
		{"a value that is encoded", "to: [{operation: {paths: ['/%40caf%C3%A9']}}]", "shop/caller GET ratings-1/@CAF%c3%89"},
		{"a dot segment before an encoded slash", admin, "shop/caller GET ratings-1/x/..%2fadmin"},
		{"slashes in a template", admin, "shop/caller GET ratings-1/a//b%2fsecret"},
		{"a port after the host", host, "shop/caller GET ratings-1/ host=bank.example:8080"},
		{"capitals and a last dot", host, "shop/caller GET ratings-1/ host=BANK.example."},
		{"a condition on the host", "when: [{key: 'request.headers[Host]', values: [bank.example]}]", "shop/caller GET ratings-1/ host=BANK.example.:80"},
		{"a condition on the path", "when: [{key: 'request.headers[:path]', values: [/admin]}]", "shop/caller GET ratings-1//admin?a"},
		{"a method in lower case", "to: [{operation: {methods: [delete]}}]", "shop/caller DELETE ratings-1/"},
		{"path parameters", admin, "shop/caller GET ratings-1/a;x/b/secret;y"},
		{"one of several values", header, "shop/caller GET ratings-1/ x-role=guest,banned,other"},
	} {
		for action, want := range map[string]bool{"ALLOW": false, "DENY": false} {
			s := east(t).Apply(applied(t, policy("p", "{action: "+action+", rules: [{"+c.rule+"}]}"))...).Snapshot()
			m := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}
			if got, err := explain.MayCall(m, checking(t, c.call)); err != nil || got.Allowed != want {
				t.Errorf("%s: %s, %s: %+v (%v)", c.why, action, c.call, got, err)
			}
		}
	}
}

func TestCheckJudgesTheNormalizedPath(t *testing.T) {
	s := east(t).Apply(applied(t, policy("p", "{rules: [{to: [{operation: {paths: ['/public/*']}}]}]}"))...).Snapshot()
	for path, want := range map[string]bool{
		"/x/%2e./%70ublic/a": true, "/public/a/..": true, "/public/a%2Fb": true, "/public/a?q=..%2Fb": true,
		"/public/../admin": false, "/public/..%2fadmin": false, "/public/..;/admin": false,
	} {
		got, err := explain.MayCall(explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}, checking(t, "shop/caller GET ratings-1"+path))
		if err != nil || got.Allowed != want {
			t.Errorf("%s: %+v (%v), want allowed %t", path, got, err, want)
		}
	}
}

func TestDryRunHasItsOwnVerdict(t *testing.T) {
	const policy = "---\napiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\n" +
		"metadata: {name: %s, namespace: shop, annotations: {istio.io/dry-run: '%t'}}\n" +
		"spec: {action: %s, rules: [{from: [{source: {serviceAccounts: [shop/%s]}}]}]}\n"
	enforced := fmt.Sprintf(policy, "enforced", false, "ALLOW", "caller")
	for _, c := range []struct{ dry, want string }{
		{"", "none"},
		{fmt.Sprintf(policy, "dry", true, "ALLOW", "caller"), "true AuthorizationPolicy shop/dry"},
		{fmt.Sprintf(policy, "dry", true, "ALLOW", "other"), "false AuthorizationPolicy shop/dry"},
		{fmt.Sprintf(policy, "dry", true, "DENY", "caller"), "false AuthorizationPolicy shop/dry"},
		{fmt.Sprintf(policy, "dry", true, "DENY", "other"), "true "},
	} {
		s := east(t).Apply(applied(t, enforced+c.dry)...).Snapshot()
		m, check := explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}, checking(t, "shop/caller GET ratings-1/")
		if got, err := explain.MayCall(m, check); err != nil || !got.Allowed {
			t.Errorf("a dry run changed the enforced verdict: %+v, %v\n%s", got, err, c.dry)
		}
		dry, err := explain.DryRun(m, check)
		got := "none"
		if dry != nil {
			got = fmt.Sprint(dry.Allowed, " ", dry.Origin.Object)
		}
		if err != nil || got != c.want {
			t.Errorf("got %q (%v), want %q for\n%s", got, err, c.want, c.dry)
		}
	}
}
