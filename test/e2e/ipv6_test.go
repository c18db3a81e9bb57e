//go:build long

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

// westOnly exports west's reviews under two names. Each request to far-tcp opens a new connection to west's gateway.
const westOnly = `
apiVersion: v1
kind: Service
metadata: {name: far-tcp, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: tcp, port: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: far-tcp, namespace: shop}
---
apiVersion: v1
kind: Service
metadata: {name: far-http, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 8080}]}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: far-http, namespace: shop}`

const denyByAddress = `
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: by-address, namespace: isthmus-system}
spec:
  selector: {matchLabels: {istio: ingressgateway}}
  action: DENY
  rules:
  - {to: [{operation: {hosts: [no-ipv4]}}], from: [{source: {ipBlocks: [0.0.0.0/1, 128.0.0.0/1]}}]}
  - {to: [{operation: {hosts: [no-ipv6]}}], from: [{source: {ipBlocks: ["fd00::12"]}}]}
  - {to: [{operation: {hosts: [no-remote-ipv6]}}], from: [{source: {remoteIpBlocks: ["fd00::/64"]}}]}`

const enableIPv6 = "echo 0 >/proc/sys/net/ipv6/conf/all/disable_ipv6; "

// TestIPv6AtGateways gives the demo's nodes IPv6, then moves west's gateway to it, and last gives east's pods IPv6.
func TestIPv6AtGateways(t *testing.T) {
	d := up(t, "--clusters", "2")
	inNetworkOf(t, d.nodePID(t, "east"), enableIPv6+"echo 1 >/proc/sys/net/ipv6/conf/all/forwarding; "+
		"ip address add fd00::11/64 dev eth0 nodad; ip address add fd00:11::1/64 dev pods0 nodad")
	inNetworkOf(t, d.nodePID(t, "west"), enableIPv6+"ip address add fd00::12/64 dev eth0 nodad; ip route add fd00:11::/64 via fd00::11")
	d.fault(t, "restart", "west/gateway")
	d.fault(t, "restart", "east/ingress")
	decode(t, "demo status", run(t, "", "demo", "status", "--dir", d.dir, "-o", "json").stdout, &d.doc)
	d.apply(t, "west", westOnly)
	served := func() string {
		if got := d.call(t, "east", "far-tcp"+domain+":8080", "--count", "40", "--protocol", "http"); got.ByCode["200"] != 40 {
			return got.String()
		}
		return ""
	}
	eventually(t, time.Minute, served)

	d.moveWest(t, d.cluster(t, "west").Gateway, "[fd00::12]:15443")
	if why := served(); why != "" {
		t.Errorf("with an IPv6 address that sidecars cannot use: %s", why)
	}
	d.awaitIPv6Check(t, "")

	d.moveWest(t, "[fd00::12]:15443")
	d.awaitIPv6Check(t, "fail")
	d.expose(t, "far-http"+domain) // the ingress gateway has the node's IPv6
	ingressTellsFamiliesApart(t, d)

	for i, p := range d.processes(t) {
		if p.comm == envoyComm && strings.HasPrefix(p.component, "east/") && p.component != "east/gateway" && p.component != "east/ingress" {
			address := fmt.Sprintf("fd00:11::1:%x/64", i)
			inNetworkOf(t, p.pid, enableIPv6+"ip address add "+address+" dev eth0 nodad; ip route add default via fd00:11::1")
		}
	}
	d.awaitIPv6Check(t, "ok")
	eventually(t, time.Minute, served)
}

func ingressTellsFamiliesApart(t *testing.T, d *demo) {
	t.Helper()
	d.apply(t, "east", denyByAddress)
	ipv4, _, _ := strings.Cut(d.cluster(t, "east").Gateway, ":")
	eventually(t, time.Minute, func() string {
		for at, want := range map[string]string{ipv4: "403 200 200 ", "[fd00::11]": "200 403 403 "} {
			got := inNetworkOf(t, d.nodePID(t, "west"), "for host in no-ipv4 no-ipv6 no-remote-ipv6; do "+
				`curl -q -g -s --noproxy '*' -m 10 -o /dev/null -w '%{http_code} ' -H "Host: $host" 'http://`+at+`/' || true; done`)
			if got != want {
				return fmt.Sprintf("responses at %s: %q, want %q", at, got, want)
			}
		}
		return ""
	})
}

// moveWest sets west's gateway addresses, and waits until east's proxies have them.
func (d *demo) moveWest(t *testing.T, addresses ...string) {
	t.Helper()
	d.isthmus(t, "west", append([]string{"cluster", "set-gateway"}, addresses...)...)
	eventually(t, time.Minute, func() string {
		var list struct {
			Items []struct {
				Name     string
				Gateways []string
			}
		}
		decode(t, "cluster list", d.isthmus(t, "east", "cluster", "list", "-o", "json"), &list)
		for _, m := range list.Items {
			if m.Name == "west" && len(m.Gateways) == len(addresses) {
				return ""
			}
		}
		return fmt.Sprintf("east has %v, want west at %v", list.Items, addresses)
	})
	d.delivered(t, "east", "east")
}

// awaitIPv6Check waits until east's check gateway-ipv6 has a status, which is empty if there is no such check.
func (d *demo) awaitIPv6Check(t *testing.T, want string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		if status, message := d.checked(t, "east", "gateway-ipv6"); status != want {
			return fmt.Sprintf("gateway-ipv6 is %q, want %q: %s", status, want, message)
		}
		return ""
	})
}

// inNetworkOf runs a shell script in the network namespace of one of the demo's processes, and returns its output.
func inNetworkOf(t *testing.T, pid int, script string) string {
	t.Helper()
	args := []string{"--target", strconv.Itoa(pid), "--net"}
	if os.Geteuid() != 0 { // the demo's user namespace owns the network
		args = append(args, "--user", "--preserve-credentials")
	}
	out, err := exec.CommandContext(t.Context(), "nsenter", append(args, "sh", "-ec", script)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
