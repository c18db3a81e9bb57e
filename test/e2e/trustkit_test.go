package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/document"
)

// Helpers for tests of joining, rotation and eviction.

// Calls a second from each cluster to each service. A connection of its own costs the Envoys on its way 6 ms of a core at 2 GHz: two
// such cores carry the nine callers of a soak, with 100,000 handshakes, and not much else.
const (
	handshakeRate = 5
	soakRate      = 12
)

// patienceYAML gives a connection as much time as servers give a handshake: rotations are about certificates, not about how busy the machine is.
const patienceYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: patience-%[1]s, namespace: shop}
spec: {host: %[1]s.shop.svc.clusterset.local, trafficPolicy: {connectionPool: {tcp: {connectTimeout: 5s}}}}
---
`

// handshakesYAML has every request make a connection of its own, with the same patience, and nobody try again.
const handshakesYAML = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: handshakes-%[1]s, namespace: shop}
spec: {host: %[1]s.shop.svc.clusterset.local, trafficPolicy: {connectionPool: {tcp: {connectTimeout: 5s}, http: {maxRequestsPerConnection: 1}}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: handshakes-%[1]s, namespace: shop}
spec: {hosts: [%[1]s.shop.svc.clusterset.local], http: [{retries: {attempts: 0}, route: [{destination: {host: %[1]s.shop.svc.clusterset.local}}]}]}
---
`

// course is the document of trust rotate, resume and abort.
type course struct {
	ID     string `json:"id"`
	From   string `json:"from"`
	To     string `json:"to"`
	State  string `json:"state"`
	Phases []struct {
		Name   string  `json:"name"`
		Ms     float64 `json:"ms"`
		GateMs float64 `json:"gateMs"`
	} `json:"phases"`
	TotalMs             float64 `json:"totalMs"`
	HandshakesDrainedMs float64 `json:"handshakesDrainedMs"`
	Lost                []any   `json:"lost"`
}

func (c course) String() string {
	var phases []string
	for _, p := range c.Phases {
		phases = append(phases, fmt.Sprintf("%s %.1f s", p.Name, p.Ms/1000))
	}
	return fmt.Sprintf("%s: %s, %.1f s (%s; drained %.1f s)", c.ID, c.State, c.TotalMs/1000, strings.Join(phases, ", "), c.HandshakesDrainedMs/1000)
}

// trust runs a command of the authority about its root and wants the state that it ends with.
func (d *demo) trust(t *testing.T, state string, args ...string) (c course) {
	t.Helper()
	decode(t, "trust", d.isthmus(t, "east", append([]string{"trust", "-o", "json"}, args...)...), &c)
	if c.State != state {
		t.Errorf("trust %s: %s, want %s", strings.Join(args, " "), c, state)
	}
	return c
}

// forbidReuse gives every request of the load its own connection, and no retry.
func (d *demo) forbidReuse(t *testing.T) {
	t.Helper()
	var rules strings.Builder
	for _, service := range []string{"reviews", "inventory"} {
		fmt.Fprintf(&rules, handshakesYAML, service)
	}
	fmt.Fprintf(&rules, patienceYAML, "ledger")
	for _, c := range d.doc.Clusters {
		d.apply(t, c.Name, rules.String())
	}
}

// noTLSErrorsSince compares the sidecars' TLS counters with an earlier result of handshakes.
func (d *demo) noTLSErrorsSince(t *testing.T, before map[string]int) {
	t.Helper()
	after := d.handshakes(t)
	t.Logf("figure: handshakes that Envoys count, at both ends: %d", after["handshake"]-before["handshake"])
	for name, count := range after {
		if name != "handshake" && count != before[name] {
			t.Errorf("Envoys count %d more ssl.%s", count-before[name], name)
		}
	}
}

