package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

// storedObject builds an object as a registry holds it from its annotations and spec in YAML.
func storedObject(t *testing.T, kind, annotations, spec string) Object {
	t.Helper()
	o := Object{Kind: kind, Namespace: "shop", Name: "default", Created: 7}
	if kind == KindMeshSettings {
		o.Namespace = mesh.SystemNamespace
	}
	var err error
	text := fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: %s, annotations: {%s}}, spec: %s}", kinds()[kind].APIVersion(), kinds()[kind].Written(), o.Name, o.Namespace, annotations, spec)
	if o.JSON, err = yaml.YAMLToJSON([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return o
}

// effectOf summarizes what a compiled object enforces.
func effectOf(value any) string {
	o, _ := value.(*rule.Object)
	var parts []string
	add := func(when bool, format string, args ...any) {
		if when {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	switch {
	case value == nil, o != nil && o.Route != nil && len(o.Route.HTTP)+len(o.Route.TLS) == 0, o != nil && o.Gateway != nil && len(o.Gateway.Listeners) == 0:
		return "nothing"
	case o != nil && o.BackendTLS != nil && o.BackendTLS.TLS == nil:
		return fmt.Sprint("fails ", o.BackendTLS.Targets[0].Host)
	case o != nil && o.Access != nil:
		a := o.Access
		add(a.Effect != "", "%s", a.Effect)
		if a.TLS != nil {
			add(a.TLS.Mode != "", "%s", a.TLS.Mode)
			add(len(a.TLS.Ports) > 0, "ports %v", a.TLS.Ports)
		}
		for _, i := range a.Issuers {
			rejected := strings.Contains(string(i.Provider), "xSit12ovZl98")
			add(rejected, "tokens rejected")
			add(!rejected, "keys at %s", i.KeysAt)
			add(strings.Contains(string(i.Provider), "x-user"), "x-user protected")
		}
		add(len(a.Labels) > 0, "for %v", a.Labels)
	case o != nil && o.Scope != nil:
		s := o.Scope
		add(s.Closed != nil, "REGISTRY_ONLY %v", s.Closed != nil && *s.Closed)
		add(!s.Everything, "hosts %v", s.Shown)
		for _, l := range s.Ingress {
			add(l.TLS, "port %d closed", l.Port.Number)
		}
		add(len(s.Labels) > 0, "for %v", s.Labels)
	case o != nil && o.Policy != nil:
		describe := func(where string, s rule.Settings) {
			add(s.TLS != nil && s.TLS.Unusable, "%s closed", where)
			add(s.TLS.Encrypts() && !s.TLS.Unusable, "%s TLS", where)
		}
		describe("host", o.Policy.Settings)
		if ports := o.Policy.Settings.Ports; ports != nil {
			describe("port 80", (*ports)[80])
		}
		for _, subset := range o.Policy.Subsets {
			describe("subset "+subset.Name, subset.Settings)
		}
		add(len(o.Policy.Audience) > 0, "for %v", o.Policy.Audience)
	case o != nil && o.Mesh != nil:
		add(o.Mesh.Closed, "REGISTRY_ONLY")
		add(o.Mesh.Root != "", "root %s", o.Mesh.Root)
		add(len(o.Mesh.Authorizers) > 0, "providers %v", slices.Sorted(maps.Keys(o.Mesh.Authorizers)))
	default:
		return fmt.Sprintf("%T", value)
	}
	return strings.Join(parts, ", ")
}

func TestInvalidStoredObjectOfEveryKind(t *testing.T) {
	for _, k := range Kinds() {
		var cases []struct{ Why, Annotations, Spec, Enforces string }
		file := kindexample.Of(t, k.Name)
		file.Decode(t, kindexample.Invalid, &cases)
		if len(cases) == 0 {
			t.Errorf("%s has no case in %s", file.Path, kindexample.Invalid)
		}
		for _, c := range cases {
			value, findings := Compile(storedObject(t, k.Name, c.Annotations, c.Spec))
			reported := slices.ContainsFunc(findings, func(f mesh.Finding) bool { return f.Code == mesh.CodeClosed })
			if got := effectOf(value); got != c.Enforces || !HasError(findings) || reported != (got != "nothing") {
				t.Errorf("%s: %s:\n got %s\nwant %s, an error, and %s if anything is enforced\n%s",
					file.Path, c.Why, got, c.Enforces, mesh.CodeClosed, render(findings))
			}
		}
	}
}

// TestAcceptedAsInIstio covers objects that Istio accepts and that must not be errors here.
func TestAcceptedAsInIstio(t *testing.T) {
	const (
		refs = "targetRefs: [{group: networking.istio.io, kind: ServiceEntry, name: edge}]"
		ref  = "targetRef: {kind: Service, name: web}"
		port = "port: {number: 8080, protocol: HTTP, name: http}"
	)
	keys := func(uri string) string { return "{jwtRules: [{issuer: a, jwksUri: '" + uri + "'}]}" }
	for _, c := range []struct{ kind, spec, want, warning string }{
		{KindAuthorizationPolicy, "{" + refs + "}", "nothing", mesh.CodeUnenforcedGuard},
		{KindAuthorizationPolicy, "{" + ref + ", action: DENY, rules: [{}]}", "nothing", mesh.CodeUnenforcedGuard},
		{KindAuthorizationPolicy, "{targetRefs: []}", "admit", ""},
		{KindRequestAuthentication, "{" + ref + ", jwtRules: [{issuer: 'https://a.example'}]}", "nothing", mesh.CodeUnenforcedGuard},
		{KindTelemetry, "{" + refs + ", accessLogging: [{disabled: true}]}", "nothing", mesh.CodeNoTarget},

		{KindSidecar, "{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{" + port + ", hosts: [bank/*]}, {hosts: [./*]}]}", "REGISTRY_ONLY true, hosts [{bank *} {. *}]", ""},
		{KindSidecar, "{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, egress: [{bind: 0.0.0.0, captureMode: IPTABLES, port: {number: 3128, protocol: http_proxy}, hosts: [bank/*]}]}", "REGISTRY_ONLY true, hosts [{bank *}]", mesh.CodeListenerIgnored},
		{KindSidecar, "{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, ingress: [{" + port + ", defaultEndpoint: '127.0.0.1:8080'}]}", "REGISTRY_ONLY true", ""},
		{KindSidecar, "{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, ingress: [{" + port + ", defaultEndpoint: '127.0.0.1:15001'}]}", "REGISTRY_ONLY true", mesh.CodeListenerIgnored},
		{KindSidecar, "{outboundTrafficPolicy: {mode: REGISTRY_ONLY}, ingress: [{" + port + ", defaultEndpoint: 'unix:///run/a.sock'}]}", "REGISTRY_ONLY true", mesh.CodeListenerIgnored},

		{KindRequestAuthentication, keys("http://keycloak:8080/certs"), "keys at http://keycloak.shop.svc.cluster.local:8080/certs", ""},
		{KindRequestAuthentication, keys("http://keycloak.auth/certs?a=b"), "keys at http://keycloak.auth.svc.cluster.local/certs?a=b", ""},
		{KindRequestAuthentication, keys("http://keycloak.auth.svc:8080/certs"), "keys at http://keycloak.auth.svc.cluster.local:8080/certs", ""},
		{KindRequestAuthentication, keys("http://Keycloak.auth.svc.cluster.local.:8080/certs"), "keys at http://keycloak.auth.svc.cluster.local:8080/certs", ""},
		{KindRequestAuthentication, keys("http://keycloak-0.keycloak.auth.svc/certs"), "keys at http://keycloak-0.keycloak.auth.svc.cluster.local/certs", ""},
		{KindRequestAuthentication, "{jwtRules: [{issuer: 'http://dex.dex:5556/dex'}]}", "keys at http://dex.dex.svc.cluster.local:5556/dex" + Discovery, ""},
	} {
		value, findings := Compile(storedObject(t, c.kind, "", c.spec))
		warning := ""
		for _, f := range findings {
			if f.Level != mesh.LevelInfo {
				warning += f.Code
			}
		}
		if got := effectOf(value); got != c.want || HasError(findings) || warning != c.warning {
			t.Errorf("%s %s:\n got %s\nwant %s with warning %q\n%s", c.kind, c.spec, got, c.want, c.warning, render(findings))
		}
	}
}

func TestPlaintextKeysStayInsideTheCluster(t *testing.T) {
	for _, uri := range []string{
		"http://example.com/k", "http://login.example.com/k", "http://192.0.2.1/k", "http://10.1/k", "http://[2001:db8::1]/k", "http://localhost/k", "http://keycloak.auth./k",
		"http://a.b.svc.cluster.local.example.com/k", "http://a.b.svc.clusterset.local/k", "http://joe:secret@keycloak/k", "http://keycloak:0/k", "http://keycloak:65536/k", "ftp://keycloak/k",
	} {
		if got, problem := ResolveKeysAddress(uri, "shop"); problem == "" {
			t.Errorf("%s is accepted as %s", uri, got)
		}
	}
}
