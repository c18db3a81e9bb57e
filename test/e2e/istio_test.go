//go:build e2e

package e2e

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The ports declare HTTP, TCP and nothing. Istio's server has the account old, so the Service liar names the wrong one.
const istioObjects = `
{apiVersion: v1, kind: Service, metadata: {name: new, namespace: shop}, spec: {selector: {app: new}, ports:
  [{name: http, port: 8000}, {name: tcp, port: 8001}, {name: any, port: 8002}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: mixed, namespace: shop}, spec: {selector: {tier: web}, ports:
  [{name: http, port: 8000}, {name: tcp, port: 8001}, {name: any, port: 8002}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: liar, namespace: shop}, spec: {selector: {app: liar}, ports: [{name: http, port: 8003}]}}
---
{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: old, namespace: shop, annotations: {isthmus.dev/proxy: istio}},
  spec: {address: 10.244.0.1, serviceAccount: old, locality: eu/eu-a, labels: {tier: web}}}
---
{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: liar, namespace: shop, annotations: {isthmus.dev/proxy: istio}},
  spec: {address: 10.244.0.1, serviceAccount: liar, labels: {app: liar}}}
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: shop}, spec: {mtls: {mode: STRICT}}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: good, namespace: shop},
  spec: {rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/good]}}]}]}}
`

// istioOffers are the application protocols of Istio's client, by port.
var istioOffers = map[int][]string{
	8000: {"istio-http/1.1", "istio", "http/1.1"}, 8001: {"istio-peer-exchange", "istio"}, 8002: {"istio-http/1.1", "istio", "http/1.1"},
}

