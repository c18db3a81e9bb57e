//go:build e2e

package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// playHabit are programs with habits that a proxy in between easily breaks. Servers listen on args[0], clients call it;
// a client prints what it saw.
//
//	tls-server, tls-client          TLS of the application's own; args[1] is the file of its certificate
//	names                           args are names with types of records, NAME/TYPE: what the pod's resolver says of each
func playHabit(role string, args []string) error {
	switch role {
	case "tls-server":
		return tlsServer(args[0], args[1])
	case "tls-client":
		trusted, err := os.ReadFile(args[1])
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(trusted)
		client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		reply, err := client.Get("https://" + args[0] + "/")
		if err != nil {
			return err
		}
		fmt.Println(reply.StatusCode, reply.TLS.PeerCertificates[0].Subject.CommonName)
		return reply.Body.Close()
	case "names":
		for _, question := range args {
			fmt.Println(question, resolve(question))
		}
		return nil
	}
	return fmt.Errorf("no role %q", role)
}

func accept(address string, serve func(net.Conn)) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			serve(c)
		}()
	}
}

// tlsServer serves with a certificate that it makes for its clusterset host and writes to a file.
func tlsServer(address, file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	shape := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "the application's own"}, DNSNames: []string{"vault.strangers.svc.clusterset.local"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, shape, shape, key.Public(), key)
	if err != nil {
		return err
	}
	l, err := tls.Listen("tcp", address, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644); err != nil {
		return err
	}
	return http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "secret") }))
}

// resolve asks the server that resolv.conf(5) names, as any program does.
func resolve(question string) string {
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		return err.Error()
	}
	name, kind, _ := strings.Cut(question, "/")
	m := new(dns.Msg)
	m.SetQuestion(dns.Fqdn(name), dns.StringToType[kind])
	reply, err := dns.Exchange(m, net.JoinHostPort(conf.Servers[0], conf.Port))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(dns.RcodeToString[reply.Rcode], " ", len(reply.Answer))
}

// TestHabits: programs do over the mesh what they do without one, from the server's own cluster and from another.
func TestHabits(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	certificate := filepath.Join(t.TempDir(), "certificate.pem")
	for _, tc := range []struct {
		why, service, port, role string
		args                     []string
		want                     string
	}{
		{"TLS of the application's own", "vault", "main:8443:tcp", "tls", []string{certificate}, "200 the application's own\n"},
	} {
		t.Run(tc.why, func(t *testing.T) {
			number := strings.Split(tc.port, ":")[1]
			server := d.workload(t, "west", tc.role+"-server", append([]string{"--name", tc.service + "-1", "-n", "strangers",
				"--service", tc.service, "--port", tc.port, "--export", "--", self, "0.0.0.0:" + number}, tc.args...)...)
			for _, from := range []string{"west", "east"} {
				argv := append([]string{self, tc.service + ".strangers.svc.clusterset.local:" + number}, tc.args...)
				eventually(t, 60*time.Second, func() string {
					r := d.once(t, from, tc.service+"-client", tc.role+"-client", argv...)
					if r.code != 0 || r.stdout != tc.want {
						return fmt.Sprintf("from %s: exit %d, got %q, want %q\n%s\nserver: %s", from, r.code, r.stdout, tc.want, r.stderr, server.output())
					}
					return ""
				})
			}
		})
	}
	t.Run("names as resolvers ask for them", func(t *testing.T) { asksForNames(t, d, self) })
}

// asksForNames: what is not there is told apart from what has no record of that type. A resolver that is told that a name
// does not exist gives up for every type.
func asksForNames(t *testing.T, d *demo, self string) {
	d.apply(t, "west", "apiVersion: v1\nkind: Service\nmetadata: {name: named, namespace: shop}\n"+
		"spec: {ports: [{name: http, port: 8080}], selector: {app: named}}\n")
	const host = "named.shop.svc.cluster.local"
	questions := []struct{ question, want string }{
		{host + "/A", "NOERROR 1"},
		{strings.ToUpper(host) + "/A", "NOERROR 1"},
		{host + "/AAAA", "NOERROR 0"},
		{host + "/SRV", "NOERROR 0"},
		{host + "/HTTPS", "NOERROR 0"},
		{"named/A", "NOERROR 1"},
		{"named.shop/A", "NOERROR 1"},
		{"named.shop.svc/A", "NOERROR 1"},
		{host + ".shop.svc.cluster.local/A", "NXDOMAIN 0"}, // what a search list makes of it
		{"_http._tcp." + host + "/SRV", "NXDOMAIN 0"},
		{"named-1." + host + "/A", "NXDOMAIN 0"},
		{"nothing.shop.svc.clusterset.local/A", "NXDOMAIN 0"},
	}
	argv, want := []string{self}, new(bytes.Buffer)
	for _, q := range questions {
		argv = append(argv, q.question)
		fmt.Fprintln(want, q.question, q.want)
	}
	eventually(t, 30*time.Second, func() string {
		r := d.once(t, "west", "names", "names", argv...)
		if r.code != 0 || r.stdout != want.String() {
			return fmt.Sprintf("exit %d, got\n%s\nwant\n%s\n%s", r.code, r.stdout, want, r.stderr)
		}
		return ""
	})
}
