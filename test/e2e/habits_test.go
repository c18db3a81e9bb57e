//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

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
