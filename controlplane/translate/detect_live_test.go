package translate_test

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

const undeclaredPort = 80

var permissive = security("PeerAuthentication", "shop", "permissive", "{mtls: {mode: PERMISSIVE}}")

// undeclared returns a cluster whose Service reviews has one port, which declares no protocol.
func (l *lab) undeclared(name mesh.ClusterName, rules string, pods ...string) *scene {
	s := l.cluster(name, pods...)
	if len(pods) > 0 {
		delete(s.Config.Services, payroll)
		s.Config.Services[reviews].Ports = []mesh.Port{{Number: undeclaredPort, TargetPort: detectPort, Protocol: mesh.TCP, Detect: true}}
	}
	s.Config.Rules = compiled(l.t, rules)
	s.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost(), reviews.ClusterSetHost()})
	return s
}

// firstLine sends bytes and returns the first line of the reply, or "closed".
func firstLine(c net.Conn, send string) string {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(c, send)
	line, err := bufio.NewReader(c).ReadString('\n')
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		return "timeout"
	} else if err != nil {
		return "closed"
	}
	return strings.TrimSpace(line)
}

func dialTCP(t *testing.T, addr string) net.Conn {
	t.Helper()
	return dialFrom(t, "127.0.0.1", addr)
}

func dialFrom(t *testing.T, source, addr string) net.Conn {
	t.Helper()
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}).Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// opaqueMTLS connects as the sidecar of a release without detection does, or as one whose client was silent.
func (l *lab) opaqueMTLS(c net.Conn, account string, alpn ...string) net.Conn {
	own := l.ca.leaf(l.t, id("east", "shop", account))
	cert, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
	if err != nil {
		l.t.Fatal(err)
	}
	sni := mesh.SNI(undeclaredPort, "", reviews.LocalHost())
	if len(alpn) > 0 {
		sni = "" // ALPN must be enough
	}
	return tls.Client(c, &tls.Config{ServerName: sni, NextProtos: alpn, Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true})
}

func rawGet(path string, headers ...string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: reviews\r\n" + strings.Join(append(headers, ""), "\r\n") + "\r\n"
}

const notHTTP = "\x00\x01binary\r\n"

func TestUndeclaredPortCarriesEveryProtocol(t *testing.T) {
	parallel(t)
	l := newLab(t)
	west, east := l.undeclared("west", permissive, l.podIP(1), l.podIP(2)), l.undeclared("east", "")
	l.server(west, 0)
	l.server(west, 1)
	l.gateway(west)
	east.Remote["west"] = exported(west)
	for from, addr := range map[string]string{
		"the same cluster": l.clientNamed("near", west)[translate.RouteName(reviews.LocalHost(), undeclaredPort)],
		"another cluster":  l.clientNamed("far", east)[translate.RouteName(reviews.ClusterSetHost(), undeclaredPort)],
	} {
		if by, failed, _ := l.load(addr, "POST", 20); len(failed) > 0 || len(by) != 2 {
			t.Errorf("HTTP/1.1 from %s on one connection: served by %v, failed %.200q; want both pods", from, by, failed)
		}
		if by, failed := l.calls(addr, 20); len(failed) > 0 || len(by) != 2 {
			t.Errorf("gRPC from %s on one connection: served by %v, failed %.200q; want both pods", from, by, failed)
		}
		for _, send := range []string{"", notHTTP} {
			if got := firstLine(dialTCP(t, addr), send); !strings.HasPrefix(got, "hello from west-") {
				t.Errorf("%q from %s: got %q, want the TCP server's greeting", send, from, got)
			}
		}
	}

	pod := fmt.Sprintf("%s:%d", l.podIP(1), detectPort)
	if by, failed := l.calls(pod, 2); by["west-0"] != 2 {
		t.Errorf("plaintext gRPC: served by %v, failed %.200q", by, failed)
	}
	for send, want := range map[string]string{"": "hello from west-0", notHTTP: "hello from west-0", rawGet("/"): "HTTP/1.1 200 OK"} {
		if got := firstLine(dialTCP(t, pod), send); got != want {
			t.Errorf("plaintext %q: got %q, want %q", send, got, want)
		}
	}
	// The greeting is not a TLS record. A sidecar that took this client for its peer would have completed the handshake.
	own := tls.Client(dialTCP(t, pod), &tls.Config{ServerName: "west-0." + string(reviews.LocalHost()), NextProtos: []string{"h2"}, InsecureSkipVerify: true})
	defer own.Close()
	if header, ok := own.Handshake().(tls.RecordHeaderError); !ok || string(header.RecordHeader[:]) != "hello" {
		t.Errorf("TLS to the pod's DNS name did not reach the application: %v", own.Handshake())
	}
}

