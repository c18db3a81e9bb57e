package checks

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/hack/kube/pki"
)

// The stand-in for Istio has its CA, its ConfigMaps, an injector with its labels, and a static Envoy with the TLS settings of
// its sidecar under STRICT. Those follow pilot/pkg/networking/core (filterchain_options.go, cluster_tls.go) of istio/istio.
// It has no istiod: kube-proxy chooses the endpoint, and it uses mTLS whatever that endpoint's label says.

const standInSystem = `
{apiVersion: v1, kind: Namespace, metadata: {name: istio-system}}
---
{apiVersion: v1, kind: Secret, metadata: {name: istio-ca-secret, namespace: istio-system},
  stringData: {ca-cert.pem: $root, ca-key.pem: $rootKey}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: istio-ca-root-cert, namespace: istio-system}, data: {root-cert.pem: $root}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: istio, namespace: istio-system}
data: {mesh: "{trustDomain: cluster.local, trustDomainAliases: [east.mesh.example.com], pathNormalization: {normalization: MERGE_SLASHES}}"}
---
apiVersion: v1
kind: Pod
metadata: {name: injector, namespace: istio-system, labels: {app: injector}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: hook
    image: isthmus.local/webhook:1
    env: [{name: CERT, value: $cert}, {name: KEY, value: $key}]
    readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
---
{apiVersion: v1, kind: Service, metadata: {name: injector, namespace: istio-system},
  spec: {selector: {app: injector}, ports: [{port: 8443}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: istio-sidecar-injector}
webhooks:
- name: sidecar-injector.istio.io
  clientConfig: {service: {name: injector, namespace: istio-system, port: 8443, path: /patch}, caBundle: $bundle}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  namespaceSelector: {matchLabels: {istio-injection: enabled}}
  objectSelector: {matchExpressions: [{key: sidecar.istio.io/inject, operator: NotIn, values: ["false"]}]}
  sideEffects: None
  admissionReviewVersions: [v1]
`

// standInPatch injects the sidecar of an account, and sends the application's probe through it.
const standInPatch = `[
{"op": "add", "path": "/metadata/labels/security.istio.io~1tlsMode", "value": "istio"},
{"op": "replace", "path": "/spec/containers/0/readinessProbe/httpGet/port", "value": 15021},
{"op": "add", "path": "/spec/volumes/-", "value": {"name": "istio", "secret": {"secretName": "istio-%s"}}},
{"op": "add", "path": "/spec/initContainers", "value": [
  {"name": "istio-init", "image": "isthmus.local/tools:1", "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
   "command": ["nft", "-f", "/etc/istio/rules"], "volumeMounts": [{"name": "istio", "mountPath": "/etc/istio"}]},
  {"name": "istio-proxy", "image": "isthmus.local/proxy:1", "restartPolicy": "Always", "securityContext": {"runAsUser": 1337},
   "command": ["envoy", "-c", "/etc/istio/envoy.yaml", "--concurrency", "1", "--disable-hot-restart", "-l", "warn"],
   "resources": {"requests": {"cpu": "100m"}},
   "volumeMounts": [{"name": "istio", "mountPath": "/etc/istio"}]}]}]`

const standInRules = `table ip istio {
  chain inbound { type nat hook prerouting priority -100; tcp dport {7000, 8080, 9090} redirect to :15006; }
  chain outbound { type nat hook output priority -100; meta skuid != 1337 tcp dport {7000, 8080, 9090} redirect to :15001; }
}
`

