//go:build guides

package checks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
)

// istioPage needs a cluster that runs Istio, so TestGuide does not run it.
const istioPage = "from-istio.md"

const istioShop = `
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {selector: {app: web},
  ports: [{name: http, port: 8080}, {name: grpc, port: 9090}, {name: tcp, port: 7000}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop},
  spec: {clusterIP: None, selector: {app: db}, ports: [{name: tcp, port: 7000}]}}
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: istio-system},
  spec: {mtls: {mode: STRICT}}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: good, namespace: shop},
  spec: {rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/good]}}]}]}}
`

// istioWorkload outlasts its DNS record when it stops, as the pod of a headless Service must in any mesh.
const istioWorkload = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: $name, namespace: shop}
spec:
  minReadySeconds: 5
  selector: {matchLabels: {app: $name}}
  template:
    metadata: {labels: {app: $name$labels}, annotations: {patch: $patch}}
    spec:
      serviceAccountName: $account
      containers:
      - name: echo
        image: isthmus.local/echo:1
        resources: {requests: {cpu: 30m}}
        env: [{name: CLUSTER, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
        lifecycle: {preStop: {sleep: {seconds: 15}}}
`

var istioURLs = []string{"http://web.shop:8080/", "grpc://web.shop:9090", "tcp://web.shop:7000", "tcp://db.shop:7000"}

// TestMoveFromIstio runs the page against the stand-in. An allowed and a denied client in each mesh call every kind of port,
// while both servers move to Isthmus and back, and the root CA rotates.
func TestMoveFromIstio(t *testing.T) {
	c := clusters[0]
	command, _ := pageCommand(t, istioPage, "")
	c.kubectl(t, "apply", "--server-side", "-f", istioCRDs(t))
	t.Cleanup(func() { c.kubectl(t, "delete", "--ignore-not-found", "-f", istioCRDs(t)) })
	t.Cleanup(func() { c.removeReplaced(t) })
	c.apply(t, "shop", "{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {istio-injection: enabled}}}")
	c.standIn(t, "web", "db", "good", "other")
	c.diagnoseOnFailure(t)
	c.apply(t, "shop", istioShop)
	deploy := func(labels string, accounts map[string]string) {
		for name, account := range accounts {
			c.apply(t, "shop", istioWorkload, "$name", name, "$account", account, "$labels", labels,
				"$patch", quote(t, fmt.Sprintf(standInPatch, account)))
		}
		for name := range accounts {
			c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/"+name, "--timeout", "5m")
		}
	}
	deploy("", map[string]string{"web": "web", "db": "db", "istio-good": "good", "istio-other": "other"})

	at := runWithCheckpoints(t, command)
	var ends []func()
	at("trusted", func() {
		deploy(`, sidecar.istio.io/inject: "false", isthmus.dev/inject: enabled`, map[string]string{"our-good": "good", "our-other": "other"})
		ends = append(ends, c.capturePlaintext(t))
		for _, url := range istioURLs {
			for _, mesh := range []string{"istio", "our"} {
				ends = append(ends, c.loadDuringMove(t, mesh+"-good", url, true), c.loadDuringMove(t, mesh+"-other", url, false))
			}
		}
	})
	at("moved", func() { // the stand-in ignores the label, but Istio sends plaintext without it
		out := c.kubectl(t, "-n", "shop", "get", "pods", "-l", "isthmus.dev/inject=enabled,security.istio.io/tlsMode!=istio", "-o", "name")
		if out != "" {
			t.Errorf("pods with our sidecar lack Istio's label: %s", out)
		}
	})
	at("moved-back", func() {
		for i := range ends {
			ends[len(ends)-1-i]()
		}
	})
}

// loadDuringMove starts a load. An allowed client must reach three pods: Istio's, ours, and Istio's again.
func (c *cluster) loadDuringMove(t *testing.T, client, url string, allowed bool) (finish func()) {
	t.Helper()
	rate := map[bool]int{true: 5, false: 1}[allowed]
	end := c.loggedLoad(t, io.Discard, client, rate, "--for", "30m", url)
	return func() {
		t.Helper()
		result := end()
		var served struct{ Clusters map[string]int }
		err := json.Unmarshal([]byte(result.text), &served)
		if allowed {
			t.Logf("figure: %s to %s: %s", client, url, result.text)
		}
		if err != nil || allowed && (result.Failed > 0 || len(served.Clusters) < 3) || !allowed && result.Failed < result.Sent {
			t.Errorf("%s to %s: %d of %d requests failed, and these pods served the rest: %v %v",
				client, url, result.Failed, result.Sent, served.Clusters, err)
		}
	}
}

// countPlaintext reads the node's packets until its input ends. It counts those with data on the application's ports.
// Its argument lists addresses to ignore.
const countPlaintext = `
import json, select, socket, struct, sys
wire, n = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3)), {"All": 0, "Plain": 0, "Control": 0}
print(flush=True)
while wire in select.select([wire, sys.stdin], [], [])[0]:
    p = wire.recv(1 << 16)
    if len(p) < 40 or p[0] != 0x45 or p[9] != 6 or not {7000, 8080, 9090} & set(struct.unpack("!HH", p[20:24])):
        continue
    if {socket.inet_ntoa(p[12:16]), socket.inet_ntoa(p[16:20])} & set(sys.argv[1].split()):
        continue
    if data := p[20 + (p[32] >> 4) * 4:]:
        plain = any(text in data for text in (b"HTTP/1.1", b"HTTP/2.0", b"protocol"))
        n["Control" if b"/control" in data else "Plain" if plain else "All"] += 1
print(json.dumps(n))
`

// capturePlaintext watches every node. A request from a node itself proves that the capture recognizes plaintext.
func (c *cluster) capturePlaintext(t *testing.T) (finish func()) {
	t.Helper()
	server := c.kubectl(t, "-n", "shop", "get", "pods", "-l", "app=web", "-o", "jsonpath={.items[0].status.podIP}")
	dns := c.kubectl(t, "-n", "kube-system", "get", "pods", "-o", "jsonpath={.items[*].status.podIP}") // CoreDNS is probed on port 8080
	var ends []func()
	for _, node := range c.Nodes {
		onNode := []string{"exec", "--name", c.lab, c.Name + "/" + node.Name, "--"}
		capture := exec.CommandContext(t.Context(), os.Getenv("KUBELAB"), append(onNode, "python3", "-c", countPlaintext, dns)...)
		capture.Stderr = os.Stderr
		input, err := capture.StdinPipe()
		output, err2 := capture.StdoutPipe()
		if err := errors.Join(err, err2, capture.Start()); err != nil {
			t.Fatal(err)
		}
		if _, err := output.Read(make([]byte, 1)); err != nil {
			t.Fatalf("the capture did not start: %v", err)
		}
		if out, err := kubelab(append(onNode, "curl", "-sSf", "--noproxy", "*", "-m", "5", "http://"+server+":8080/control")...); err == nil {
			t.Errorf("a client without a sidecar was served: %s", out)
		}
		ends = append(ends, func() {
			var packets struct{ All, Plain, Control int }
			closed := input.Close()
			out, err := io.ReadAll(output)
			t.Logf("figure: packets on %s: %s", node.Name, bytes.TrimSpace(out))
			if err = errors.Join(closed, err, capture.Wait(), json.Unmarshal(out, &packets)); err != nil || packets.Plain > 0 ||
				packets.Control == 0 || packets.All == 0 {
				t.Errorf("packets on %s: %+v, %v; want some of the control and of mTLS, and no plaintext", node.Name, packets, err)
			}
		})
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}
