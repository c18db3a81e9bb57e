//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// playPorts runs the programs of TestProxyPorts.
func playPorts(role string, args []string) error {
	switch role {
	case "ports-server": // reports the pod's listening ports on each port in args
		failed := make(chan error)
		for _, port := range args {
			go func() {
				failed <- http.ListenAndServe(":"+port, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					listening, _ := podSockets()
					fmt.Fprint(w, strings.Join(listening, " "))
				}))
			}()
		}
		return <-failed
	case "ports-dialer": // holds one connection to each port of the proxy, here and in the pod args[0]
		return dialProxyPorts(args[0])
	}
	return fmt.Errorf("no role %s", role)
}

// podSockets returns the listening TCP ports of this network namespace, and the number of its open connections.
func podSockets() (listening []string, open int) {
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(file)
		for line := range strings.Lines(string(table)) {
			switch f := strings.Fields(line); f[3] {
			case "0A":
				port, _ := strconv.ParseUint(f[1][strings.IndexByte(f[1], ':')+1:], 16, 16)
				listening = append(listening, fmt.Sprint(port))
			case "01":
				open++
			}
		}
	}
	slices.Sort(listening)
	return slices.Compact(listening), open
}

// dialProxyPorts sends a line to every port that a proxy listens on, and waits until the peer closes the connection.
// A port that loops keeps the connection open until its listener is full.
func dialProxyPorts(remote string) error {
	ports, _ := podSockets()
	if !slices.Contains(ports, "15001") || !slices.Contains(ports, "15006") {
		return fmt.Errorf("the sidecar listens on %v", ports)
	}
	outward, err := net.Dial("udp", remote+":9")
	if err != nil {
		return err
	}
	own := outward.LocalAddr().(*net.UDPAddr).IP.String()
	var errs []error
	for _, host := range []string{"127.0.0.1", "127.0.0.2", own, remote} {
		for _, port := range ports {
			conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
			if err != nil {
				continue // it does not listen on that address
			}
			_, _ = io.WriteString(conn, "\x00\x01x\r\n\r\n") // malformed in HTTP and in DNS
			_ = conn.SetReadDeadline(time.Now().Add(30 * time.Second))
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				errs = append(errs, fmt.Errorf("%s:%s keeps the connection open", host, port))
			}
			conn.Close()
		}
	}
	return errors.Join(errs...)
}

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
