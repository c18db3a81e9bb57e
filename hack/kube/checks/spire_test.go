//go:build mesh

package checks

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const spireImage = "isthmus.local/spire-server:1"

// spireShop has two pods that accept only mTLS.
const spireShop = strictShop + `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: reviews}}
  template:
    metadata: {labels: {app: reviews}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: echo, image: "isthmus.local/echo:1"}]
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

const spireClient = `
apiVersion: v1
kind: Pod
metadata: {name: CLIENT, namespace: shop}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: tools, image: "isthmus.local/tools:1", command: [sleep, infinity]}]
`

// TestSPIRE installs Isthmus with spire.enabled and two replicas. No request may fail while their SPIRE servers are replaced.
func TestSPIRE(t *testing.T) {
	c := clusters[0]
	c.loadSPIRE(t)
	c.installDeclared(t, "federation.name=mesh.example.com,federation.cluster=east,edge.enabled=false,"+
		"rootCA.rotationInterval=90d,spire.enabled=true,spire.image="+spireImage)
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop", "--ignore-not-found", "--wait=false") })
	c.apply(t, "shop", spireShop)
	c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/reviews", "--timeout", "5m")

	var seen []*x509.Certificate
	newSPIRECA := func(when string, issuer *x509.Certificate) {
		t.Helper()
		if len(issuer.URIs) != 1 || issuer.URIs[0].String() != "spiffe://east.mesh.example.com" || slices.ContainsFunc(seen, issuer.Equal) {
			t.Fatalf("%s: the issuer is %q with the URIs %v, want a CA of SPIRE that was not seen before", when, issuer.Subject, issuer.URIs)
		}
		t.Logf("%s: the issuer is %q", when, issuer.Subject)
		seen = append(seen, issuer)
		c.awaitCheck(t, "spire", "ok", "SPIRE server issues")
	}
	newSPIRECA("after the installation", c.startClient(t, "first"))
	ended := c.load(t, "reviews", "GET", "http://reviews.shop.svc.cluster.local/", 20)

	c.kubectl(t, "-n", system, "rollout", "restart", "deployment/isthmus-controlplane")
	c.kubectl(t, "-n", system, "rollout", "status", "deployment/isthmus-controlplane", "--timeout", "5m")
	c.awaitOnlyLivePods(t)
	newSPIRECA("after a rollout", c.startClient(t, "second"))

	warnings := func() int {
		return len(regexp.MustCompile(`Warning +Disconnected`).FindAllString(c.isthmus(t, "", "events"), -1))
	}
	c.isthmus(t, "", "trust", "authority", "backup", "--out", filepath.Join(t.TempDir(), "recovery.age"))
	c.awaitCheck(t, "rotation-schedule", "ok", "every 90d")
	before := warnings()
	t.Log(c.isthmus(t, "", "trust", "rotate", "--soak", "1s", "--timeout", "5m", "-o", "json"))
	newSPIRECA("after a root CA rotation", c.issuerOf(t, "first"))
	if after := warnings(); after != before {
		t.Errorf("the rotation caused Disconnected warnings:\n%s", c.isthmus(t, "", "events"))
	}
	status := c.isthmus(t, "", "trust", "status")
	if !regexp.MustCompile(`(?s)scheduled rotation every 90d.*east +ready +spire`).MatchString(status) {
		t.Errorf("trust status lacks the schedule or SPIRE:\n%s", status)
	}

	old := c.leader(t).Name
	c.kubectl(t, "-n", system, "delete", "pod", old)
	c.servedByOther(t, old)
	newSPIRECA("after a change of leader", c.startClient(t, "third"))

	c.isthmus(t, "", "upgrade", "--set", "spire.enabled=false", "--timeout", "5m")
	c.awaitCheck(t, "spire", "warn", "runs no SPIRE server")
	if issuer := c.startClient(t, "fourth"); len(issuer.PermittedURIDomains) != 1 {
		t.Errorf("without SPIRE the issuer is %q, want the intermediate CA", issuer.Subject)
	}
	l := ended()
	if t.Logf("figure: %s", l.text); l.Failed > 0 {
		t.Errorf("%d of %d requests failed", l.Failed, l.Sent)
	}
}

// loadSPIRE builds SPIRE, and loads an image with the entrypoint and the user of SPIRE's own.
func (c *cluster) loadSPIRE(t *testing.T) {
	t.Helper()
	output(t, exec.Command(inRepository(t, "hack/spire/spire.sh")))
	const entrypoint = "/opt/spire/bin/spire-server"
	program, file := inRepository(t, ".tools/spire-server"), filepath.Join(t.TempDir(), "spire.tar")
	args := []string{
		"run", "-C", inRepository(t, "hack/images"), "./cmd/images", "build", "--name", spireImage, "-o", file, "--work", t.TempDir(),
		"--user", "1000:1000", "--entrypoint", entrypoint, "--entrypoint", "run", "--file", entrypoint + "=" + program,
	}
	for word := range strings.FieldsSeq(output(t, exec.Command("ldd", program))) {
		if filepath.IsAbs(word) {
			args = append(args, "--file", word+"="+word)
		}
	}
	output(t, exec.Command("go", args...))
	if _, err := kubelab("load-image", "--name", c.lab, c.Name, file); err != nil {
		t.Fatal(err)
	}
}

// awaitOnlyLivePods waits until the control plane pods that a rollout has replaced are gone.
func (c *cluster) awaitOnlyLivePods(t *testing.T) {
	t.Helper()
	eventually(t, "the old control plane pods are gone", func() error {
		out := c.kubectl(t, "-n", system, "get", "pods", "-l", controlPlanes, "-o", "jsonpath=[{.items[*].metadata.deletionTimestamp}]")
		return wants(out, nil, "[]")
	})
}

// startClient starts a pod, has it call reviews, and returns the CA of its certificate.
func (c *cluster) startClient(t *testing.T, name string) *x509.Certificate {
	t.Helper()
	c.apply(t, "shop", spireClient, "CLIENT", name)
	c.ready(t, "shop", name)
	c.shell(t, "shop", name+"/tools", "curl -sS -m 5 -o /dev/null -w '%{http_code}' http://reviews/", "200")
	return c.issuerOf(t, name)
}

// issuerOf returns the CA that signed the certificate which a pod's Envoy presents.
func (c *cluster) issuerOf(t *testing.T, pod string) *x509.Certificate {
	t.Helper()
	dump := c.isthmus(t, "", "proxy", "config", "secret", pod+".shop", "-o", "json")
	match := regexp.MustCompile(`"certificate_chain":\s*\{\s*"inline_bytes":\s*"([^"]+)"`).FindStringSubmatch(dump)
	if match == nil {
		t.Fatalf("%s has no certificate chain: %s", pod, dump)
	}
	text, err := base64.StdEncoding.DecodeString(match[1])
	if err != nil {
		t.Fatal(err)
	}
	var der []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes...)
	}
	chain, err := x509.ParseCertificates(der)
	if err != nil || len(chain) < 2 || chain[0].CheckSignatureFrom(chain[1]) != nil {
		t.Fatalf("%s has an invalid chain (%v):\n%s", pod, err, text)
	}
	return chain[1]
}
