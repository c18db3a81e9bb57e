package translate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/xds"
)

// Istio's order is CUSTOM, JWT, AUDIT, DENY, ALLOW (buildHTTPConnectionManager in pilot/pkg/networking/core).
// The gateway's filters come from the same function; testdata/ingress.txtar records them.
func TestInboundFiltersHaveIstiosOrder(t *testing.T) {
	west := newLab(t).cluster("west", podIP(1))
	west.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}"))
	policies := "isthmus.ask isthmus.tokens isthmus.report isthmus.refuse isthmus.admit isthmus.limit envoy.filters.http.router"
	want := map[string]string{
		"mTLS":      "envoy.filters.http.set_filter_state envoy.filters.http.rbac " + policies,
		"plaintext": policies,
	}
	got := map[string]string{}
	for _, r := range ResourcesOf(west, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "west-0"}, testOptions)[xds.ListenerType] {
		for _, chain := range r.Message.(*listenerv3.Listener).FilterChains {
			manager := &hcmv3.HttpConnectionManager{}
			if !strings.HasPrefix(chain.Name, translate.InboundName(httpPort)) || chain.Filters[len(chain.Filters)-1].GetTypedConfig().UnmarshalTo(manager) != nil {
				continue
			}
			var names []string
			for _, f := range manager.HttpFilters {
				names = append(names, f.Name)
			}
			transport := "mTLS"
			if chain.TransportSocket == nil {
				transport = "plaintext"
			}
			got[transport] = strings.Join(names, " ")
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("HTTP filters (-want +got):\n%s", diff)
	}
}

// A login proxy such as oauth2-proxy exchanges a cookie for a JWT, which policies must then see verified.
func TestJWTFromExternalAuthorizerIsVerified(t *testing.T) {
	parallel(t)
	l, signer := newLab(t), fakes.NewIssuer(t, "a")
	token := func(subject string) string {
		return "Bearer " + signer.Token(map[string]any{"iss": "login", "sub": subject, "exp": time.Now().Add(time.Hour).Unix()})
	}
	tokens := map[string]string{"staff": token("staff"), "contractor": token("contractor"), "broken": "Bearer a.b.c"}
	login := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tokens[r.Header.Get("X-Session")] == "" {
			w.WriteHeader(http.StatusTeapot)
		}
		w.Header().Set("Authorization", tokens[r.Header.Get("X-Session")])
	}))
	defer login.Close()
	west, authz := l.cluster("west", l.podIP(1)), mesh.ServiceName{Namespace: "shop", Name: "authz"}
	west.Config.Services[authz] = &mesh.Service{Name: authz, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}}
	cluster := translate.ClusterName(80, "", authz.LocalHost())
	l.others = map[string]object{cluster: fixed(cluster, strings.TrimPrefix(login.URL, "http://"))}
	west.Config.Rules = compiled(t, `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec:
  extensionProviders:
  - name: login
    envoyExtAuthzHttp: {service: authz.shop.svc.cluster.local, port: 80, includeRequestHeadersInCheck: [x-session], headersToUpstreamOnAllow: [authorization]}
`+security("PeerAuthentication", "shop", "both", "{mtls: {mode: PERMISSIVE}}")+
		security("RequestAuthentication", "shop", "jwt", fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s'}]}", fakes.IssuerKeys(signer)))+
		security("AuthorizationPolicy", "shop", "login", `{action: CUSTOM, provider: {name: login}, rules: [{to: [{operation: {paths: [/]}}]},
			{to: [{operation: {paths: [/claims]}}], from: [{source: {requestPrincipals: ["*"]}}]}]}`)+
		security("AuthorizationPolicy", "shop", "deny", `{action: DENY, rules: [{from: [{source: {requestPrincipals: [login/contractor]}}]}]}`))
	l.server(west, 0)
	for session, want := range map[string]int{"staff": 200, "contractor": 403, "broken": 401, "unknown": 418} {
		if status, _ := l.got("/", map[string]string{"X-Session": session}); status != want {
			t.Errorf("session %s: status %d, want %d", session, status, want)
		}
	}
	if status, _ := l.got("/claims", map[string]string{"Authorization": tokens["staff"]}); status != 418 {
		t.Errorf("a CUSTOM rule with a JWT condition: status %d, want the authorizer's 418", status)
	}
}
