package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// Helpers for clients and servers outside the mesh.

// serveOutsideDNS gives every name the machine's address and a record of several other types. Names that start with
// "missing" do not exist, those that start with "loopback" have 127.0.0.1, and those that start with "slow" take a second.
func serveOutsideDNS(w dns.ResponseWriter, query *dns.Msg) {
	reply, q := new(dns.Msg).SetReply(query), query.Question[0]
	data := map[uint16]string{
		dns.TypeA: "A " + outsideAddress, dns.TypeTXT: "TXT text", dns.TypeMX: "MX 1 mail.example.", dns.TypeSRV: "SRV 1 1 1 db.example.",
	}
	switch {
	case strings.HasPrefix(q.Name, "missing"):
		reply.Rcode, data = dns.RcodeNameError, nil
	case strings.HasPrefix(q.Name, "loopback"):
		data[dns.TypeA] = "A 127.0.0.1"
	case strings.HasPrefix(q.Name, "slow"): // longer than a sidecar needs to load a host
		time.Sleep(time.Second)
	case q.Name == "1.0.244.10.in-addr.arpa.":
		data[dns.TypePTR] = "PTR machine.example."
	}
	if text, ok := data[q.Qtype]; ok {
		if record, err := dns.NewRR(q.Name + " 5 IN " + text); err == nil {
			reply.Answer = []dns.RR{record}
		}
	}
	_ = w.WriteMsg(reply) // the client retries
}

// Ports of what is outside.
const (
	outsideWeb   = 8001
	outsideTLS   = 8443
	outsideMTLS  = 8444
	outsideRaw   = 7001
	outsideNames = 5300
)

// outsideAddress is a node's, as its pods reach it: nothing of the mesh is there.
const outsideAddress = "10.244.0.1"

// machine runs this test's program on a cluster's node, in its network and nothing else of the demo.
func (d *demo) machine(t *testing.T, cluster, role string, args ...string) {
	t.Helper()
	gateway := 0
	for _, c := range d.cluster(t, cluster).Components {
		if c.Kind == "gateway" {
			gateway = c.PID
		}
	}
	enter := []string{"--target", strconv.Itoa(gateway), "--net"}
	if os.Geteuid() != 0 { // the demo's user namespace owns the network
		enter = append(enter, "--user", "--preserve-credentials")
	}
	cmd := exec.Command("nsenter", append(append(enter, program(t)), args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), roleEnv+"="+role), os.Stderr, os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// anyHostGateway is a Gateway in namespace shop for every host on port 80.
const anyHostGateway = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: any, namespace: shop}
spec: {servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ["*"]}], selector: {istio: ingressgateway}}
---`

// expose routes every request at east's ingress gateway to a service. It returns the gateway's address once the service responds.
func (d *demo) expose(t *testing.T, service string) string {
	t.Helper()
	d.apply(t, "east", anyHostGateway+`
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: any, namespace: shop}
spec: {hosts: ["*"], gateways: [any], http: [{route: [{destination: {host: `+service+`}}]}]}`)
	address := d.cluster(t, "east").Ingress.HTTP
	eventually(t, time.Minute, func() string {
		if got := oneAnswer(address, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); !strings.HasPrefix(got, "200 ") {
			return got
		}
		return ""
	})
	return address
}

// outsider calls from the host, which is in no cluster.
type outsider struct {
	t     *testing.T
	d     *demo
	at    map[string]string // where a port is reached
	roots *x509.CertPool
}

// secret makes a certificate for a host that signs itself, and has the gateway show it, or whoever the flags say. The other side is
// verified by ca's, if there is one.
func (o *outsider) secret(name, host string, ca *tls.Certificate, flags ...string) *tls.Certificate {
	o.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		o.t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: host}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		DNSNames: []string{host}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		o.t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		o.t.Fatal(err)
	}
	dir := o.t.TempDir()
	write := func(file, kind string, der []byte) string {
		path := filepath.Join(dir, file)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			o.t.Fatal(err)
		}
		return path
	}
	args := []string{"secret", "create", "tls", name, "--cert", write("cert.pem", "CERTIFICATE", der), "--key", write("key.pem", "PRIVATE KEY", pkcs8)}
	if ca != nil {
		args = append(args, "--ca", write("ca.pem", "CERTIFICATE", ca.Certificate[0]))
	}
	o.d.isthmus(o.t, "east", append(args, flags...)...)
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		o.t.Fatal(err)
	}
	o.roots.AddCert(leaf)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// client makes connections to the gateway, whatever host is asked for.
func (o *outsider) client(own *tls.Certificate) *http.Client {
	config := &tls.Config{RootCAs: o.roots.Clone()}
	if own != nil {
		config.Certificates = []tls.Certificate{*own}
	}
	return &http.Client{
		Timeout:       30 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			return (&net.Dialer{}).DialContext(ctx, network, o.at[port])
		}},
	}
}

// get sends one request on a connection of its own and gives the answer in a line.
func (o *outsider) get(url string, headers http.Header, own *tls.Certificate) string {
	client := o.client(own)
	defer client.CloseIdleConnections()
	return oneReply(client, url, headers)
}

func oneReply(client *http.Client, url string, headers http.Header) string {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	for name, values := range headers {
		request.Header[name] = values
	}
	request.Host = headers.Get("Host")
	reply, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	if to := reply.Header.Get("Location"); to != "" {
		return fmt.Sprintf("%d to %s", reply.StatusCode, to)
	}
	return fmt.Sprintf("%d %s", reply.StatusCode, body)
}

// want says what was answered in the place of what should have been; nothing if it was.
func (o *outsider) want(url string, own *tls.Certificate, part string) string {
	if got := o.get(url, nil, own); !strings.Contains(got, part) {
		return fmt.Sprintf("%s: %s, want %s", url, got, part)
	}
	return ""
}