func TestHTTPPoliciesHoldForConnectionsThatClaimToBeTCP(t *testing.T) {
	parallel(t)
	l := newLab(t)
	east := l.undeclared("east", permissive+
		security("AuthorizationPolicy", "shop", "allow", `{rules: [{to: [{operation: {paths: [/open]}}]}, {from: [{source: {principals: [cluster.local/ns/shop/sa/admin]}}]}]}`)+
		security("AuthorizationPolicy", "shop", "deny", `{action: DENY, rules: [{from: [{source: {ipBlocks: [127.0.0.2]}}]}]}`), l.podIP(1))
	l.server(east, 0)
	pod := fmt.Sprintf("%s:%d", l.podIP(1), detectPort)
	for _, c := range []struct {
		why        string
		conn       func() net.Conn
		send, want string
	}{
		{"allowed path", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "caller") }, rawGet("/open"), "HTTP/1.1 200 OK"},
		{"allowed path, recognised by ALPN", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "caller", "isthmus") }, rawGet("/open"), "HTTP/1.1 200 OK"},
		{"other path", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "caller") }, rawGet("/admin"), "HTTP/1.1 403 Forbidden"},
		{"other path, allowed identity", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "admin") }, rawGet("/admin"), "HTTP/1.1 200 OK"},
		{"denied address", func() net.Conn { return l.opaqueMTLS(dialFrom(t, "127.0.0.2", pod), "admin") }, rawGet("/open"), "HTTP/1.1 403 Forbidden"},
		{"not HTTP", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "caller") }, notHTTP, "closed"},
		{"silent", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "caller") }, "", "closed"},
		{"silent, allowed identity", func() net.Conn { return l.opaqueMTLS(dialTCP(t, pod), "admin") }, "", "hello from east-0"},
		{"plaintext, not HTTP", func() net.Conn { return dialTCP(t, pod) }, notHTTP, "closed"},
		{"plaintext, other path", func() net.Conn { return dialTCP(t, pod) }, rawGet("/admin"), "HTTP/1.1 403 Forbidden"},
	} {
		if got := firstLine(c.conn(), c.send); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
	denied := l.opaqueMTLS(dialFrom(t, "127.0.0.2", pod), "admin")
	defer denied.Close()
	_ = denied.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(denied, notHTTP)
	if got, err := io.ReadAll(denied); os.IsTimeout(err) || len(got) > 0 {
		t.Errorf("denied address, not HTTP: got %q (%v), want a closed connection and no echo", got, err)
	}
}

func TestLateRequestsDoNotEscapeJWTValidation(t *testing.T) {
	parallel(t)
	l := newLab(t)
	east := l.undeclared("east", permissive+security("RequestAuthentication", "shop", "jwt",
		fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s', outputClaimToHeaders: [{header: x-user, claim: sub}]}]}", fakes.IssuerKeys(fakes.NewIssuer(t, "a")))), l.podIP(1))
	l.server(east, 0)
	pod, service := fmt.Sprintf("%s:%d", l.podIP(1), detectPort), l.client(east)[translate.RouteName(reviews.LocalHost(), undeclaredPort)]
	// late returns a connection on which the first proxy has stopped waiting.
	late := func(addr string) net.Conn {
		server, inside := l.proxies["east-0"], fmt.Sprintf("cluster.%s.upstream_cx_total", translate.InsideName(detectPort))
		before, c := server.stat(t, inside), dialTCP(t, addr)
		for deadline := time.Now().Add(30 * time.Second); server.stat(t, inside) == before; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("a silent connection to %s did not reach the internal listener", addr)
			}
		}
		return c
	}
	for addr, identity := range map[string]string{pod: "", service: ";URI=" + id("east", "shop", "caller")} {
		if got := firstLine(late(addr), rawGet("/", "Authorization: Bearer not.a.token")); got != "HTTP/1.1 401 Unauthorized" {
			t.Errorf("late request to %s with a bad token: got %q, want 401", addr, got)
		}
		if got := firstLine(dialTCP(t, addr), "\x00\r\n"+rawGet("/", "X-User: admin")); got != "closed" {
			t.Errorf("a request to %s behind bytes that are not HTTP: got %q, want a closed connection", addr, got)
		}
		c := late(addr)
		_, _ = io.WriteString(c, rawGet("/", "X-Forwarded-Client-Cert: URI=spiffe://made.up", "Connection: close"))
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		var got answer
		if err == nil {
			err = json.NewDecoder(response.Body).Decode(&got)
		}
		c.Close()
		if err != nil || !strings.HasSuffix(got.XFCC, identity) || (identity == "") != (got.XFCC == "") {
			t.Errorf("late request to %s: the application saw x-forwarded-client-cert %q (%v), want one that ends in %q", addr, got.XFCC, err, identity)
		}
	}
}

