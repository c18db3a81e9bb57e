package translate_test

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// redirected makes the endpoints at one IP address lead to another, because a ServiceEntry cannot list the lab's addresses.
func redirected(b *static, from, to string) *static {
	for _, c := range b.clusters {
		rewrite(c, func(key string, v any) (string, any) {
			if key == "address" && v == any(from) {
				return key, to
			}
			return key, v
		})
	}
	return b
}

var shopCaller = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}

// redirectedClient is [lab.client] with the endpoints at 192.0.2.1 moved to an address.
func (l *lab) redirectedClient(s *scene, to string) map[string]string {
	b := bootstrap(l.t, ResourcesOf(s, shopCaller, testOptions), l.ca, l.ca.leaf(l.t, id("east", "shop", "caller")))
	ports := l.opened(b)
	l.envoy("client", redirected(b, "192.0.2.1", to))
	return ports
}

// servePartner starts an HTTPS server that reports whether its client has presented a certificate, and returns its port.
func servePartner(t *testing.T, own *leaf) uint16 {
	pair, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Mutual", fmt.Sprint(len(r.TLS.PeerCertificates) > 0))
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
}

func TestEgressGatewayOriginatesTLS(t *testing.T) {
	parallel(t)
	const exit, name = "exit.isthmus-system.svc.cluster.local", "spiffe://partner.test/api"
	l, port := newLab(t), freePort(t)
	key := l.ca.leaf(t, name)
	entry := fmt.Sprintf("resolution: STATIC, endpoints: [{address: 192.0.2.1}], subjectAltNames: ['%s'], "+
		"ports: [{number: 80, name: http}, {number: 443, name: https, targetPort: %d}]}", name, servePartner(t, key))
	route := func(kind, host, match string) string {
		return shopObject("ServiceEntry", host, "{hosts: ["+host+"], "+entry) + shopObject("VirtualService", host, fmt.Sprintf(
			`{hosts: [%s], gateways: [mesh, exit], %s: [{match: [{gateways: [mesh]%s}], route: [{destination: {host: %s}}]},
			{match: [{gateways: [exit]%[3]s}], route: [{destination: {host: %[1]s, port: {number: 443}}}]}]}`, host, kind, match, exit))
	}
	objects := shopObject("Gateway", "exit", fmt.Sprintf(`{servers: [
		{port: {number: %d, name: a, protocol: HTTPS}, hosts: ['*.test'], tls: {mode: ISTIO_MUTUAL}},
		{port: {number: %[1]d, name: b, protocol: TLS}, hosts: ['*.test'], tls: {mode: PASSTHROUGH}}]}`, port)) +
		shopObject("DestinationRule", "exit", "{host: "+exit+", trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}") +
		route("tls", "passed.test", ", sniHosts: [passed.test]")
	cases := []struct{ host, namespace, tls, want string }{
		{"simple.test", "istio-system", "SIMPLE, credentialName: partner", "200 false"},
		{"mutual.test", "istio-system", "MUTUAL, credentialName: partner", "200 true"},
		{"missing.test", "istio-system", "SIMPLE, credentialName: gone", "503 "},
		{"tenant-simple.test", "shop", "SIMPLE, credentialName: partner", "200 false"},
		{"tenant-mutual.test", "shop", "MUTUAL, credentialName: partner", "503 "},
	}
	hosts := []mesh.Host{exit, "passed.test"}
	for _, c := range cases {
		hosts = append(hosts, mesh.Host(c.host))
		objects += route("http", c.host, "") + shopObject("DestinationRule", c.host+", namespace: "+c.namespace,
			"{host: "+c.host+", trafficPolicy: {portLevelSettings: [{port: {number: 443}, tls: {mode: "+c.tls+"}}]}}")
	}
	s, labels := l.echoScene(t, objects, hosts...), map[string]string{"istio": "egressgateway"}
	for _, namespace := range []string{mesh.SystemNamespace, "shop"} {
		s.Credentials = append(s.Credentials, &mesh.Credential{
			Name: mesh.CredentialName{Namespace: namespace, Name: "partner"}, CA: l.ca.raw, Chain: key.chainPEM, Key: key.keyPEM,
		})
	}
	service := mesh.ServiceName{Namespace: mesh.SystemNamespace, Name: "exit"}
	s.Config.Services[service] = &mesh.Service{Name: service, Selector: labels,
		Ports: []mesh.Port{{Name: "https", Number: 443, TargetPort: uint32(port), Protocol: mesh.TCP, TLS: true}}}
	gateway := mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "exit"}
	s.Workloads[gateway.Workload()] = &mesh.Workload{
		Name: gateway.Workload(), Ingress: true, ServiceAccount: "exit", Ready: true, Labels: labels, Address: netip.MustParseAddr("127.0.0.1"),
	}
	b := bootstrap(t, ResourcesOf(s, gateway, testOptions), l.ca, l.ca.leaf(t, id("east", mesh.SystemNamespace, "exit")))
	l.envoy("ingress", redirected(b, "192.0.2.1", "127.0.0.1"))
	ports := l.redirectedClient(s, "127.0.0.1")
	for _, c := range cases {
		status, h := fetchHeaders(t, ports[c.host+":80"], "GET /", c.host)
		if got := fmt.Sprint(status, " ", h.Get("Mutual")); got != c.want {
			t.Errorf("%s: got %q, want %q", c.host, got, c.want)
		}
	}
	for _, host := range []string{"passed.test", "mutual.test"} { // through the gateway, and directly
		if got := l.knock(ports[host+":443"], host, nil); got != "200" {
			t.Errorf("the application's own TLS to %s: %s, want 200", host, got)
		}
	}
	if got := l.knockAt("http://"+loopback(port), "", nil); got != "refused" {
		t.Errorf("plaintext at the gateway: %s, want it refused", got)
	}
	for r := range Generate(s, shopCaller, testOptions).All(xds.SecretType) {
		if translate.IsCredential(r.Name) {
			t.Errorf("the sidecar has the secret %s", r.Name)
		}
	}
}

