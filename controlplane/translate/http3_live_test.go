package translate_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/fakes"
)

const http3Rules = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: g}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: %[1]d, name: a, protocol: HTTPS}, hosts: [a.example.com], tls: {mode: SIMPLE, credentialName: a}}
  - {port: {number: %[1]d, name: b, protocol: HTTPS}, hosts: ["*.b.example.com"], tls: {mode: SIMPLE, credentialName: b}}
  - {port: {number: %[1]d, name: m, protocol: HTTPS}, hosts: [m.example.com], tls: {mode: MUTUAL, credentialName: b, subjectAltNames: ["https://partner/"]}}
  - {port: {number: %[1]d, name: o, protocol: HTTPS}, hosts: [o.example.com], tls: {mode: OPTIONAL_MUTUAL, credentialName: b}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: all}
spec: {hosts: ["*.example.com"], gateways: [g], http: [{match: [{uri: {prefix: /}}], route: [{destination: {host: reviews, port: {number: 8080}}}]}]}
`

// TestHTTP3: what a real ingress gateway makes of HTTP/3. Names, certificates, policies, tokens and bounds count as they do by TCP, and nobody who has to show
// a certificate gets in without one.
func TestHTTP3(t *testing.T) {
	l := newLab(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-App", r.Method+" "+r.Proto) }))
	t.Cleanup(app.Close)
	east, port, bank := l.cluster("east", podIP(1)), freePort(t), fakes.NewIssuer(t, "a")
	gateway := mesh.ServiceName{Namespace: mesh.SystemNamespace, Name: "ingress"}
	east.Config.Services[gateway] = &mesh.Service{Name: gateway, Selector: map[string]string{"istio": "ingressgateway"}, UDP: []mesh.Port{{Number: 443, TargetPort: uint32(port)}}}
	east.Config.Rules = compiled(t, fmt.Sprintf(http3Rules, port)+
		security("RequestAuthentication", "isthmus-system", "bank", fmt.Sprintf("{jwtRules: [{issuer: bank, jwks: '%s'}]}", fakes.IssuerKeys(bank)))+
		security("AuthorizationPolicy", "isthmus-system", "some", fmt.Sprintf(`{action: DENY, rules: [{to: [{operation: {paths: [/closed], ports: ["%d"]}}]},
			{from: [{source: {notRemoteIpBlocks: [127.0.0.2]}}], to: [{operation: {paths: [/near]}}]},
			{from: [{source: {notRequestPrincipals: ["bank/*"]}}], to: [{operation: {paths: [/known]}}]}]}`, port)))
	partner, other, next := l.ca.leaf(t, "https://partner/"), l.ca.leaf(t, "https://other/"), l.ca.leaf(t, "https://next/")
	certificates := map[string]*leaf{"a": l.ca.leaf(t, "https://a/"), "b": l.ca.leaf(t, "https://b/")}
	for name, c := range certificates {
		east.Credentials = append(east.Credentials, &mesh.Credential{Name: mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: name}, Chain: c.chainPEM, Key: c.keyPEM, CA: l.ca.raw})
	}
	b := l.doorOf(east, map[string]string{ClusterName(8080, "", reviews.LocalHost()): strings.TrimPrefix(app.URL, "http://")})
	replace := l.replaceable(b, "credential/a")
	replace(certificates["a"])
	l.envoy("ingress", b)

	certificates["next"] = next
	v := &visitor{t: t, port: port, known: certificates}
	for _, c := range []struct{ why, got, want string }{
		{"a host", v.ask("a.example.com", "/", nil), "200 POST HTTP/1.1, certificate a"},
		{"another one", v.ask("x.b.example.com", "/", nil), "200 POST HTTP/1.1, certificate b"},
		{"one that nobody serves", v.ask("c.example.com", "/", nil), "refused"},
		{"one of another server", v.ask("a.example.com", "/", nil, "Host=m.example.com"), "404, certificate a"},
		{"a policy by path and port", v.ask("a.example.com", "/closed", nil), "403, certificate a"},
		{"spelled differently", v.ask("a.example.com", "/x/..//closed", nil), "403, certificate a"},
		{"a policy by address", v.ask("a.example.com", "/near", nil, "X-Forwarded-For=127.0.0.2"), "403, certificate a"},
		{"no token", v.ask("a.example.com", "/known", nil), "403, certificate a"},
		{"a token", v.ask("a.example.com", "/known", nil, "Authorization=Bearer "+bank.Token(map[string]any{"iss": "bank", "sub": "joe"})), "200 POST HTTP/1.1, certificate a"},
		{"101 header fields", v.ask("a.example.com", "/", nil, tooManyFields()...), "refused"},
		{"no certificate where one is asked for", v.ask("m.example.com", "/", nil), "refused"},
		{"the session of another server in its place", v.resume("a.example.com", "m.example.com", nil), "refused"},
		{"the certificate of somebody else", v.ask("m.example.com", "/", other), "refused"},
		{"the right one", v.ask("m.example.com", "/", partner), "200 POST HTTP/1.1, certificate b"},
		{"and then none in the same session", v.resume("m.example.com", "m.example.com", partner), "refused"},
		{"no certificate where one may be shown", v.ask("o.example.com", "/", nil), "200 POST HTTP/1.1, certificate b"},
		{"one that nobody known has signed", v.ask("o.example.com", "/", newAuthority(t).leaf(t)), "refused"},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.why, c.got, c.want)
		}
	}
	if got := v.offer("a.example.com"); got != `h3=":443"` {
		t.Errorf("by TCP the answer says alt-svc: %s", got)
	}
	replace(next)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if got := v.ask("a.example.com", "/", nil); strings.HasSuffix(got, "certificate next") {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("a replaced certificate: %s", got)
		}
	}
}

func tooManyFields() (out []string) {
	for i := range 101 {
		out = append(out, fmt.Sprintf("X-%d=1", i))
	}
	return out
}

// replaceable has an Envoy read a certificate from a file, as it would get it from the control plane.
func (l *lab) replaceable(b *static, name string) (replace func(*leaf)) {
	file := filepath.Join(l.dir, "secret.json")
	for i, listener := range b.listeners {
		b.listeners[i] = rewrite(listener, func(key string, value any) (string, any) {
			if list, ok := value.([]any); ok && key == "tlsCertificateSdsSecretConfigs" && list[0].(object)["name"] == name {
				return key, []any{object{"name": name, "sdsConfig": object{"resourceApiVersion": "V3", "pathConfigSource": object{"path": file}}}}
			}
			return key, value
		}).(object)
	}
	return func(c *leaf) {
		l.t.Helper()
		raw, err := json.Marshal(object{"resources": []object{{
			"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", "name": name,
			"tlsCertificate": object{"certificateChain": object{"inlineBytes": c.chain}, "privateKey": object{"inlineBytes": c.key}},
		}}})
		if err == nil {
			err = os.WriteFile(file+".new", raw, 0o600)
		}
		if err == nil {
			err = os.Rename(file+".new", file)
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

// visitor calls a gateway from outside by HTTP/3.
type visitor struct {
	t     *testing.T
	port  int
	known map[string]*leaf // certificates that the gateway may show
	cache tls.ClientSessionCache
}

// ask posts to a host on a connection of its own, and gives the answer with the certificate that was shown.
func (v *visitor) ask(host, path string, own *leaf, headers ...string) string {
	v.t.Helper()
	config := &tls.Config{ServerName: host, InsecureSkipVerify: true, ClientSessionCache: v.cache} // which is shown is looked at below
	if own != nil {
		pair, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
		if err != nil {
			v.t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	transport := &http3.Transport{TLSClientConfig: config, Dial: func(ctx context.Context, _ string, t *tls.Config, q *quic.Config) (*quic.Conn, error) {
		return quic.DialAddrEarly(ctx, fmt.Sprint("127.0.0.1:", v.port), t, q)
	}}
	defer transport.Close()
	request, err := http.NewRequest(http.MethodPost, "https://"+host+path, nil)
	if err != nil {
		v.t.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		request.Header.Set(name, value)
	}
	if to := request.Header.Get("Host"); to != "" {
		request.Host = to
		request.Header.Del("Host")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	answer, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		if ctx.Err() != nil {
			return err.Error()
		}
		v.t.Logf("%s%s: %v", host, path, err)
		return "refused"
	}
	defer answer.Body.Close()
	shown := "unknown"
	for name, c := range v.known {
		if own, _ := pem.Decode(c.chainPEM); bytes.Equal(own.Bytes, answer.TLS.PeerCertificates[0].Raw) {
			shown = name
		}
	}
	return strings.TrimSpace(fmt.Sprint(answer.StatusCode, " ", answer.Header.Get("X-App"))) + ", certificate " + shown
}

// resume asks one host and then, with the session that it was given there, another one without a certificate.
func (v *visitor) resume(first, then string, own *leaf) string {
	again, given := *v, &session{}
	again.cache = given
	if got := again.ask(first, "/", own); !strings.HasPrefix(got, "200 ") {
		v.t.Errorf("%s: %s", first, got)
	}
	if (given.last == nil) != (own != nil) {
		v.t.Errorf("%s gives a session: %v", first, given.last != nil)
	}
	if given.last != nil {
		if _, state, err := given.last.ResumptionState(); err != nil || state.EarlyData {
			v.t.Errorf("%s takes requests before the end of a handshake (%v)", first, err)
		}
	}
	return again.ask(then, "/", nil)
}

// session remembers one, whoever gave it.
type session struct{ last *tls.ClientSessionState }

func (s *session) Get(string) (*tls.ClientSessionState, bool)  { return s.last, s.last != nil }
func (s *session) Put(_ string, given *tls.ClientSessionState) { s.last = given }

// offer is what the gateway says by TCP of other ways to it.
func (v *visitor) offer(host string) string {
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", v.port))
	}}
	answer, err := (&http.Client{Transport: transport, Timeout: 30 * time.Second}).Get("https://" + host)
	if err != nil {
		return err.Error()
	}
	answer.Body.Close()
	return answer.Header.Get("Alt-Svc")
}
