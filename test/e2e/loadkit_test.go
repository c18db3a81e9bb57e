package e2e

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Helpers that send requests and add up what came of them.

const domain = ".shop.svc.clusterset.local"

// ratingsStayNear takes away one place after the other.
func ratingsStayNear(t *testing.T, d *demo) {
	steady := func(step, key string, by func(calls) map[string]int) {
		t.Helper()
		// Requests go on while the health of what was killed is still unknown: none may fail.
		got := d.call(t, "east/eu-a", "ratings"+domain, "--count", "300", "--rps", "100")
		if got.Failed != 0 {
			t.Errorf("%s: %v", step, got)
		}
		got = d.call(t, "east/eu-a", "ratings"+domain, "--count", "50")
		if by(got)[key] != 50 || got.Failed != 0 {
			t.Errorf("%s: want 50 answers of %s: zones %v, %v", step, key, got.ByZone, got)
		}
	}
	zone := func(c calls) map[string]int { return c.ByZone }
	cluster := func(c calls) map[string]int { return c.ByCluster }
	steady("all alive", "eu-a", zone)
	for _, s := range []struct {
		kill []string
		key  string
		by   func(calls) map[string]int
	}{
		{[]string{"east/" + instanceIn(t, d, "east/eu-a", "ratings") + "/app"}, "eu-b", zone},
		{[]string{"east/" + instanceIn(t, d, "east/eu-b", "ratings") + "/app"}, "north", cluster},
		{[]string{"north/ratings-1/app", "north/ratings-2/app"}, "west", cluster},
	} {
		for _, k := range s.kill {
			d.fault(t, "kill", k)
			t.Cleanup(func() { d.fault(t, "restore", k) })
		}
		steady("killed "+strings.Join(s.kill, ", "), s.key, s.by)
	}
}

// instanceIn asks who answers in a zone.
func instanceIn(t *testing.T, d *demo, from, service string) string {
	t.Helper()
	instance := ""
	eventually(t, 30*time.Second, func() string { // what was killed before may be on its way back
		got := d.call(t, from, service+domain)
		if got.FirstAnswer == nil {
			return fmt.Sprintf("%s from %s: %v", service, from, got)
		}
		instance = got.FirstAnswer.Instance
		return ""
	})
	return instance
}

// faultsCostNothing breaks the cluster that answers in every way, under load. TestFailoverUnderLoad breaks its gateway.
func faultsCostNothing(t *testing.T, d *demo) {
	load := func(t *testing.T) calls {
		return d.call(t, "east", "reviews"+domain, "--rps", "200", "--count", "1000", "--timeout", "30s")
	}
	underLoad := func(t *testing.T, verb, target string) {
		northAnswers(t, d)
		done := make(chan calls, 1)
		d.afterRequests(t, 100, "reviews", []string{"east"}, func() {
			go func() { done <- load(t) }()
		})
		d.fault(t, verb, target)
		got := <-done
		d.fault(t, "restore", target)
		// The fault outlasts the requests, so one that waited for north has failed. BenchmarkFaults has the latency.
		if got.Failed != 0 {
			t.Errorf("%s %s: %v", verb, target, got)
		}
		northAnswers(t, d)
	}
	for _, f := range []struct{ verb, target string }{
		{"kill", "north"},
		{"freeze", "north/reviews-v1-1/sidecar"},
		{"kill", "north/reviews-v1-1/app"},
		{"kill", "north/apps"},
		{"cut", "north"},
		{"kill", "north/controlplane"},
	} {
		t.Run(f.verb+" "+strings.ReplaceAll(f.target, "/", " "), func(t *testing.T) { underLoad(t, f.verb, f.target) })
	}
	t.Run("all apps are dead", func(t *testing.T) {
		d.fault(t, "kill", "north/apps")
		defer d.fault(t, "restore", "north/apps")
		if got := load(t); got.Failed != 0 {
			t.Error(got)
		}
	})
}

func northAnswers(t *testing.T, d *demo) {
	t.Helper()
	eventually(t, 50*time.Second, func() string {
		if got := d.call(t, "east", "reviews"+domain, "--count", "20"); got.ByCluster["north"] != 20 || got.Failed != 0 {
			return got.String()
		}
		return ""
	})
}

// sums are what was counted of the calls for a service.
type sums struct{ requests, errors, attempts, received, lost int }

func (s sums) plus(o sums) sums {
	return sums{s.requests + o.requests, s.errors + o.errors, s.attempts + o.attempts, s.received + o.received, s.lost + o.lost}
}

// seen is what `isthmus edges` of a cluster says of the calls that it makes itself, by service.
func (d *demo) seen(t *testing.T, cluster string) map[string]sums {
	t.Helper()
	var doc struct {
		Items []struct {
			Source                     struct{ Cluster string }
			Destination                struct{ Service string }
			Requests, Errors, Attempts int
			Received, LostBetween      int // null is 0 here
		}
	}
	decode(t, "edges", d.isthmus(t, cluster, "edges", "-n", "shop", "--by-cluster", "--window", "30m", "-o", "json"), &doc)
	out := map[string]sums{}
	for _, e := range doc.Items {
		if e.Source.Cluster == cluster {
			out[e.Destination.Service] = out[e.Destination.Service].plus(sums{e.Requests, e.Errors, e.Attempts, e.Received, e.LostBetween})
		}
	}
	return out
}

func fieldsOf(h http.Header) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(h)) {
		out = append(out, strings.ToLower(name)+"="+strings.Join(h[name], ","))
	}
	return strings.Join(out, " ")
}

// oneAnswer sends a request as bytes and gives what is answered in one line.
func oneAnswer(address, request string) string {
	c, err := net.DialTimeout("tcp", address, 10*time.Second)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	_, _ = io.WriteString(c, request)
	reply, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err.Error()
	}
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s: %s", reply.StatusCode, fieldsOf(reply.Header), body)
}

// faultRate is the requests per second under a fault. BenchmarkFaults sends 200, which would overload a slow or busy machine.
const faultRate = 40

// collected is OpenTelemetry's collector, as far as it is files: its configuration, its certificate, and what it took.
type collected struct{ dir string }

func (c collected) certify(t *testing.T, address string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	leaf := x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "collector"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.ParseIP(address)}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, &leaf, &leaf, key.Public(), key)
	private, failed := x509.MarshalPKCS8PrivateKey(key)
	for name, block := range map[string]*pem.Block{"cert.pem": {Type: "CERTIFICATE", Bytes: der}, "key.pem": {Type: "PRIVATE KEY", Bytes: private}} {
		if err = errors.Join(err, failed, os.WriteFile(filepath.Join(c.dir, name), pem.EncodeToMemory(block), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// checked is what `isthmus check` says of one thing.
func (d *demo) checked(t *testing.T, cluster, id string) (status, message string) {
	t.Helper()
	var doc struct {
		Checks []struct{ ID, Status, Message string }
	}
	decode(t, "check", d.try(t, cluster, "", "check", "-o", "json").stdout, &doc)
	for _, c := range doc.Checks {
		if c.ID == id {
			return c.Status, c.Message
		}
	}
	return "", "nothing"
}
