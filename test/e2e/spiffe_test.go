//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
)

// playSPIFFE is what programs do that speak mTLS themselves, by go-spiffe as its documentation has it.
//
//	spiffe-server ADDRESS    tells each client who it is
//	spiffe-client HOST:PORT  prints who the server is and who that says is calling, and ends when that one's trust domain is
//	                         not to be trusted any more
func playSPIFFE(role string, args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	source, err := workloadapi.NewX509Source(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	peer := func(c *tls.Conn) spiffeid.ID {
		id, _ := spiffeid.FromURI(c.ConnectionState().PeerCertificates[0].URIs[0])
		return id
	}
	if role == "spiffe-server" {
		l, err := tls.Listen("tcp", args[0], tlsconfig.MTLSServerConfig(source, source, tlsconfig.AuthorizeAny()))
		if err != nil {
			return err
		}
		for {
			conn, err := l.Accept()
			if err != nil {
				return err
			}
			c := conn.(*tls.Conn)
			if c.HandshakeContext(ctx) == nil {
				fmt.Fprintln(c, "hello", peer(c))
			}
			_ = c.Close()
		}
	}
	var server spiffeid.ID
	for ; server.IsZero(); time.Sleep(50 * time.Millisecond) {
		c, err := tls.Dial("tcp", args[0], tlsconfig.MTLSClientConfig(source, source, tlsconfig.AuthorizeAny()))
		if err != nil {
			continue // it may not be there yet
		}
		if line, err := bufio.NewReader(c).ReadString('\n'); err == nil {
			server = peer(c)
			fmt.Print(server, " says ", line)
		}
		_ = c.Close()
	}
	for {
		if _, err := source.GetX509BundleForTrustDomain(server.TrustDomain()); err != nil {
			return nil
		}
		select {
		case <-source.Updated():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// TestWorkloadAPI: programs of two clusters that speak mTLS themselves know each other, with what they find at
// SPIFFE_ENDPOINT_SOCKET, until one of the clusters has left.
func TestWorkloadAPI(t *testing.T) {
	d := up(t, "--clusters", "2", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	d.workload(t, "west", "spiffe-server", "--name", "vault-1", "-n", "strangers", "--service", "vault", "--service-account", "vault",
		"--port", "tls:8443", "--export", "--", self, ":8443")
	client := d.workload(t, "east", "spiffe-client", "--name", "reader", "-n", "strangers", "--service-account", "reader",
		"--", self, "vault.strangers.svc.clusterset.local:8443")
	id := func(cluster, account string) string {
		return fmt.Sprintf("spiffe://%s.%s/ns/strangers/sa/%s", cluster, d.doc.Federation, account)
	}
	client.says(t, id("west", "vault")+" says hello "+id("east", "reader"))

	t.Setenv("SPIFFE_ENDPOINT_SOCKET", "unix:///elsewhere")
	for _, test := range []struct {
		why, want string
		args      []string
	}{
		{"a place of its own", "unix:///", nil},
		{"what the caller has", "unix:///elsewhere", []string{"--no-workload-api"}},
	} {
		r := d.try(t, "east", "", append(append([]string{"workload", "run", "--name", "env"}, test.args...), "--", "sh", "-c",
			`env | grep -c ^SPIFFE_ENDPOINT_SOCKET=; echo "$SPIFFE_ENDPOINT_SOCKET"; test -S "${SPIFFE_ENDPOINT_SOCKET#unix://}" && echo a socket`)...)
		if !strings.HasPrefix(r.stdout, "1\n"+test.want) || strings.Contains(r.stdout, "a socket") == (test.args != nil) {
			t.Errorf("%s: %q, want one variable that begins with %q\n%s", test.why, r.stdout, test.want, r.stderr)
		}
	}
	d.isthmus(t, "west", "cluster", "leave")
	select {
	case <-client.done:
		if code := client.cmd.ProcessState.ExitCode(); code != 0 {
			t.Errorf("the client ended with %d\n%s", code, client.output())
		}
	case <-time.After(30 * time.Second):
		t.Errorf("the client trusts a cluster that has left\n%s", client.output())
	}
}
