//go:build long

package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/test/kit/vaulttest"
)

// corporateYAML spreads requests over west and north, and forbids retries. Only new connections verify certificates,
// so none lasts long.
const corporateYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: corporate-%[1]s, namespace: shop}
spec:
  host: %[1]s.shop.svc.clusterset.local
  trafficPolicy:
    loadBalancer: {simple: ROUND_ROBIN, localityLbSetting: {enabled: false}}
    connectionPool: {tcp: {connectTimeout: 5s}, http: {maxRequestsPerConnection: 10}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: corporate-%[1]s, namespace: shop}
spec:
  hosts: [%[1]s.shop.svc.clusterset.local]
  http: [{retries: {attempts: 0}, route: [{destination: {host: %[1]s.shop.svc.clusterset.local}}]}]
`

// corporateDemo is a demo in which north runs the previous release, and east and west run this build.
type corporateDemo struct {
	*demo
	programs oldDemo
}

func upWithOldNorth(t *testing.T) corporateDemo {
	t.Helper()
	d := upWithNorthFrom(t, buildRelease(t, previousRelease(t)))
	d.spread(t)
	return d
}

// upWithNorthFrom starts a demo with the programs in the directory released, and upgrades east and west to this build.
func upWithNorthFrom(t *testing.T, released string, args ...string) corporateDemo {
	t.Helper()
	programs := oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
	d := corporateDemo{&demo{dir: programs.dir}, programs}
	programs.install(t, bin(""), "isthmus", "isthmus-shop")
	programs.install(t, released, "isthmus-controlplane", "isthmus-proxy")
	t.Cleanup(func() { d.down(t) })
	decode(t, "demo up", programs.isthmus(t, append([]string{"demo", "up", "--detach", "-o", "json"}, args...)...), &d.doc)
	programs.install(t, bin(""), "isthmus-controlplane", "isthmus-proxy")
	for _, cluster := range []string{"east", "west"} {
		d.fault(t, "kill", cluster)
		d.fault(t, "restore", cluster)
	}
	return d
}

// spread applies corporateYAML, and waits until every cluster reaches both west and north.
func (d corporateDemo) spread(t *testing.T) {
	t.Helper()
	for _, c := range d.doc.Clusters {
		d.apply(t, c.Name, fmt.Sprintf(corporateYAML, "reviews"))
	}
	for _, c := range d.doc.Clusters {
		eventually(t, 3*time.Minute, func() string {
			if got := d.call(t, c.Name, "reviews"+domain, "--count", "60"); got.Failed > 0 || len(got.ByCluster) < 2 {
				return fmt.Sprintf("from %s: %v", c.Name, got)
			}
			return ""
		})
	}
}

// restartAuthority restarts the control plane of east with more flags.
func (d corporateDemo) restartAuthority(t *testing.T, flags ...string) {
	t.Helper()
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\nexec %q \"$@\" %s\n", filepath.Join(d.programs.bin, "current"), strings.Join(flags, " "))
	if err := os.WriteFile(filepath.Join(dir, "isthmus-controlplane"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	install := exec.Command("install", bin("isthmus-controlplane"), filepath.Join(d.programs.bin, "current"))
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install: %v\n%s", err, out)
	}
	d.programs.install(t, dir, "isthmus-controlplane")
	d.fault(t, "kill", "east/controlplane")
	d.fault(t, "restore", "east/controlplane")
	d.shows(t, "east", `(?s)north +ready`, "trust", "status")
}

// shows waits until a command's output matches a pattern.
func (d corporateDemo) shows(t *testing.T, cluster, pattern string, args ...string) {
	t.Helper()
	eventually(t, 3*time.Minute, func() string {
		if r := d.try(t, cluster, "", args...); !regexp.MustCompile(pattern).MatchString(r.stdout) {
			return fmt.Sprintf("%v does not match %s:\n%s%s", args, pattern, r.stdout, r.stderr)
		}
		return ""
	})
}

// load sends 67 requests per second from each cluster. A batch starts when the last request of the previous one is due.
func (d corporateDemo) load(t *testing.T) (stop func()) {
	const rate, seconds = 67, 10
	ended := make(chan struct{})
	var batches sync.WaitGroup
	var mu sync.Mutex // guards the counts
	requests, failed, pairs := 0, 0, map[string]int{}
	batch := func(from string) {
		got := d.call(t, from, "reviews"+domain, "--rps", strconv.Itoa(rate), "--count", strconv.Itoa(rate*seconds))
		if got.Failed > 0 {
			t.Errorf("from %s, until %s: %v", from, time.Now().Format(time.TimeOnly), got)
		}
		mu.Lock()
		defer mu.Unlock()
		requests, failed = requests+got.Requests, failed+got.Failed
		for to, n := range got.ByCluster {
			pairs[from+">"+to] += n
		}
	}
	batches.Go(func() {
		for next := time.Tick(seconds * time.Second); ; {
			for _, c := range d.doc.Clusters {
				batches.Go(func() { batch(c.Name) })
			}
			select {
			case <-next:
			case <-ended:
				return
			}
		}
	})
	return func() {
		close(ended)
		batches.Wait()
		if t.Logf("figure: %d requests, %d failed: %v", requests, failed, pairs); len(pairs) != 6 {
			t.Error("some cluster did not reach both west and north")
		}
	}
}

// certify has the root CA's request signed, and imports the result.
func (d corporateDemo) certify(t *testing.T, sign func(csr []byte) []byte) {
	t.Helper()
	issued := sign([]byte(d.isthmus(t, "east", "trust", "root", "csr")))
	r := d.try(t, "east", string(issued), "trust", "root", "import", "-f", "-")
	if t.Log(r.stdout, r.stderr); r.code != 0 {
		t.Fatalf("trust root import: exit %d", r.code)
	}
}

var inlineChain = regexp.MustCompile(`"certificate_chain":\s*\{\s*"inline_bytes":\s*"([^"]+)"`)

