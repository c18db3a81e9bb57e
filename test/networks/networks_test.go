//go:build long

// Package networks tests a federation of real control planes behind firewalls and an HTTP proxy, in network namespaces.
package networks

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/sandbox/sandboxtest"
	"isthmus.dev/isthmus/internal/netns"
)

func TestMain(m *testing.M) { sandboxtest.Main(m) }

// The address of the network's bridge, where the HTTP proxy listens. Cluster n has 198.51.100.(10+n).
const proxyHost = "198.51.100.1"

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

type cluster struct {
	t                  *testing.T
	name, dir, address string
}

// background runs a program in a network namespace until the test ends, and returns the path of its log.
func background(t *testing.T, ns *netns.Namespace, env []string, program string, args ...string) string {
	t.Helper()
	log := must(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append([]string{"PATH=" + os.Getenv("PATH")}, env...), log, log
	if err := ns.Do(cmd.Start); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = cmd.Wait(), log.Close()
		if t.Failed() {
			t.Logf("%s %s:\n%s", program, args, must(os.ReadFile(log.Name()))(t))
		}
	})
	return log.Name()
}

// start runs a control plane whose federation port stands in for its gateway. input and output are nftables rules.
func start(t *testing.T, link *netns.Link, n int, name, input, output string, env ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, name: name, dir: must(os.MkdirTemp("", "net"))(t), address: fmt.Sprintf("198.51.100.%d", 10+n)}
	t.Cleanup(func() { _ = os.RemoveAll(c.dir) })
	node := must(link.AddNode(name, netip.MustParsePrefix(c.address+"/24"), netip.MustParsePrefix("10.244.0.1/24")))(t)
	nft := exec.CommandContext(t.Context(), "nft", "-f", "-")
	nft.Stderr, nft.Stdin = os.Stderr, strings.NewReader(fmt.Sprintf(`table ip firewall {
		chain in { type filter hook input priority 0; iif lo accept; ct state established accept; %s; }
		chain out { type filter hook output priority 0; oif lo accept; ct state established accept; %s; }
	}`, input, output))
	if err := node.Do(nft.Run); err != nil {
		t.Fatalf("install the firewall of %s with nft: %v", name, err)
	}
	background(t, node.Namespace, env, "../../bin/isthmus-controlplane",
		"--dir", c.dir+"/data", "--run", c.dir, "--federation-listen", c.gateway())
	c.await(".", "cluster", "status")
	return c
}

func (c *cluster) gateway() string { return c.address + ":15443" }

func (c *cluster) command(args ...string) *exec.Cmd {
	return exec.CommandContext(c.t.Context(), "../../bin/isthmus", append([]string{"--admin", c.dir + "/admin.sock"}, args...)...)
}

func (c *cluster) run(stdin string, args ...string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := c.command(args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s: isthmus %s: %v\n%s%s", c.name, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

// await repeats a command until it succeeds and its output matches.
func (c *cluster) await(pattern string, args ...string) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(500 * time.Millisecond) {
		out, err := c.command(args...).CombinedOutput()
		if err == nil && regexp.MustCompile(pattern).Match(out) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s: isthmus %s: %v, want %q in:\n%s", c.name, strings.Join(args, " "), err, pattern, out)
		}
	}
}

const exported = `
apiVersion: v1
kind: Service
metadata: {name: ledger, namespace: default}
spec: {selector: {app: ledger}, ports: [{name: http, port: 80}]}
---
apiVersion: multicluster.x-k8s.io/v1alpha1
kind: ServiceExport
metadata: {name: ledger, namespace: default}
`

func TestRestrictedNetworks(t *testing.T) {
	link := must(netns.NewLink(must(netns.New(nil))(t), netip.MustParsePrefix(proxyHost+"/24")))(t)
	config := filepath.Join(t.TempDir(), "tinyproxy.conf")
	settings := "Listen " + proxyHost + "\nPort 3128\nAllow 198.51.100.0/24\nConnectPort 15443\nBasicAuth mesh secret\nLogLevel Connect\n"
	if err := os.WriteFile(config, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	background(t, link.Namespace, nil, "../../.tools/tinyproxy", "-d", "-c", config)

	hub := start(t, link, 0, "hub", "accept", "accept")
	spoke := start(t, link, 1, "spoke", "ip saddr != "+hub.address+" drop", "ip daddr != "+hub.address+" drop")
	nat := start(t, link, 2, "nat", "drop", "accept")
	proxied := start(t, link, 3, "proxied", "drop", "ip daddr != "+proxyHost+" drop", "HTTPS_PROXY=http://mesh:secret@"+proxyHost+":3128")
	all := []*cluster{hub, spoke, nat, proxied}

	hub.run("", "cluster", "init", "hub", "--federation", "mesh.example.com", "--gateway", hub.gateway())
	hub.run(exported, "apply", "-f", "-")
	token := func(c *cluster) string { return hub.run("", "cluster", "token", "create", c.name, "--namespaces", "*") }
	spoke.run(token(spoke), "cluster", "join", "--token", "-", "--gateway", spoke.gateway())
	for _, c := range []*cluster{nat, proxied} {
		c.run(token(c), "cluster", "join", "--token", "-")
	}
	nat.run(exported, "apply", "-f", "-")

	connected := func() {
		for _, c := range all {
			c.await(`(?s)( ready .*){4}`, "cluster", "list")
			c.await(`ledger.*hub`, "service", "list", "-n", "default")
			c.await(`(?m)^ok +peers`, "check")
		}
	}
	connected()
	nat.await(`(?m)^warn +exports.*can only import`, "check")
	hub.run("", "trust", "rotate", "--soak", "1s", "--timeout", "2m")
	connected()
}
