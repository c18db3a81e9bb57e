package translate_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

func networking(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: networking.istio.io/v1\nkind: %s\nmetadata: {name: %s, namespace: shop}\nspec: %s\n", kind, name, spec)
}

func TestTLSModesApplyToMeshServices(t *testing.T) {
	parallel(t)
	l := newLab(t)
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Seen", r.TLS.ServerName+r.Header.Get("X-Isthmus-Peer"))
	}))
	app.StartTLS()
	defer app.Close()
	l.apps = map[uint32]string{tcpPort: app.Listener.Addr().String()}
	east := l.undeclared("east", permissive+
		networking("DestinationRule", "reviews", `{host: reviews, trafficPolicy: {tls: {mode: DISABLE},
			portLevelSettings: [{port: {number: 443}, tls: {mode: SIMPLE, sni: own.example, insecureSkipVerify: true}}]}}`)+
		networking("VirtualService", "reviews", `{hosts: [reviews], http: [
			{match: [{uri: {exact: /tls}}], route: [{destination: {host: reviews, port: {number: 443}}}]}, {route: [{destination: {host: reviews}}]}]}`)+
		security("AuthorizationPolicy", "shop", "plaintext-only", `{action: DENY, rules: [{from: [{source: {principals: ["*"]}}]}]}`), l.podIP(1))
	east.Config.Services[reviews].Ports = []mesh.Port{
		{Name: "http", Number: 80, TargetPort: httpPort, Protocol: mesh.HTTP}, {Name: "https", Number: 443, TargetPort: tcpPort, Protocol: mesh.TCP, TLS: true},
	}
	l.server(east, 0)
	ports := l.client(east)
	local, clusterset := ports[translate.RouteName(reviews.LocalHost(), 80)], ports[translate.RouteName(reviews.ClusterSetHost(), 80)]
	if status, _ := l.once(local, "GET", "/"); status != http.StatusOK {
		t.Errorf("DISABLE: status %d, want 200 for plaintext", status)
	}
	if status, header := l.once(local, "GET", "/tls"); status != http.StatusOK || header.Get("X-Seen") != "own.example" {
		t.Errorf("SIMPLE: status %d, the application saw %q; want 200 and only the SNI own.example", status, header.Get("X-Seen"))
	}
	if status, _ := l.once(clusterset, "GET", "/"); status != http.StatusForbidden {
		t.Errorf("clusterset name: status %d, want 403 for mTLS", status)
	}
}

func TestIngressListenerForwardsToLoopback(t *testing.T) {
	parallel(t)
	l := newLab(t)
	app, _ := l.httpApp("loopback")
	_, port, _ := net.SplitHostPort(app)
	const exposed = 19393
	east := l.undeclared("east", networking("Sidecar", "reviews", fmt.Sprintf(`{workloadSelector: {labels: {app: reviews}},
		ingress: [{port: {number: %d, protocol: http, name: web}, defaultEndpoint: "127.0.0.1:%s"}]}`, exposed, port)), l.podIP(1))
	east.Config.Services[reviews].Ports[0].TargetPort = exposed
	l.server(east, 0)
	if by, failed, _ := l.load(l.client(east)[translate.RouteName(reviews.LocalHost(), undeclaredPort)], "GET", 3); by["loopback"] != 3 {
		t.Errorf("served by %v, failed %.300q; want the application on loopback", by, failed)
	}
}
