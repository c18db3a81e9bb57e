package translate_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

var protectedPaths = []string{"/admin/keys", "/v1/users:purge", "/café"}

// front is a proxy before one real server.
type front struct {
	name, address string
	// deniesAll is set if its policy also names the protected method and host.
	deniesAll bool
}

// fronts puts each server behind a sidecar with a DENY policy, one with an ALLOW policy, and a gateway's route for a prefix.
func fronts(t *testing.T, servers map[string]string) (all []front) {
	names := slices.Sorted(maps.Keys(servers))
	jwt := fmt.Sprintf("{jwtRules: [{issuer: a, jwks: '%s', outputClaimToHeaders: [{header: x-user, claim: sub}]}]}",
		fakes.IssuerKeys(fakes.NewIssuer(t, "a")))
	common := security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}") +
		security("RequestAuthentication", "isthmus-system", "login", jwt)
	scene := func(l *lab, pod string) *scene {
		s := l.cluster("east", pod)
		s.Config.Services[reviews].Ports, l.apps = nil, map[uint32]string{}
		for i, name := range names {
			port := uint32(httpPort + 100 + i)
			l.apps[port] = servers[name]
			s.Config.Services[reviews].Ports = append(s.Config.Services[reviews].Ports,
				mesh.Port{Name: name, Number: port, TargetPort: port, Protocol: mesh.HTTP})
		}
		return s
	}
	for i, policy := range []struct{ action, rules string }{
		{"DENY", "[{to: [{operation: {paths: ['" + strings.Join(protectedPaths, "', '") + "']}}, " +
			"{operation: {methods: [DELETE]}}, {operation: {hosts: [admin.example]}}]}, " +
			"{when: [{key: 'request.headers[api-key]', values: [revoked]}]}]"},
		{"ALLOW", "[{to: [{operation: {paths: ['/public/*'], methods: [GET], hosts: [www.example]}}]}]"},
	} {
		l := newLab(t)
		s := scene(l, l.podIP(i+1))
		s.Config.Rules = compiled(t, common+security("AuthorizationPolicy", "shop", "p", "{action: "+policy.action+", rules: "+policy.rules+"}"))
		l.server(s, 0)
		for k, name := range names {
			all = append(all, front{name + " under " + policy.action, fmt.Sprintf("%s:%d", l.podIP(i+1), httpPort+100+k), true})
		}
	}
	for i, vouched := range []string{"x-user", "x-*"} {
		l := newLab(t)
		s := scene(l, l.podIP(i+4))
		withAuthorizer(t, l, s, vouched)
		l.server(s, 0)
		for k, name := range names {
			all = append(all, front{name + " with an authorizer of " + vouched, fmt.Sprintf("%s:%d", l.podIP(i+4), httpPort+100+k), false})
		}
	}
	l, behind := newLab(t), map[string]string{}
	s := scene(l, l.podIP(3))
	for i, name := range names {
		port, object := freePort(t), "---\n{apiVersion: networking.istio.io/v1, kind: %s, metadata: {name: "+name+"}, spec: {%s}}\n"
		common += fmt.Sprintf(object, "Gateway", fmt.Sprintf(
			"selector: {istio: ingressgateway}, servers: [{port: {number: %d, name: http, protocol: HTTP}, hosts: [www.example]}]", port))
		common += fmt.Sprintf(object, "VirtualService", fmt.Sprintf("hosts: [www.example], gateways: [%s], http: [{match: "+
			"[{uri: {prefix: /public/}}], route: [{destination: {host: reviews, port: {number: %d}}}]}]", name, httpPort+100+i))
		behind[translate.ClusterName(uint32(httpPort+100+i), "", reviews.LocalHost())] = servers[name]
		all = append(all, front{name + " behind a gateway", loopback(port), false})
	}
	s.Config.Rules = compiled(t, common)
	l.door(s, behind)
	return all
}

// withAuthorizer allows the paths below /public/. Its authorizer allows every GET, and sets x-user only for the api_key "login".
func withAuthorizer(t *testing.T, l *lab, s *scene, vouched string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("api_key") == "login" {
			w.Header().Set("x-user", "alice")
		}
	}))
	t.Cleanup(server.Close)
	authz := mesh.ServiceName{Namespace: "shop", Name: "authz"}
	s.Config.Services[authz] = &mesh.Service{Name: authz, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}}
	cluster := translate.ClusterName(80, "", authz.LocalHost())
	l.others = map[string]object{cluster: fixed(cluster, server.Listener.Addr().String())}
	s.Config.Rules = compiled(t, `{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system},
  spec: {extensionProviders: [{name: web, envoyExtAuthzHttp: {service: authz.shop.svc.cluster.local, port: 80, timeout: 60s,
    includeRequestHeadersInCheck: [api_key], headersToUpstreamOnAllow: ['`+vouched+`']}}]}}
`+security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		security("AuthorizationPolicy", "shop", "public", "{rules: [{to: [{operation: {paths: ['/public/*']}}]}]}")+
		security("AuthorizationPolicy", "shop", "ask", "{action: CUSTOM, provider: {name: web}, rules: [{to: [{operation: {methods: [GET]}}]}]}"))
}

// bodyOf sends a request as it is written. A server that closes the connection instead gives no body.
func bodyOf(t *testing.T, address, request string) string {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(conn, request) // the read fails too
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body) // a part is enough to judge
	return string(body)
}

func oneOf(t *rapid.T, choices ...string) string { return rapid.SampledFrom(choices).Draw(t, "choice") }