// handshakes sums the TLS counters of every sidecar, for both ends of its connections.
func (d *demo) handshakes(t *testing.T) map[string]int {
	t.Helper()
	sum := map[string]int{}
	for _, c := range d.doc.Clusters {
		for _, co := range c.Components {
			if instance, kind, _ := strings.Cut(co.Name, "/"); kind == "sidecar" {
				for name, count := range d.envoyCounters(t, c, instance, `\.ssl\.`) {
					sum[name[strings.LastIndex(name, ".")+1:]] += count
				}
			}
		}
	}
	return sum
}

// handshake has every cluster call others so many times a second, a handshake for each request, until stop is called, which says how
// many there were. Who gets no answer fails the test.
func (d *demo) handshake(t *testing.T, rate int) (stop func() string) {
	t.Helper()
	ended := make(chan struct{})
	var callers sync.WaitGroup
	var mu sync.Mutex // guards total
	total := map[string]int{}
	for _, c := range d.doc.Clusters {
		for _, to := range []struct{ service, protocol string }{{"reviews", "http"}, {"inventory", "grpc"}, {"ledger", "tcp"}} {
			callers.Go(func() {
				for {
					select {
					case <-ended:
						return
					default:
					}
					begin := time.Now()
					got := d.call(t, c.Name, to.service+domain, "--protocol", to.protocol, "--rps", strconv.Itoa(rate), "--count", strconv.Itoa(5*rate))
					if got.Failed != 0 {
						t.Errorf("from %s to %s, %s, since %s: %v", c.Name, to.service, to.protocol, begin.Format(time.StampMilli), got)
					}
					mu.Lock()
					total[to.protocol] += got.Requests
					total["failed"] += got.Failed
					mu.Unlock()
				}
			})
		}
	}
	return func() string {
		close(ended)
		callers.Wait()
		return fmt.Sprintf("%v requests", total)
	}
}

// trustStatus is the document of trust status, as far as the tests use it.
type trustStatus struct {
	Phase string `json:"phase"`
	Roots []struct {
		RootID string `json:"rootId"`
	} `json:"roots"`
	Gate *struct {
		WaitingFor []struct {
			Cluster string  `json:"cluster"`
			Proxy   *string `json:"proxy"`
			Reason  string  `json:"reason"`
		} `json:"waitingFor"`
	} `json:"gate"`
}

func (d *demo) trustStatus(t *testing.T) (s trustStatus) {
	t.Helper()
	decode(t, "trust status", d.isthmus(t, "east", "trust", "status", "-o", "json"), &s)
	return s
}

// intermediate is a cluster's signing key, stolen from its folder.
type intermediate struct {
	cert  *x509.Certificate
	key   any
	chain []byte // PEM
}

