//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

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
