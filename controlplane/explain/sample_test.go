package explain_test

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/internal/hint"
)

func TestSampleReachesItsRoute(t *testing.T) {
	const to = "route: [{destination: {host: ratings}}]"
	virtualService := func(spec string) string {
		return "---\napiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: a}\nspec: " + spec + "\n"
	}
	after := func(first, second string) string {
		return virtualService(fmt.Sprintf("{hosts: [ratings], http: [{match: [%s], %s}, {match: [%s], %s}]}", first, to, second, to))
	}
	apiRoute := func(kind, match string) string {
		return "---\napiVersion: gateway.networking.k8s.io/v1\nkind: " + kind + "\nmetadata: {name: a}\n" +
			"spec: {parentRefs: [{group: '', kind: Service, name: ratings}], rules: [{backendRefs: [{name: ratings, port: 8080}]}, " +
			"{matches: [" + match + "], backendRefs: [{name: ratings, port: 8080}]}]}\n"
	}
	const other, local = "{uri: {exact: /other}}", "shop/caller-eu-a ratings.shop.svc.cluster.local:8080 "
	for _, c := range []struct{ why, yaml, object, route, want string }{
		{"a prefix", after(other, "{uri: {prefix: /api}}"), "VirtualService a", "http[1]", local + "GET /api"},
		{"an earlier route has the path", after("{uri: {exact: /}}", "{uri: {prefix: /}}"),
			"VirtualService a", "http[1]", local + "GET /example"},
		{"an earlier route has the method", after("{method: {exact: GET}}", "{uri: {prefix: /}}"),
			"VirtualService a", "http[1]", local + "POST /"},
		{"regular expressions", after(other, `{uri: {regex: '/v[0-9]+/(x|y)/[^/]+/.*'}, method: {regex: 'PUT|DELETE'}}`),
			"VirtualService a", "http[1]", local + "PUT /v0/x/a/"},
		{"headers and a query", after(other, "{headers: {a: {}, b: {prefix: c}}, withoutHeaders: {d: {}}, queryParams: {e: {exact: f}}}"),
			"VirtualService a", "http[1]", local + "GET /?e=f"},
		{"a client's labels", after(other, "{sourceLabels: {app: payroll}}"), "VirtualService a", "http[1]", "shop/payroll-1 ratings"},
		{"an unreachable route", after("{uri: {prefix: /a}}", "{uri: {prefix: /a/b}}"), "VirtualService a", "http[1]", "takes precedence"},
		{"TCP", virtualService("{hosts: [payroll], tcp: [{route: [{destination: {host: payroll}}]}]}"),
			"VirtualService a", "tcp[0]", ":7000"},
		{"SNI", virtualService("{hosts: [payroll], tls: [{match: [{port: 7000, sniHosts: [payroll.shop.svc.cluster.local]}], " +
			"route: [{destination: {host: payroll}}]}]}"), "VirtualService a", "tls[0]", ":7000"},
		{"a delegate", virtualService("{http: [{match: [{uri: {prefix: /a/b}}], "+to+"}]}") +
			strings.Replace(virtualService("{hosts: [ratings], http: [{match: [{uri: {prefix: /a}}], delegate: {name: a}}]}"),
				"name: a}\n", "name: b}\n", 1),
			"VirtualService a", "http[0]", local + "GET /a/b"},
		{"an HTTPRoute", apiRoute("HTTPRoute", "{path: {value: /api}, headers: [{name: a, value: b}]}"),
			"HTTPRoute a", "rules[1]", local + "GET /api"},
		{"a GRPCRoute", apiRoute("GRPCRoute", "{method: {service: a.B, method: C}}"), "GRPCRoute a", "rules[1]", "/a.B/C"},
		{"a gateway", "", "VirtualService r", "http[1]", "isthmus-system/ingress www.example.com:443 GET /ratings"},
		{"a JWT claim at a gateway", "", "VirtualService r", "http[0]", "isthmus-system/ingress www.example.com:443 GET /"},
		{"TLS through a gateway", "", "VirtualService own", "tls[0]", "isthmus-system/ingress own.example.com:8443"},
		{"a gateway's wildcard",
			virtualService("{hosts: ['*'], gateways: [g], http: [{match: [{port: 8080, uri: {prefix: /z}}], " + to + "}]}"),
			"VirtualService a", "http[0]", ":8080 GET /z"},
		{"no such route", "", "VirtualService r", "http[7]", "no sidecar or gateway of this cluster uses it"},
	} {
		kind, name, _ := strings.Cut(c.object, " ")
		call, _, err := explain.Sample(opened(t, c.yaml), object(kind, name), c.route, explain.Call{})
		got := fmt.Sprintf("%s %s:%d %s %s", call.From, call.Host, call.Port, call.Method, call.Path)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestExplainAcceptsEverySpellingOfAClient(t *testing.T) {
	m := opened(t, "")
	for from, want := range map[string]string{
		"caller-eu-b.shop": "shop/caller-eu-b", "shop/caller@east": "shop/caller-eu-a", "deploy/caller": "shop/caller-eu-a",
		"svc/ratings.shop": "shop/ratings-1", "shop/caller@west": "select cluster west", "-": "authz check",
		"ingress.isthmus-system": "isthmus-system/ingress",
	} {
		a, err := explain.Explain(m, explain.Call{From: from, Namespace: "shop", Host: "ratings.shop", Enters: true})
		got := hint.Of(err)
		if err == nil {
			got = a.From.String()
		}
		if !strings.Contains(got, want) {
			t.Errorf("--from %s: got %q (%v), want %q", from, got, err, want)
		}
	}
}
