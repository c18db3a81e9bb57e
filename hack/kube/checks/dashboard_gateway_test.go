//go:build gateways

package checks

import (
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The dashboard's host, and that of a stand-in for an OIDC provider, which the gateway serves itself.
const dashboardHost, issuerHost = "mesh.example.com", "isthmus-ingressgateway.isthmus-system.svc.cluster.local"

const issuerRoutes = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: issuer, namespace: NS}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    tls: {mode: SIMPLE, credentialName: dashboard-tls}
    hosts: [ISSUER]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: issuer, namespace: NS}
spec:
  hosts: [ISSUER]
  gateways: [issuer]
  http: [{directResponse: {status: 200, body: {string: '{"issuer":"https://ISSUER","authorization_endpoint":"https://ISSUER/auth"}'}}}]
`

// TestDashboardBehindGateway runs the manual's page. It uses the shared dashboard from outside the cluster, through an ingress
// gateway that terminates TLS.
func TestDashboardBehindGateway(t *testing.T) {
	c := clusters[0]
	command, _ := pageCommand(t, dashboardPage, "")
	command.Env = append(command.Env, "ISSUER=https://"+issuerHost)
	c.installed(t, "--set", "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false",
		"--set", "ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0,ingress.deregistrationDelay=0s")
	e := &edgeTest{east: c, dir: command.Dir}
	e.newCA(t)
	e.issue(t, "mesh", 1, false, dashboardHost, issuerHost)
	if err := os.WriteFile(e.file("client-secret.txt"), []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.kubectl(t, "-n", system, "create", "configmap", "issuer-ca", "--from-file", "ca.crt="+e.file("ca.crt"))
	c.apply(t, "shop", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")
	t.Cleanup(func() {
		c.kubectl(t, "-n", system, "delete", "--ignore-not-found", "secret/dashboard-tls", "secret/dashboard-oidc", "configmap/issuer-ca")
		c.kubectl(t, "delete", "namespace", "shop")
	})
	at := runWithCheckpoints(t, command)
	at("serving", func() {
		c.applyGateways(t, "shop", issuerRoutes, "ISSUER", issuerHost)
		e.shared = c.balancerAddress(t, system, "isthmus-ingressgateway")
		e.responds(t, e.shared, dashboardHost+"/service/shop/web", "<script")
		e.responds(t, e.shared, dashboardHost+"/api/isthmus/v1/services", "status=401")
		t.Run("redirects", e.dashboardRedirects)
		t.Run("session and stream", e.dashboardSession)
	})
	at("removed", func() {
		if left := c.kubectl(t, "-n", system, "get", "services", "-o", "name"); strings.Contains(left, "isthmus-dashboard") {
			t.Errorf("the dashboard's Service remains:\n%s", left)
		}
	})
}

// browse requests a path of the dashboard with a cookie jar, and returns the first group of a pattern in the whole response.
func (e *edgeTest) browse(t *testing.T, path, pattern string, flags ...string) string {
	t.Helper()
	out, err := e.curl(e.shared, dashboardHost+path, append(flags, "-i", "-b", e.file("cookies"), "-c", e.file("cookies"))...)
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if err != nil || match == nil {
		t.Fatalf("%s: %v, want %s in\n%s", path, err, pattern, out)
	}
	return match[1]
}

// dashboardRedirects begins a sign-in that the provider declines. The link survives in a cookie.
func (e *edgeTest) dashboardRedirects(t *testing.T) {
	const location = `(?i)location: (\S+)`
	e.responds(t, e.shared, dashboardHost+"/auth/oidc", "status=303")
	to, err := url.Parse(e.browse(t, "/auth/oidc?return=/map", location))
	if err != nil || to.Host != issuerHost || to.Query().Get("redirect_uri") != "https://"+dashboardHost+"/auth/callback" {
		t.Fatalf("the sign-in leads to %s, %v", to, err)
	}
	back := e.browse(t, "/auth/callback?error=access_denied&state="+to.Query().Get("state"), location)
	if want := "https://" + dashboardHost + "/map#failed"; back != want {
		t.Errorf("the callback leads to %s, want %s", back, want)
	}
}

// dashboardSession signs in with a token, and follows a stream for longer than Envoy's default route timeout of 15 s.
func (e *edgeTest) dashboardSession(t *testing.T) {
	e.east.kubectl(t, "-n", "shop", "create", "service", "clusterip", "web", "--tcp", "80")
	text, err := os.ReadFile(e.file("alice.token"))
	if err != nil {
		t.Fatal(err)
	}
	token := strings.TrimSpace(string(text))
	secret := e.browse(t, "/auth/token", `(?s)__Host-isthmus-session[^\n]*HttpOnly; Secure.*"secret":"(\w+)"`,
		"-H", "Origin: https://"+dashboardHost, "-d", `{"token":"`+token+`"}`)
	session := []string{"-b", e.file("cookies"), "-H", "Isthmus-Page-Secret: " + secret}
	e.responds(t, e.shared, dashboardHost+"/api/isthmus/v1/services", `"name":"web"`, session...)

	_, err = e.curl(e.shared, dashboardHost+"/api/isthmus/v1/stream?page=services",
		append(session, "--compressed", "-N", "-m", "20", "-o", e.file("stream"))...)
	if err == nil || !strings.Contains(err.Error(), "timed out") {
		t.Errorf("the stream ended before the client left: %v", err)
	}
	if events, err := os.ReadFile(e.file("stream")); err != nil || !strings.Contains(string(events), `"name":"web"`) {
		t.Errorf("the stream lacks the service: %v\n%s", err, events)
	}
	e.browse(t, "/auth/logout", `status=(2)`, "-X", "POST", "-H", "Origin: https://"+dashboardHost, "-H", "Isthmus-Page-Secret: "+secret)
	e.responds(t, e.shared, dashboardHost+"/api/isthmus/v1/services", "status=401", session...)
}