func steal(t *testing.T, d *demo, cluster string) intermediate {
	t.Helper()
	folder := filepath.Join(d.dir, cluster, "trust")
	chain, err := os.ReadFile(filepath.Join(folder, "intermediate.pem"))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(filepath.Join(folder, "intermediate.key"))
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(chain)
	keyBlock, _ := pem.Decode(raw)
	if block == nil || keyBlock == nil {
		t.Fatalf("no PEM in %s", folder)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.ParsePKCS8PrivateKey(keyBlock.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return intermediate{cert, key, pem.EncodeToMemory(block)}
}

// leaf issues what a thief of the key could issue, into a file.
func (i intermediate) leaf(t *testing.T, uris, dns []string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "thief"},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		DNSNames: dns,
	}
	for _, u := range uris {
		parsed, err := url.Parse(u)
		if err != nil {
			t.Fatal(err)
		}
		tmpl.URIs = append(tmpl.URIs, parsed)
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, i.cert, key.Public(), i.key)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	err = errors.Join(pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.Encode(&b, &pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "leaf.pem")
	// The chain stands between leaf and key: LoadX509KeyPair takes certificates in order.
	if err := os.WriteFile(file, append(b.Bytes(), i.chain...), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// podAddress is the address of an instance, from its WorkloadEntry.
func podAddress(t *testing.T, d *demo, cluster, instance string) string {
	t.Helper()
	var doc struct {
		Items []struct {
			Metadata struct {
				Name string `json:"name"`
			} `json:"metadata"`
			Spec struct {
				Address string `json:"address"`
			} `json:"spec"`
		} `json:"items"`
	}
	decode(t, "get workloadentry", d.isthmus(t, cluster, "get", "workloadentry", "-n", "shop", "-o", "json"), &doc)
	for _, e := range doc.Items {
		if e.Metadata.Name == instance {
			return e.Spec.Address
		}
	}
	t.Fatalf("no WorkloadEntry of %s in %s", instance, cluster)
	return ""
}

// when gives the time since begun at which the attacker said something.
func (s *stranger) when(t *testing.T, begun time.Time, what string) time.Duration {
	t.Helper()
	s.says(t, " "+what+"\n")
	for line := range strings.Lines(s.output()) {
		var ms int64
		if _, err := fmt.Sscan(line, &ms); err == nil && strings.HasSuffix(line, " "+what+"\n") {
			return time.UnixMilli(ms).Sub(begun)
		}
	}
	t.Fatalf("no time of %q in %s", what, s.output())
	return 0
}

// armed is what an attacker comes with who has all of a cluster's keys: a leaf, and the root itself in its chain.
func armed(t *testing.T, d *demo, cluster string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(d.dir, cluster, "federation", "documents", "*.document"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no documents of %s: %v", cluster, err)
	}
	raw, err := os.ReadFile(files[len(files)-1])
	if err != nil {
		t.Fatal(err)
	}
	wire, err := document.Unmarshal(raw)
	if err != nil {
		t.Fatal(err)
	}
	doc, err := document.Stored(wire)
	if err != nil {
		t.Fatal(err)
	}
	i := steal(t, d, cluster)
	i.chain = append(i.chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: doc.Roots[0].Certificate.Raw})...)
	return i.leaf(t, []string{"spiffe://" + cluster + "." + d.doc.Federation + "/ns/strangers/sa/default"}, nil)
}

// states are the states of the members, as a cluster has them.
func (d *demo) states(t *testing.T, cluster string) map[string]string {
	t.Helper()
	var doc struct {
		Items []struct{ Name, State string } `json:"items"`
	}
	decode(t, "cluster list", d.isthmus(t, cluster, "cluster", "list", "-o", "json"), &doc)
	out := map[string]string{}
	for _, c := range doc.Items {
		out[c.Name] = c.State
	}
	return out
}

// token asks the authority for a token.
func token(t *testing.T, d *demo, cluster string, args ...string) string {
	t.Helper()
	out := d.isthmus(t, "east", append([]string{"cluster", "token", "create", cluster, "--namespaces", "shop", "-o", "json"}, args...)...)
	var doc struct {
		Token   string    `json:"token"`
		Cluster string    `json:"cluster"`
		Expires time.Time `json:"expires"`
	}
	decode(t, "cluster token create", out, &doc)
	if !strings.HasPrefix(doc.Token, "isth1.") || doc.Cluster != cluster {
		t.Fatalf("cluster token create %s: %s", cluster, out)
	}
	return doc.Token
}

// join joins a cluster with the public command.
func (d *demo) join(t *testing.T, cluster, tok string) result {
	t.Helper()
	c := d.cluster(t, cluster)
	return d.try(t, cluster, "", "cluster", "join", "--token", tok, "--region", c.Region, "--gateway", c.Gateway, "-o", "json")
}

// refused wants exit 1, and an error with a code and a hint as the last line of stderr.
func refused(t *testing.T, what string, r result, code string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(r.stderr), "\n")
	var doc struct {
		Error struct{ Code, Message, Hint string } `json:"error"`
	}
	err := json.Unmarshal([]byte(lines[len(lines)-1]), &doc)
	if r.code != 1 || err != nil || doc.Error.Code != code || doc.Error.Hint == "" || doc.Error.Message == "" {
		t.Errorf("%s: exit %d, stderr %q; want exit 1, code %q, a message and a hint", what, r.code, r.stderr, code)
	}
}
