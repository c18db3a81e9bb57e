//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"isthmus.dev/isthmus/test/kit/fakes"
)

// ingressRules are what TestIngress has beside the two files that people start with.
const ingressRules = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: more, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 80, name: http, protocol: HTTP}, hosts: [myapp.example.com], tls: {httpsRedirect: true}}
  - {port: {number: 80, name: www, protocol: HTTP}, hosts: [www.example.com]}
  - {port: {number: 443, name: partners, protocol: HTTPS}, hosts: [partners.example.com], tls: {mode: MUTUAL, credentialName: partners}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: partners, namespace: shop}
spec:
  hosts: [partners.example.com]
  gateways: [more]
  http: [{route: [{destination: {host: reviews.shop.svc.clusterset.local}}]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: www, namespace: shop}
spec:
  hosts: [www.example.com]
  gateways: [more]
  http:
  - {match: [{headers: {"@request.auth.claims.org.name": {exact: testers}}}], route: [{destination: {host: reviews.shop.svc.clusterset.local}}]}
  - {route: [{destination: {host: ratings}}]}
---
apiVersion: security.istio.io/v1
kind: RequestAuthentication
metadata: {name: users, namespace: isthmus-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, jwtRules: [{issuer: bank, jwks: 'KEYS'}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: closed, namespace: isthmus-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules:
  - {to: [{operation: {paths: [/closed]}}]}
  - {to: [{operation: {paths: [/partners]}}], from: [{source: {notIpBlocks: [192.0.2.0/24]}}]}
---
apiVersion: isthmus.dev/v1alpha1
kind: RateLimit
metadata: {name: few, namespace: isthmus-system}
spec: {selector: {matchLabels: {istio: ingressgateway}}, limits: [{requests: 2, unit: DAY, match: {paths: [/few]}}]}
---
apiVersion: v1
kind: Service
metadata: {name: istio-ingressgateway, namespace: istio-system}
spec: {selector: {istio: ingressgateway}, ports: [{name: https, port: 443}, {name: http3, port: 443, protocol: UDP}]}
`

// TestIngress: callers from outside of any cluster get to services of every cluster, as unchanged files say.
func TestIngress(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2")
	o := &outsider{t: t, d: d, at: map[string]string{"80": d.cluster(t, "east").Ingress.HTTP, "443": d.cluster(t, "east").Ingress.HTTPS}, roots: x509.NewCertPool()}
	d.myapp(t, "east", "v1")
	for _, file := range []string{"gateway-ingress.yaml", "virtualservice-ingress.yaml"} {
		if r := d.try(t, "east", "", "apply", "-f", filepath.Join("testdata", file)); r.code != 0 {
			t.Fatalf("apply %s: exit %d\n%s%s", file, r.code, r.stdout, r.stderr)
		}
	}
	first := o.secret("myapp-tls", "myapp.example.com", nil)
	o.secret("partners", "partners.example.com", first)
	bank := fakes.NewIssuer(t, "a")
	d.apply(t, "east", strings.Replace(ingressRules, "KEYS", fakes.IssuerKeys(bank), 1))

	t.Run("the files that people start with", func(t *testing.T) {
		eventually(t, time.Minute, func() string { return o.want("https://myapp.example.com/", nil, `"service":"myapp"`) })
		headers := http.Header{"X-Forwarded-Client-Cert": {"URI=spiffe://forged"}, "X-Envoy-Retry-On": {"5xx"}, "X-Isthmus-Cut": {"1"}}
		answer := o.get("https://myapp.example.com/path", headers, nil)
		for _, part := range []string{"200 ", `"path":"/path"`, `"peer":"spiffe://east.demo.isthmus.internal/ns/isthmus-system/sa/ingress"`, `"x-forwarded-proto":"https"`, `"x-envoy-external-address"`} {
			if !strings.Contains(answer, part) {
				t.Errorf("no %s in %s", part, answer)
			}
		}
		for _, part := range []string{"forged", "x-envoy-retry-on", "x-isthmus"} {
			if strings.Contains(answer, part) {
				t.Errorf("%s of a stranger got to the application: %s", part, answer)
			}
		}
	})
	t.Run("who asks for another host gets nothing", func(t *testing.T) {
		if got := o.get("https://unknown.example.com/", nil, nil); !strings.Contains(got, "EOF") && !strings.Contains(got, "reset") {
			t.Errorf("an unknown server name: %s, want no handshake", got)
		}
		if got := o.get("https://myapp.example.com/", http.Header{"Host": {"unknown.example.com"}}, nil); !strings.HasPrefix(got, "404 ") {
			t.Errorf("an unknown host: %s, want 404", got)
		}
	})
	t.Run("clear text is sent to HTTPS", func(t *testing.T) {
		eventually(t, time.Minute, func() string {
			return o.want("http://myapp.example.com/a?b=c", nil, "301 to https://myapp.example.com/a?b=c")
		})
	})
	t.Run("a policy for the gateway", func(t *testing.T) {
		eventually(t, time.Minute, func() string { return o.want("https://myapp.example.com/closed", nil, "403 ") })
	})
	t.Run("a token chooses the route, and says nothing where somebody else has signed it", func(t *testing.T) {
		const claims = `{"iss":"bank","org":{"name":"testers"}}`
		token := func(by *fakes.Issuer) http.Header {
			return http.Header{"Authorization": {"Bearer " + by.Token(map[string]any{"iss": "bank", "org": map[string]any{"name": "testers"}})}}
		}
		eventually(t, time.Minute, func() string {
			if got := o.get("http://www.example.com/", token(bank), nil); !strings.Contains(got, `"cluster":"west"`) {
				return "with a token: " + got
			}
			return ""
		})
		if got := o.get("http://www.example.com/", nil, nil); !strings.Contains(got, `"service":"ratings"`) {
			t.Errorf("without a token: %s", got)
		}
		if got := o.get("http://www.example.com/", token(fakes.NewIssuer(t, "a")), nil); !strings.HasPrefix(got, "401 ") {
			t.Errorf("with somebody else's: %s, want 401", got)
		}
		if got := o.get("http://www.example.com/partners", nil, nil); !strings.HasPrefix(got, "403 ") {
			t.Errorf("from an address that may not: %s, want 403", got)
		}
		said := d.isthmus(t, "east", "explain", "route", "--from", "192.0.2.1", "--to", "www.example.com/partners", "--claims", claims)
		if !strings.Contains(said, "forwarded") || !strings.Contains(said, "west") {
			t.Errorf("explain says of one that may:\n%s", said)
		}
		if r := d.try(t, "east", "", "authz", "check", "--from", "198.51.100.1", "--to", "www.example.com/partners"); r.code != 77 {
			t.Errorf("authz check says of one that may not: exit %d\n%s%s", r.code, r.stdout, r.stderr)
		}
	})
	t.Run("clients with certificates, to a service that only another cluster has", func(t *testing.T) {
		eventually(t, time.Minute, func() string { return o.want("https://partners.example.com/", first, `"cluster":"west"`) })
		// Which error a client sees depends on what it reads first: it may be done with its own handshake when it is refused.
		if got := o.get("https://partners.example.com/", nil, nil); !strings.HasPrefix(got, "Get ") {
			t.Errorf("without a certificate: %s, want no answer", got)
		}
	})
	t.Run("HTTP/3, to which the same limits apply", func(t *testing.T) {
		at := d.cluster(t, "east").Ingress.HTTP3
		transport := &http3.Transport{TLSClientConfig: &tls.Config{RootCAs: o.roots}, Dial: func(ctx context.Context, _ string, t *tls.Config, q *quic.Config) (*quic.Conn, error) {
			return quic.DialAddr(ctx, at, t, q)
		}}
		defer transport.Close()
		client := &http.Client{Transport: transport, Timeout: 30 * time.Second}
		eventually(t, time.Minute, func() string {
			if got := oneReply(client, "https://myapp.example.com/", nil); !strings.Contains(got, `"service":"myapp"`) {
				return got
			}
			return ""
		})
		const url = "https://myapp.example.com/few"
		if got := []string{o.get(url, nil, nil)[:3], oneReply(client, url, nil)[:3], oneReply(client, url, nil)[:3], o.get(url, nil, nil)[:3]}; !slices.Equal(got, []string{"200", "200", "429", "429"}) {
			t.Errorf("two requests a day, by TCP, HTTP/3, HTTP/3, TCP: %v", got)
		}
	})
	t.Run("a certificate is replaced under load", func(t *testing.T) { o.replaces(t) })
	t.Run("the other files that people start with", func(t *testing.T) { seed(t, d) })
}

// replaces replaces the certificate while requests go on at 200 a second, half of them on connections that stay.
func (o *outsider) replaces(t *testing.T) {
	const replacements = 5
	pause := make(chan struct{})
	var load sync.WaitGroup
	var sent, failed atomic.Int64
	var firstError atomic.Value
	// Which certificate is shown is looked at apart.
	trusting := func() *http.Client {
		client := o.client(nil)
		client.Transport.(*http.Transport).TLSClientConfig.InsecureSkipVerify = true
		return client
	}
	kept := trusting()
	defer kept.CloseIdleConnections()
	one := func(client *http.Client) {
		defer load.Done()
		sent.Add(1)
		if got := oneReply(client, "https://myapp.example.com/", nil); !strings.HasPrefix(got, "200 ") {
			failed.Add(1)
			firstError.CompareAndSwap(nil, got)
		}
	}
	var ticking sync.WaitGroup
	ticking.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-pause:
				return
			case <-tick.C:
			}
			load.Add(2)
			go one(kept)
			go func() {
				fresh := trusting()
				defer fresh.CloseIdleConnections()
				one(fresh)
			}()
		}
	})
	for range replacements {
		next := o.secret("myapp-tls", "myapp.example.com", nil)
		eventually(t, time.Minute, func() string {
			conn, err := tls.Dial("tcp", o.at["443"], &tls.Config{ServerName: "myapp.example.com", InsecureSkipVerify: true})
			if err != nil {
				return err.Error()
			}
			defer conn.Close()
			if !conn.ConnectionState().PeerCertificates[0].Equal(next.Leaf) {
				return "the gateway shows another certificate"
			}
			return ""
		})
	}
	close(pause)
	ticking.Wait()
	load.Wait()
	if failed.Load() > 0 || sent.Load() < 20 {
		t.Errorf("%d of %d requests failed while the certificate was replaced %d times: %v", failed.Load(), sent.Load(), replacements, firstError.Load())
	}
	t.Logf("%d requests, %d failed, %d certificates", sent.Load(), failed.Load(), replacements)
	var list struct {
		Items []struct{ Name, Namespace, Fingerprint string }
	}
	if err := json.Unmarshal([]byte(o.d.isthmus(t, "east", "secret", "list", "-o", "json")), &list); err != nil || len(list.Items) != 2 {
		t.Errorf("secret list: %v %+v", err, list)
	}
}