// respelled changes a few characters of a text to one of their alternatives.
func respelled(t *rapid.T, text string, alternatives func(c string) []string) string {
	parts := strings.Split(text, "")
	for _, i := range rapid.SliceOfNDistinct(rapid.IntRange(0, len(parts)-1), 0, 3, rapid.ID).Draw(t, "places") {
		parts[i] = oneOf(t, alternatives(parts[i])...)
	}
	return strings.Join(parts, "")
}

func upperCase(c string) []string { return []string{strings.ToUpper(c)} }

func drawPath(t *rapid.T) string {
	slash := func() string { return oneOf(t, "/", "%2f", "%2F", "//", "%5c", `\`, "/./", "%2f.%2f", ";a/") }
	path := respelled(t, oneOf(t, protectedPaths...)[1:], func(c string) []string {
		if c == "/" {
			return []string{slash()}
		}
		escaped := "%" + strings.ReplaceAll(fmt.Sprintf("% x", c), " ", "%")
		return []string{strings.ToUpper(c), escaped, strings.ToUpper(escaped)}
	})
	start := "/"
	if rapid.Bool().Draw(t, "leaves /public") {
		up := func() string { return oneOf(t, "..", "%2e%2e", ".%2E", "..;") + slash() }
		start = "/public/" + up()
		if rapid.Bool().Draw(t, "deeper") {
			start = "/public/" + oneOf(t, "a", "é", "\xff", "%ff") + slash() + up() + up()
		}
	}
	return start + path + oneOf(t, "", "", "/", "//", "%2f", "/.", "%2f.", ";a", "?a", "#a")
}

func drawName(t *rapid.T, header string) string {
	parts := strings.Split(respelled(t, header, upperCase), "-")
	name := parts[0]
	for _, part := range parts[1:] {
		name += oneOf(t, "_", ".", "-") + part
	}
	return name
}

// TestPoliciesJudgeWhatServersSee draws spellings of requests, and lets real servers say what they mean.
func TestPoliciesJudgeWhatServersSee(t *testing.T) {
	parallel(t)
	servers := realServers(t)
	all := fronts(t, servers)
	for name, address := range servers {
		for _, request := range []string{
			requestText("GET /admin/keys", "www.example"), requestText("GET /v1/users:purge", "www.example"),
			requestText("GET /caf%C3%A9", "www.example"), requestText("DELETE /", "www.example"), requestText("GET /", "admin.example"),
		} {
			if got := bodyOf(t, address, request); got != "secret" {
				t.Fatalf("without a proxy, %s responds %q to %q", name, got, request)
			}
		}
	}
	never := func(name, what string, draw func(*rapid.T) string, applies func(front) bool) {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(r *rapid.T) {
				request := draw(r)
				for _, f := range all {
					if got := bodyOf(t, f.address, request); applies(f) && strings.Contains(got, what) {
						r.Errorf("%s responds %q to %q", f.name, got, request)
					}
				}
			})
		})
	}
	every := func(front) bool { return true }
	never("paths", "secret", func(t *rapid.T) string { return requestText("GET "+drawPath(t), "www.example") }, every)
	never("hosts and methods", "secret", func(t *rapid.T) string {
		if rapid.Bool().Draw(t, "method") {
			return requestText(respelled(t, oneOf(t, "DELETE", "delete"), upperCase)+" /public/a", "www.example")
		}
		host := respelled(t, "admin.example", upperCase) + oneOf(t, "", ".", ":80", ".:80", ":")
		if rapid.Bool().Draw(t, "absolute") {
			return requestText("GET http://"+host+"/public/a", "www.example")
		}
		return requestText("GET /public/a", host)
	}, func(f front) bool { return f.deniesAll })
	never("headers", "forged", func(t *rapid.T) string {
		name := drawName(t, oneOf(t, "x-user", "x-forwarded-client-cert"))
		preflight := []string{"Origin: http://a.example", "Access-Control-Request-Method: GET"} // such a request needs no JWT
		return requestText(oneOf(t, "GET", "GET", "OPTIONS")+" /public/a", "www.example", append(preflight, name+": forged")...)
	}, every)
	never("denied headers", "revoked", func(t *rapid.T) string {
		return requestText("GET /public/a", "www.example", drawName(t, "api-key")+": revoked")
	}, func(f front) bool { return strings.HasSuffix(f.name, "DENY") })
	t.Run("ordinary requests", func(t *testing.T) { ordinaryRequestsArrive(t, all) })
}

func ordinaryRequestsArrive(t *testing.T, all []front) {
	for _, f := range all {
		got := bodyOf(t, f.address, requestText("GET /public/a", "www.example", "api_key: login", "x-user: forged"))
		if want := "/public/a|login|alice|"; strings.Contains(f.name, "authorizer") && got != want {
			t.Errorf("%s responds %q, want %q", f.name, got, want)
		}
	}
	for _, target := range []string{
		"/public/projects/team%2Fapp/files/src%2F.gitignore/raw", "/public/@scope%2fpackage", "/public/queues/%2F/jobs",
		"/public/find?q=..%2Fx", "/public/compare/a..b", "/public/a%2F...%2Fb", "/public/.well-known/a;b=c", "/public/admin/keys",
	} {
		for _, f := range all {
			if got, want := bodyOf(t, f.address, requestText("GET "+target, "www.example", "api_key: k")), target+"|k||"; got != want {
				t.Errorf("%s responds %q, want %q", f.name, got, want)
			}
		}
	}
}