func TestSidecarSendsNoShareInPlaintextUnderAGatewaysCredential(t *testing.T) {
	s := newLab(t).echoScene(t, shopObject("ServiceEntry", "a", "{hosts: [a.test], resolution: DNS, ports: [{number: 443, name: https}]}")+
		shopObject("DestinationRule", "a", "{host: a.test, trafficPolicy: {tls: {mode: SIMPLE, credentialName: a}}}")+
		shopObject("VirtualService", "r", "{hosts: [reviews], http: [{route: "+
			"[{destination: {host: reviews}, weight: 50}, {destination: {host: a.test}, weight: 50}]}]}"), "a.test")
	routes, ok := Generate(s, shopCaller, testOptions).Get(xds.RouteType, reviewsRoute)
	if !ok || bytes.Contains(routes.Body.GetValue(), []byte(translate.ClusterName(443, "", "a.test"))) {
		t.Error("the routes are missing, or lead to the Envoy cluster without TLS")
	}
}

func TestSubjectAltNamesNarrowMeshIdentities(t *testing.T) {
	parallel(t)
	cases := []struct {
		name string
		want int
	}{
		{"spiffe://cluster.local/ns/shop/sa/reviews", 200}, {id("east", "shop", "reviews"), 200},
		{"spiffe://cluster.local/ns/shop/sa/other", 503}, {id("west", "shop", "reviews"), 503},
	}
	var subsets, routes []string
	for i, c := range cases {
		subsets = append(subsets, fmt.Sprintf("{name: s%d, trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: ['%s']}}}", i, c.name))
		routes = append(routes, fmt.Sprintf("{match: [{uri: {exact: /%d}}], route: [{destination: {host: reviews, subset: s%[1]d}}]}", i))
	}
	l := newLab(t)
	s := l.echoScene(t, shopObject("DestinationRule", "r", "{host: reviews, subsets: ["+strings.Join(subsets, ",")+"]}")+
		shopObject("VirtualService", "r", "{hosts: [reviews], http: ["+strings.Join(routes, ",")+"]}"))
	l.server(s, 0)
	client := l.client(s)[reviewsRoute]
	for i, c := range cases {
		if got, _ := fetchHeaders(t, client, fmt.Sprint("GET /", i), "reviews"); got != c.want {
			t.Errorf("%s: status %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMeshTLSToTheAddressOfAnEntry(t *testing.T) {
	parallel(t)
	entry := func(namespace string, port int) string {
		return shopObject("ServiceEntry", "a, namespace: "+namespace, fmt.Sprintf("{hosts: [%s.test], addresses: [192.0.2.1], ports: "+
			"[{name: http, number: %d}, {name: tcp, number: %d}, {name: tcp-extra, number: %d}]}", namespace, httpPort, tcpPort, port)) +
			shopObject("DestinationRule", "a, namespace: "+namespace, "{host: "+namespace+".test, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}")
	}
	l := newLab(t)
	s := l.echoScene(t, entry("shop", 7001)+entry("bank", 7002), "shop.test", "bank.test")
	l.server(s, 0)
	ports := l.redirectedClient(s, l.podIP(1))
	for route, want := range map[string]int{"shop.test:18080": 200, "shop.test:17000": 200, "bank.test:18080": 503} {
		if got, _ := fetchHeaders(t, ports[route], "GET /", "a"); got != want {
			t.Errorf("%s: status %d, want %d", route, got, want)
		}
	}
	server := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"}
	s.Workloads[server.Workload()].Address = netip.MustParseAddr("192.0.2.1")
	listener, _ := Generate(s, server, testOptions).Get(xds.ListenerType, mesh.InboundListener)
	for chain, want := range map[string]bool{"inbound|7001|": true, "inbound|7002|": false} {
		if got := bytes.Contains(listener.Body.GetValue(), []byte(chain)); got != want {
			t.Errorf("the server has the filter chain %s: %t, want %t", chain, got, want)
		}
	}
}
