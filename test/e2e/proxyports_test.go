//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestProxyPorts runs workloads in PERMISSIVE mode, the default on Kubernetes, behind real redirect rules.
func TestProxyPorts(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "1", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	d.apply(t, "east", security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}")+
		security("PeerAuthentication", "shop", "open", "{selector: {matchLabels: {kind: open}}, portLevelMtls: {9000: {mode: STRICT}}}")+
		security("PeerAuthentication", "shop", "strict", "{selector: {matchLabels: {kind: strict}}, mtls: {mode: STRICT}, portLevelMtls: {9000: {mode: PERMISSIVE}}}"))
	pods := map[string]string{}
	for _, kind := range []string{"open", "strict"} {
		d.workload(t, "east", "ports-server", "--name", kind, "-n", "shop", "--label", "kind="+kind, "--", self, "9000", "9001")
		eventually(t, time.Minute, func() string { return d.try(t, "east", "", "get", "workloadentry", kind, "-n", "shop").stderr })
		pods[kind] = podAddress(t, d, "east", kind)
	}

	t.Run("portLevelMtls applies to ports that no Service names", func(t *testing.T) {
		const script = `import sys, urllib.request
for address in sys.argv[1:]:
    try: print(urllib.request.urlopen("http://" + address, timeout=20).status)
    except OSError: print("closed")`
		eventually(t, time.Minute, func() string {
			r := d.once(t, "east", "plaintext", "", "python3", "-c", script, pods["open"]+":9000", pods["open"]+":9001", pods["strict"]+":9000", pods["strict"]+":9001")
			if want := "closed\n200\n200\nclosed\n"; r.stdout != want {
				return fmt.Sprintf("got %q, want %q: %s", r.stdout, want, r.stderr)
			}
			return ""
		})
	})

	t.Run("no port of the proxy leads back to the proxy", func(t *testing.T) {
		// A Service whose targetPort is the sidecar's is a second way into the loop.
		for _, service := range []string{"", "{apiVersion: v1, kind: Service, metadata: {name: loop, namespace: shop}, spec: {selector: {kind: open}, ports: [{name: tcp, port: 15006}]}}"} {
			if service != "" {
				d.apply(t, "east", service)
			}
			if r := d.once(t, "east", "dialer", "ports-dialer", self, pods["open"]); r.code != 0 {
				t.Fatalf("exit code %d: %s", r.code, r.stderr)
			}
			accepted := 0
			for _, n := range d.envoyCounters(t, d.cluster(t, "east"), "open", `^listener\.[0-9.]*_15006\.downstream_cx_total$`) {
				accepted += n
			}
			if accepted == 0 || accepted > 200 {
				t.Fatalf("the server's sidecar accepted %d connections, want a few", accepted)
			}
		}
	})
}