// chain returns what the Envoy of a sidecar presents.
func (d corporateDemo) chain(t *testing.T, cluster string) []byte {
	t.Helper()
	dump := d.isthmus(t, cluster, "proxy", "config", "secret", "storefront-1.shop", "-o", "json")
	found := inlineChain.FindStringSubmatch(dump)
	if found == nil {
		t.Fatalf("no certificate in:\n%s", dump)
	}
	chain, err := base64.StdEncoding.DecodeString(found[1])
	if err != nil {
		t.Fatal(err)
	}
	return chain
}

// verifies waits until OpenSSL accepts the workloads of every cluster under root alone.
func (d corporateDemo) verifies(t *testing.T, root []byte) {
	t.Helper()
	for _, cluster := range []string{"east", "west", "north"} {
		eventually(t, 2*time.Minute, func() string {
			if err := openssltest.Verify(t, root, d.chain(t, cluster)); err != nil {
				return fmt.Sprintf("%s: %v", cluster, err)
			}
			return ""
		})
	}
}

// TestCorporateCA moves a federation under load from a self-signed root to a corporate root with the key in Vault, and
// then to a second corporate root. At last a certificate expires, and Vault PKI replaces it. No request may fail.
func TestCorporateCA(t *testing.T) {
	vault := vaulttest.Start(t)
	first, second := openssltest.NewRoot(t, "first", openssltest.RSA), openssltest.NewRoot(t, "second", openssltest.ECDSA)
	third, key := vault.PKI("pki", "rsa"), vault.Transit("transit", "isthmus")
	token := vault.TokenFile(time.Hour, "transit", "pki")
	flags := []string{"--vault-address", vault.Socket, "--vault-token-file", token, "--vault-transit-key", key}
	below := func(root *openssltest.CA) func([]byte) []byte {
		issuing := root.NewIntermediate("issuing", openssltest.RSA)
		return func(csr []byte) []byte { return slices.Concat(issuing.Chain, issuing.Sign(csr, "")) }
	}
	d := upWithOldNorth(t)
	defer d.load(t)()

	d.restartAuthority(t, flags...)
	t.Log("to Vault:", d.trust(t, "done", "rotate", "--soak", "1s"))
	d.certify(t, below(first))
	d.verifies(t, first.Certificate)
	d.shows(t, "east", `active .* vault:transit/isthmus:\d+ +CN=issuing`, "trust", "status")

	if out := d.isthmus(t, "east", "trust", "rotate", "--soak", "1s", "--pause-after", "soak"); !strings.Contains(out, "trust root csr") {
		t.Fatalf("the rotation does not say what it needs:\n%s", out)
	}
	d.certify(t, below(second))
	d.shows(t, "east", `phase soak, paused`, "trust", "status")
	d.verifies(t, first.Certificate) // through the bridge certificate
	t.Log("to the second CA:", d.trust(t, "done", "resume"))
	d.verifies(t, second.Certificate)
	if openssltest.Verify(t, first.Certificate, d.chain(t, "west")) == nil {
		t.Error("OpenSSL still accepts a workload under the first corporate root")
	}
	t.Log(d.isthmus(t, "east", "trust", "status"))

	var request struct{ KeyID string }
	decode(t, "trust root csr", d.isthmus(t, "east", "trust", "root", "csr", "-o", "json"), &request)
	d.certify(t, func(csr []byte) []byte {
		issued := vault.Write("pki/root/sign-intermediate", map[string]any{
			"csr": string(csr), "use_csr_values": true, "skid": request.KeyID, "ttl": "30s",
		})
		return fmt.Appendf(nil, "%s\n%s", issued["certificate"], third)
	})
	d.shows(t, "west", `warn corporate-ca`, "check")
	d.verifies(t, third)
	d.shows(t, "west", `fail corporate-ca: .*expired`, "check")
	if got := d.call(t, "west", "reviews"+domain, "--count", "300"); got.Failed > 0 {
		t.Errorf("with an expired certificate: %v", got)
	}
	d.restartAuthority(t, append(flags, "--vault-pki", "pki")...)
	d.verifies(t, third)
	d.shows(t, "east", `ok +root-issuer: Vault PKI`, "check")
}