// TestMutualTLSWithIstio has Go's TLS stand in for Istio's sidecars, with their certificates, SNI and ALPN.
func TestMutualTLSWithIstio(t *testing.T) {
	t.Parallel()
	d, dir, ca := up(t, "--clusters", "1", "--no-app"), t.TempDir(), newIstioCA(t)
	own := "east." + d.doc.Federation
	if err := os.WriteFile(filepath.Join(dir, "old.pem"), ca.issue(t, "cluster.local", "old"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.machine(t, "east", "istio-server", filepath.Join(dir, "old.pem"))
	d.machine(t, "east", "failover-dialer", "east", dir)
	d.apply(t, "east", istioObjects)
	server := d.workload(t, "east", "istio-server", "--name", "new", "-n", "shop", "--service-account", "new", "--label", "app=new",
		"--label", "tier=web", "--drain", "1s", "--", program(t))
	d.workload(t, "east", "", "--name", clientPodName, "-n", "shop", "--service-account", "good", "--drain", "1s",
		"--", "sh", "-c", "echo ready; exec sleep 3600").says(t, "ready")
	server.says(t, "ready")
	var entry struct{ Spec struct{ Address string } }
	decode(t, "the entry", d.isthmus(t, "east", "get", "workloadentry", "new", "-n", "shop", "-o", "json"), &entry)
	var late time.Duration // of the ClientHello
	fromIstio := func(pair []byte, zone string, port int) (string, error) {
		name := fmt.Sprintf("outbound_.%d_._.new.shop.svc.%s", port, zone)
		return callAsIstio(filepath.Join(dir, "dialer-east"), fmt.Sprint(entry.Spec.Address, ":", port), name, istioOffers[port], pair, late)
	}
	good := ca.issue(t, "cluster.local", "good")
	roots, err := json.Marshal(string(ca.pem))
	if err != nil {
		t.Fatal(err)
	}
	d.apply(t, "east", fmt.Sprintf(istioSettings, "{trustIstio: {cluster.local: ["+string(roots)+"]}}"))

	for port := range istioOffers {
		want := "plain spiffe://cluster.local/ns/shop/sa/good"
		if port == 8001 {
			want = "plain "
		}
		eventuallyReturns(t, want, func() (string, error) { return fromIstio(good, "cluster.local", port) })
		if port == 8002 { // without a ClientHello in time, that port is TCP
			want = "plain "
		}
		late = time.Second
		eventuallyReturns(t, want, func() (string, error) { return fromIstio(good, "cluster.local", port) })
		if got, err := fromIstio(ca.issue(t, "cluster.local", "other"), "cluster.local", port); err == nil {
			t.Errorf("port %d serves Istio's late client with another account: %q", port, got)
		}
		late = 0
		for _, c := range []struct {
			why, zone string
			pair      []byte
		}{
			{"another account", "cluster.local", ca.issue(t, "cluster.local", "other")},
			{"a member's identity", "cluster.local", ca.issue(t, own, "good")},
			{"a member's identity as a DNS name", "cluster.local", ca.issue(t, "cluster.local", "other", "spiffe://"+own+"/ns/shop/sa/good")},
			{"another CA", "cluster.local", newIstioCA(t).issue(t, "cluster.local", "good")},
			{"the SNI of the east-west gateway", "clusterset.local", good},
		} {
			if got, err := fromIstio(c.pair, c.zone, port); err == nil {
				t.Errorf("port %d serves Istio's client with %s: %q", port, c.why, got)
			}
		}
	}
	callIstio(t, clientPod{d, "east"}, "spiffe://"+own+"/ns/shop/sa/good")
	if status, message := d.checked(t, "east", "istio-trust"); status != "ok" {
		t.Errorf("check istio-trust: %s %s", status, message)
	}
	if status, message := d.checked(t, "east", "istio-chain"); status != "warn" {
		t.Errorf("check istio-chain, with a root that Istio has not certified: %s %s", status, message)
	}
	eventually(t, time.Minute, func() string {
		if edges := fmt.Sprint(d.isthmus(t, "east", "edges", "-n", "shop", "--window", "5m")); !strings.Contains(edges, "shop/good.istio") {
			return "Istio's client is not named:\n" + edges
		}
		return ""
	})
	d.apply(t, "east", `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: no-get, namespace: shop},
  spec: {action: DENY, rules: [{to: [{operation: {ports: ["8002"], methods: [GET]}}]}]}}`)
	late = time.Second
	eventuallyReturns(t, "403 Forbidden", func() (string, error) {
		_, err := fromIstio(good, "cluster.local", 8002)
		return fmt.Sprint(err), nil
	})
	late = 0
	d.isthmus(t, "east", "delete", "authorizationpolicy", "no-get", "-n", "shop")

	for why, spec := range map[string]string{"a member's domain": "{trustIstio: {" + own + ": [" + string(roots) + "]}}", "no setting": "{}"} {
		d.apply(t, "east", fmt.Sprintf(istioSettings, spec))
		eventually(t, time.Minute, func() string {
			for port := range istioOffers {
				for _, pair := range [][]byte{good, ca.issue(t, own, "good")} {
					if got, err := fromIstio(pair, "cluster.local", port); err == nil {
						return fmt.Sprintf("with %s, port %d serves Istio's client: %q", why, port, got)
					}
				}
			}
			if status, _ := d.checked(t, "east", "istio-trust"); (status == "fail") != (spec != "{}") {
				return fmt.Sprintf("with %s, check istio-trust is %q", why, status)
			}
			return ""
		})
	}
}

// callIstio calls a Service that has one endpoint in each mesh, and one whose endpoint has the wrong identity.
func callIstio(t *testing.T, pod clientPod, identity string) {
	for port, offer := range map[int]string{8000: "istio-http/1.1,istio", 8001: "istio", 8002: "istio-http/1.1,istio"} {
		seen := map[string]bool{}
		eventually(t, time.Minute, func() string {
			got, err := pod.curl(t, "--fail", fmt.Sprintf("http://mixed.shop:%d", port))
			seen[strings.Replace(got, "plain "+identity, "plain ", 1)] = true
			if !seen[offer+" "+identity] || !seen["plain "] {
				return fmt.Sprintf("port %d: responses %v (last error: %v), want one from each mesh", port, seen, err)
			}
			return ""
		})
	}
	for range 4 { // opaque bytes on the undeclared port, to both endpoints
		if got, err := pod.converse(t, "mixed.shop:8002", "\x00\x01\r\n\r\n"); !strings.Contains(got, "400 Bad Request") {
			t.Errorf("opaque bytes: got %q, %v; want the application's response", got, err)
		}
	}
	if got, err := pod.curl(t, "http://liar.shop:8003"); err != nil || !strings.Contains(got, "upstream connect error") {
		t.Errorf("a server with another account: got %q, %v; want a connection error", got, err)
	}
}

// callAsIstio sends one request through the dialer on the node. It fails unless the response is 200.
func callAsIstio(dialer, address, serverName string, offer []string, pair []byte, late time.Duration) (string, error) {
	certificate, err := tls.X509KeyPair(pair, pair)
	if err != nil {
		return "", err
	}
	raw, err := net.Dial("unix", dialer)
	if err != nil {
		return "", err
	}
	defer func() { _ = raw.Close() }()
	_, err = fmt.Fprintln(raw, address)
	time.Sleep(late)
	c := tls.Client(raw, &tls.Config{
		ServerName: serverName, NextProtos: offer, InsecureSkipVerify: true, // the lab's stand-in verifies our chain
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
	})
	if err := errors.Join(err, raw.SetDeadline(time.Now().Add(10*time.Second)), c.Handshake()); err != nil {
		return "", err
	}
	if selected := c.ConnectionState().NegotiatedProtocol; selected != "" {
		return "selected " + selected, nil
	}
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: new.shop\r\n\r\n"); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return string(body), errors.Join(err, response.Body.Close())
}