// standInEnvoy returns the sidecar's configuration. Its servers admit only the account good, in either trust domain.
// Each request has a connection of its own, because the sidecar cannot learn that an endpoint is gone.
func standInEnvoy() string {
	typed := func(kind, fields string) string {
		return fmt.Sprintf(`{name: %s, typed_config: {"@type": type.googleapis.com/envoy.extensions.%[1]s, %s}}`, kind, fields)
	}
	tls := func(side, fields, alpn string, accounts ...string) string {
		var names []string
		for _, account := range accounts {
			for _, domain := range []string{"cluster.local", "east.mesh.example.com"} {
				names = append(names, fmt.Sprintf(`{san_type: URI, matcher: {exact: "spiffe://%s/ns/shop/sa/%s"}}`, domain, account))
			}
		}
		return typed("transport_sockets.tls.v3."+side+"TlsContext", fields+`, common_tls_context: {alpn_protocols: [`+alpn+`],
  tls_params: {tls_minimum_protocol_version: TLSv1_2, tls_maximum_protocol_version: TLSv1_3},
  tls_certificates: [{certificate_chain: {filename: /etc/istio/cert.pem}, private_key: {filename: /etc/istio/key.pem}}],
  validation_context: {trusted_ca: {filename: /etc/istio/root.pem}, match_typed_subject_alt_names: [`+strings.Join(names, ", ")+`]}}`)
	}
	proxy := func(port int, cluster string) string {
		if port == 7000 {
			return typed("filters.network.tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, cluster: "+cluster)
		}
		return typed("filters.network.http_connection_manager.v3.HttpConnectionManager", `stat_prefix: http,
  route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: `+cluster+`}}]}]},
  http_filters: [`+typed("filters.http.router.v3.Router", "suppress_envoy_headers: false")+"]")
	}
	var inbound, outbound, clusters []string
	for _, p := range []struct {
		port             int
		selects, offers  string
		protocolSettings string
	}{
		{7000, "istio-peer-exchange, h2, http/1.1", "istio-peer-exchange, istio", "max_requests_per_connection: 1"},
		{8080, "h2, http/1.1", "istio-http/1.1, istio, http/1.1", "max_requests_per_connection: 1"},
		{9090, "h2, http/1.1", "istio-h2, istio, h2", "max_requests_per_connection: 1, http2_protocol_options: {}"},
	} {
		app, remote := fmt.Sprint("app", p.port), fmt.Sprint("remote", p.port)
		inbound = append(inbound, fmt.Sprintf(
			"{filter_chain_match: {destination_port: %d, transport_protocol: tls}, transport_socket: %s, filters: [%s]}",
			p.port, tls("Downstream", "require_client_certificate: true", p.selects, "good"), proxy(p.port, app)))
		outbound = append(outbound, fmt.Sprintf("{filter_chain_match: {destination_port: %d}, filters: [%s]}", p.port, proxy(p.port, remote)))
		sni := fmt.Sprintf("sni: outbound_.%d_._.web.shop.svc.cluster.local", p.port)
		clusters = append(clusters, fmt.Sprintf(`{name: %s, %s, load_assignment: {cluster_name: %[1]s,
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %[3]d}}}}]}]}}`,
			app, p.protocolSettings, p.port),
			fmt.Sprintf("{name: %s, %s, type: ORIGINAL_DST, lb_policy: CLUSTER_PROVIDED, connect_timeout: 10s, transport_socket: %s}",
				remote, p.protocolSettings, tls("Upstream", sni, p.offers, "web", "db")))
	}
	listener := func(port int, filters string, chains ...string) string {
		return fmt.Sprintf("{address: {socket_address: {address: 0.0.0.0, port_value: %d}}, listener_filters: [%s], filter_chains: [%s]}",
			port, filters, strings.Join(chains, ", "))
	}
	original := typed("filters.listener.original_dst.v3.OriginalDst", "")
	return fmt.Sprintf("{static_resources: {listeners: [%s, %s, %s], clusters: [%s]}}",
		listener(15006, original+", "+typed("filters.listener.tls_inspector.v3.TlsInspector", ""), inbound...),
		listener(15001, original, outbound...),
		listener(15021, "", "{filters: ["+proxy(8080, "app8080")+"]}"), strings.Join(clusters, ", "))
}

// standIn installs the stand-in, with a Secret for the sidecars of each account of the namespace shop.
func (c *cluster) standIn(t *testing.T, accounts ...string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"cluster.local"}}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	encode := func(kind string, der []byte) string {
		return quote(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	sign := func(template *x509.Certificate, subject *rsa.PrivateKey) string {
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Minute), time.Now().AddDate(10, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, template, root, subject.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		return encode("CERTIFICATE", der)
	}
	rootPEM := sign(root, key)
	hookCA, err := pki.NewAuthority("injector")
	if err != nil {
		t.Fatal(err)
	}
	hook, err := hookCA.Issue(pki.Subject{Name: "injector", Hosts: []string{"injector.istio-system.svc"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.kubectl(t, "delete", "mutatingwebhookconfiguration/istio-sidecar-injector", "namespace/istio-system", "--ignore-not-found")
	})
	c.apply(t, "istio-system", standInSystem, "$rootKey", encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)), "$root", rootPEM,
		"$cert", quote(t, string(hook.Cert)), "$key", quote(t, string(hook.Key)), "$bundle", base64.StdEncoding.EncodeToString(hookCA.Cert))
	c.ready(t, "istio-system", "injector")
	own, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	for _, account := range accounts {
		leaf := sign(&x509.Certificate{
			URIs:        []*url.URL{{Scheme: "spiffe", Host: "cluster.local", Path: "/ns/shop/sa/" + account}},
			KeyUsage:    x509.KeyUsageDigitalSignature,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, own)
		c.apply(t, "shop", `{apiVersion: v1, kind: ServiceAccount, metadata: {name: $account, namespace: shop}}
---
apiVersion: v1
kind: Secret
metadata: {name: istio-$account, namespace: shop}
stringData: {root.pem: $root, cert.pem: $cert, key.pem: $key, rules: $rules, envoy.yaml: $envoy}`,
			"$account", account, "$root", rootPEM, "$cert", leaf, "$key", encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(own)),
			"$rules", quote(t, standInRules), "$envoy", quote(t, standInEnvoy()))
	}
}