func TestJWTRuleWithoutHeadersLeavesOtherProtocolsAlone(t *testing.T) {
	const greeting, unauthorized = "hello from east-0", "HTTP/1.1 401 Unauthorized"
	jwt := security("RequestAuthentication", "shop", "jwt",
		fmt.Sprintf("{jwtRules: [{issuer: login, jwks: '%s'}]}", fakes.IssuerKeys(fakes.NewIssuer(t, "a"))))
	policy := func(spec string) string { return security("AuthorizationPolicy", "shop", "token", spec) }
	for name, c := range map[string]struct {
		policy, want       string
		headless, exported bool
	}{
		"alone":    {want: greeting},
		"headless": {want: greeting, headless: true},
		"exported": {want: greeting, exported: true},
		"ALLOW":    {want: "closed", policy: policy("{rules: [{from: [{source: {requestPrincipals: ['*']}}]}]}")},
		"DENY":     {want: "closed", policy: policy("{action: DENY, rules: [{from: [{source: {notRequestPrincipals: ['*']}}]}]}")},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			east := l.undeclared("east", permissive+jwt+c.policy, l.podIP(1))
			east.Config.Services[reviews].Headless = c.headless
			if !c.exported {
				east.Config.Services[reviews].Export = nil
			}
			l.server(east, 0)
			plaintext := func() net.Conn { return dialTCP(t, fmt.Sprintf("%s:%d", l.podIP(1), detectPort)) }
			expect := func(what string, conn net.Conn, send, want string) {
				if got := firstLine(conn, send); got != want {
					t.Errorf("%s: got %q, want %q", what, got, want)
				}
			}
			expect("plaintext bytes", plaintext(), notHTTP, c.want)
			expect("bytes over mTLS", l.opaqueMTLS(plaintext(), "caller"), notHTTP, c.want)
			if c.want == greeting {
				expect("a silent client", l.opaqueMTLS(plaintext(), "caller"), "", greeting)
			}
			if name == "alone" {
				expect("a bad token", l.opaqueMTLS(plaintext(), "caller", "isthmus", "http/1.1"), forbidden, unauthorized)
			} else {
				expect("a bad token that no client's proxy has seen", l.opaqueMTLS(plaintext(), "caller"), forbidden, unauthorized)
			}
		})
	}
}

// During an upgrade a client's sidecar can get its new configuration before the server's does.
func TestDetectedRequestsReachASidecarThatTreatsThePortAsTCP(t *testing.T) {
	parallel(t)
	l := newLab(t)
	old := l.undeclared("east", "", l.podIP(1))
	old.Config.Services[reviews].Ports[0].Detect = false
	app := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(answer{Instance: "app"}) })}
	l.apps = map[uint32]string{detectPort: serveHTTP(t, app)}
	l.server(old, 0)
	addr := l.client(l.undeclared("east", "", l.podIP(1)))[translate.RouteName(reviews.LocalHost(), undeclaredPort)]
	if by, failed, _ := l.load(addr, "POST", 5); by["app"] != 5 {
		t.Errorf("served by %v, failed %.300q", by, failed)
	}
}

func serveHTTP(t testing.TB, s *http.Server) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(ln) }()
	t.Cleanup(func() { _ = s.Close() })
	return ln.Addr().String()
}

func TestHeaderCaseIsPreservedOnRequest(t *testing.T) {
	parallel(t)
	const settings = `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {defaultConfig: {proxyHeaders: {preserveHttp1HeaderCase: true}}}
`
	l := newLab(t)
	app := l.relay(func(c net.Conn) { // responds with the request's header lines
		defer c.Close()
		var head string
		for lines := bufio.NewScanner(c); lines.Scan() && lines.Text() != ""; {
			head += lines.Text() + "\n"
		}
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nX-Order-ID: 7\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(head), head)
	}).String()
	l.apps = map[uint32]string{httpPort: app}
	exporter := func(name mesh.ClusterName, pod, rules string) *scene {
		s := l.cluster(name, pod)
		s.Config.Rules = compiled(t, rules)
		l.server(s, 0)
		l.gateway(s)
		return s
	}
	for _, c := range []struct {
		from *scene
		kept bool
	}{{exporter("west", l.podIP(1), settings), true}, {exporter("north", l.podIP(2), ""), false}} {
		east := l.undeclared("east", settings)
		east.Remote[c.from.Trust.Self] = exported(c.from)
		conn := dialTCP(t, l.clientNamed("to"+string(c.from.Trust.Self), east)[translate.RouteName(reviews.ClusterSetHost(), 8080)])
		_, _ = io.WriteString(conn, rawGet("/", "SOAPAction: x", "Connection: close"))
		got, _ := io.ReadAll(conn)
		conn.Close()
		if text := string(got); !strings.HasPrefix(text, "HTTP/1.1 200") || strings.Contains(text, "SOAPAction") != c.kept || strings.Contains(text, "X-Order-ID") != c.kept {
			t.Errorf("exporter %s: want status 200 and header case kept = %t, got:\n%s", c.from.Trust.Self, c.kept, text)
		}
	}
}

func TestDetectionCanBeSwitchedOff(t *testing.T) {
	parallel(t)
	l := newLab(t)
	east := l.undeclared("east", `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/protocol-detection: disabled}}
spec: {}
`+permissive, l.podIP(1))
	l.server(east, 0)
	for _, addr := range []string{l.client(east)[translate.RouteName(reviews.LocalHost(), undeclaredPort)], fmt.Sprintf("%s:%d", l.podIP(1), detectPort)} {
		if got := firstLine(dialTCP(t, addr), rawGet("/")); got != "hello from east-0" {
			t.Errorf("a request to %s: got %q, want the TCP server's greeting", addr, got)
		}
	}
}
