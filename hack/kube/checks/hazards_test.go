//go:build gateways

package checks

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// lateHazards need the addresses of running pods and gateways.
const lateHazards = `
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, ports: [{name: grpc, port: 9090}],
  metadata: {name: borrowed, namespace: plain, labels: {kubernetes.io/service-name: borrowed}},
  endpoints: [{addresses: [POD], targetRef: {kind: Pod, namespace: risky, name: web}}]}
---
{apiVersion: networking.istio.io/v1, kind: WorkloadEntry, metadata: {name: taken, namespace: plain},
  spec: {address: POD, labels: {app: unmeshed}}}
---
{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: gateway, namespace: plain},
  spec: {hosts: [west.example.com], resolution: STATIC, ports: [{number: 15443, name: tls, protocol: TLS}],
    endpoints: [{address: GATEWAY}]}}
---
{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: {
  trustDomainAliases: [west.mesh.example.com], trustIstio: {cluster.local: [ROOT]}, strictGuards: false,
  extensionProviders: [{name: authz, envoyExtAuthzHttp: {service: web.risky.svc.cluster.local, port: 8080}}]}}
`

// TestSecurityWarningsFire reaches checks and findings through a real API server, its informers and the CLI's listers. A fake can
// supply a field that those remove, and a warning that reads it then never appears.
func TestSecurityWarningsFire(t *testing.T) {
	east, west := clusters[0], clusters[1]
	const small = "controlPlane.replicas=1,gateway.replicas=1,edge.enabled=false"
	east.installed(t, "--set", small, "--set", "ingress.enabled=true,ingress.replicas=1,ingress.deregistrationDelay=0s",
		"--set", "controlPlane.requireAdminPermission=false,validation.mode=warn")
	west.purgedAfter(t)
	west.isthmus(t, "", slices.Concat([]string{"install", "--set", small}, images)...)
	west.isthmus(t, east.isthmus(t, "", "cluster", "token", "create", "west"), "cluster", "join", "--token", "-")
	t.Cleanup(func() {
		east.kubectl(t, "-n", system, "delete", "--ignore-not-found", "meshsettings/default", "secret/expiring")
		east.kubectl(t, "delete", "--ignore-not-found", "-f", "testdata/hazards.yaml")
	})
	certificate := expiringCertificate(t)
	root, err := json.Marshal(string(certificate["tls.crt"]))
	if err != nil {
		t.Fatal(err)
	}
	east.putSecret(t, system, "expiring", certificate)
	east.kubectl(t, "apply", "-f", "testdata/hazards.yaml")
	late := strings.NewReplacer("POD", east.ready(t, "risky", "web").Status.PodIP, "ROOT", string(root),
		"GATEWAY", west.balancerAddress(t, system, "isthmus-gateway")).Replace(lateHazards)
	file := filepath.Join(t.TempDir(), "late.yaml")
	if err := os.WriteFile(file, []byte(late), 0o600); err != nil {
		t.Fatal(err)
	}
	east.kubectl(t, "apply", "-f", file)
	east.reports(t, "get serviceexport -n plain", "legacy")
	east.kubectl(t, "-n", "plain", "annotate", "service", "legacy", "networking.istio.io/exportTo=.")

	var checks, codes []string
	for id := range strings.FieldsSeq(`admin-permission gateway-exposure gateway-guards guards istio istio-handshake
		istio-webhooks member-aliases private-exports secrets`) {
		checks = append(checks, `(?m)^(warn|fail) +`+id+`:`)
	}
	east.reports(t, "check --no-canary", checks...)
	east.reports(t, "check --pre", `(?m)^(warn|fail) +injectors:`)
	for code := range strings.FieldsSeq(`115 133 140 141 142 145 163 165 220 221 222 224 227 231 240 241 243 244 265 270 273 274 306`) {
		codes = append(codes, "ISM0"+code)
	}
	east.reports(t, "analyze -A", codes...)
	east.reports(t, "migrate", "ISM0143", "ISM0171")

	east.kubectl(t, "-n", "plain", "patch", "service", "private", "-p", `{"spec": {"loadBalancerSourceRanges": ["2001:db8::/32"]}}`)
	east.reports(t, "check --no-canary", "gateway-exposure: .*plain/private over IPv4")
	east.isthmus(t, "", "cluster", "ungrant", "east", "*")
	east.reports(t, "analyze -A", "ISM0201")
	east.kubectl(t, "delete", "mutatingwebhookconfiguration", "isthmus-inject")
	east.reports(t, "check --no-canary", `(?m)^(warn|fail) +injection-labels:`)
}

// expiringCertificate returns the data of a TLS Secret with a CA's certificate that is valid for one more day.
func expiringCertificate(t *testing.T) map[string][]byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		DNSNames: []string{"shop.example.com"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 0, 1),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, failed := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return map[string][]byte{"tls.crt": certificatePEM(der), "tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})}
}
