//go:build long || !tier

package e2e

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	bridgedService = `
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {selector: {app: web}, ports:
  [{name: http, port: 8000}, {name: tcp, port: 8001}, {name: any, port: 8002}, {name: grpc, port: 8003}]}}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: web, namespace: shop,
  annotations: {isthmus.dev/export-to: "east,west", isthmus.dev/require-sidecar: "true"}}}
---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web, namespace: shop},
  spec: {host: web, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}}
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: shop}, spec: {mtls: {mode: STRICT}}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: good, namespace: shop},
  spec: {rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/good]}}]}]}}`
	bridgedEntry = `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry,
  metadata: {name: old, namespace: shop, annotations: {isthmus.dev/proxy: istio}},
  spec: {address: 10.244.0.1, serviceAccount: web, labels: {app: web, version: old}}}`
	// onlyOld keeps the client from the slots of moved pods.
	onlyOld = `
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web, namespace: shop},
  spec: {host: web, subsets: [{name: old, labels: {version: old}}]}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web, namespace: shop}, spec: {hosts: [web],
  http: [{route: [{destination: {host: web, subset: old}}]}], tcp: [{route: [{destination: {host: web, subset: old}}]}]}}`
	istioGatewayPort = "15444"
)

// TestBridgeToIstio calls west from east. Go stands in for Istio's east-west gateway and sidecar there.
func TestBridgeToIstio(t *testing.T) {
	t.Parallel()
	d, dir, ca := up(t, "--clusters", "2", "--no-app"), t.TempDir(), newIstioCA(t)
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, _, _ := strings.Cut(d.cluster(t, "west").Gateway, ":")
	configure := func(cluster, more string) {
		d.apply(t, cluster, fmt.Sprintf(istioSettings, fmt.Sprintf("{global: true, trustIstio: {cluster.local: [%q]}, "+
			"istioGateways: {west: ['%s:%s']}, %s}", ca.pem, host, istioGatewayPort, more)))
	}
	serve := func(cluster string) *stranger {
		s := d.workload(t, cluster, "istio-cluster", "--name", "new", "-n", "shop", "--service-account", "web", "--label", "app=web",
			"--drain", "1s", "--", program(t), cluster)
		s.says(t, "ready")
		return s
	}
	pod := clientPod{d, "east"}
	write("pair.pem", ca.issue(t, "cluster.local", "impostor"))
	write("subset-", []byte("127.0.0.1"))
	d.machine(t, "west", "istio-cluster", "istio", dir)
	for _, cluster := range []string{"east", "west"} {
		configure(cluster, "meshClusters: [east, west]")
		d.apply(t, cluster, bridgedService)
	}
	d.apply(t, "west", bridgedEntry)
	d.workload(t, "east", "", "--name", clientPodName, "-n", "shop", "--service-account", "good", "--drain", "1s",
		"--", "sh", "-c", "echo ready; exec sleep 3600").says(t, "ready")
	eventually(t, time.Minute, func() string {
		if got, err := pod.curl(t, "http://web.shop:8000"); !strings.Contains(got, "upstream connect error") {
			return fmt.Sprintf("a server with another account: got %q, %v; want a connection error", got, err)
		}
		return ""
	})
	write("pair.pem", ca.issue(t, "cluster.local", "web"))
	everyPortReaches(t, pod, "Istio's pod", "istio")

	local := serve("east")
	everyPortReaches(t, pod, "a local pod comes first", "east")
	local.end(t, syscall.SIGTERM)
	everyPortReaches(t, pod, "failover", "istio")

	serve("west")
	var entry struct{ Spec struct{ Address string } }
	decode(t, "the entry", d.isthmus(t, "west", "get", "workloadentry", "new", "-n", "shop", "-o", "json"), &entry)
	write("subset-old", []byte(entry.Spec.Address))
	d.apply(t, "east", onlyOld)
	everyPortReaches(t, pod, "Istio's gateway chooses a moved pod", "west")
	configure("west", "")
	everyPortReaches(t, pod, "its policy without meshClusters", "")

	d.isthmus(t, "east", "delete", "virtualservice", "web", "-n", "shop")
	d.isthmus(t, "west", "delete", "workloadentry", "old", "-n", "shop")
	for _, cluster := range []string{"east", "west"} {
		d.apply(t, cluster, fmt.Sprintf(istioSettings, "{global: true, meshClusters: [east, west]}"))
	}
	everyPortReaches(t, pod, "after the move", "west")
}

// everyPortReaches waits until one server gets all calls of each protocol. With an empty name, all must fail.
func everyPortReaches(t *testing.T, pod clientPod, stage, server string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		for range 3 {
			for port, version := range map[int]string{8000: "--http1.1", 8001: "--http1.1", 8002: "--http1.1", 8003: "--http2-prior-knowledge"} {
				got, err := pod.curl(t, "--fail", version, fmt.Sprint("http://web.shop:", port))
				if (err != nil) != (server == "") || err == nil && got != server {
					return fmt.Sprintf("%s, port %d: got %q, %v; want %q", stage, port, got, err, server)
				}
			}
		}
		// One line, so that the server reads all of it. Unread bytes turn its close into a reset, which can discard the response.
		got, err := pod.converse(t, "web.shop:8002", strings.Repeat("\x00\x01", 14)+"\r\n")
		if strings.Contains(got, "400") != (server != "") {
			return fmt.Sprintf("%s, opaque bytes: got %q, %v", stage, got, err)
		}
		return ""
	})
}

// playIstioCluster responds with its first argument. Given a directory too, it is also Istio's sidecar and east-west gateway.
func playIstioCluster(args []string) error {
	server := &http.Server{Protocols: new(http.Protocols)}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, args[0]) })
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	failed := make(chan error)
	for port := 8000; port <= 8003; port++ {
		l, err := net.Listen("tcp4", fmt.Sprint(":", port))
		if err != nil {
			return err
		}
		if len(args) > 1 {
			l = istioSidecar{l, filepath.Join(args[1], "pair.pem")}
		}
		go func() { failed <- server.Serve(l) }()
	}
	if len(args) == 1 {
		fmt.Println("ready")
		return <-failed
	}
	gateway, err := net.Listen("tcp4", ":"+istioGatewayPort)
	for err == nil {
		var c net.Conn
		if c, err = gateway.Accept(); err == nil {
			go autoPassthrough(c, args[1])
		}
	}
	return err
}

// istioSidecar terminates mTLS and hides that, so that the HTTP server detects the version as Istio does.
type istioSidecar struct {
	net.Listener
	pair string
}

func (l istioSidecar) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	load := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(l.pair, l.pair)
		return &pair, err
	}
	return struct{ net.Conn }{tls.Server(c, &tls.Config{ClientAuth: tls.RequireAnyClientCert, GetCertificate: load})}, err
}

// helloReader records what a TLS server reads, and discards what it writes.
type helloReader struct {
	net.Conn
	seen bytes.Buffer
}

func (r *helloReader) Read(b []byte) (int, error)  { return io.TeeReader(r.Conn, &r.seen).Read(b) }
func (r *helloReader) Write(b []byte) (int, error) { return len(b), nil }

// autoPassthrough forwards a connection with Istio's SNI and ALPN to the address in the directory's file for its subset.
func autoPassthrough(c net.Conn, dir string) {
	defer func() { _ = c.Close() }()
	var hello tls.ClientHelloInfo
	reader := &helloReader{Conn: c}
	_ = tls.Server(reader, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		hello = *h
		return nil, errors.ErrUnsupported
	}}).Handshake()
	name := strings.Split(hello.ServerName, "_.")
	if len(name) != 4 || name[0] != "outbound" || name[3] != "web.shop.svc.cluster.local" || !slices.Contains(hello.SupportedProtos, "istio") {
		return
	}
	address, err := os.ReadFile(filepath.Join(dir, "subset-"+name[2]))
	if err != nil {
		return
	}
	pod, err := net.Dial("tcp4", net.JoinHostPort(string(address), name[1]))
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(pod, io.MultiReader(&reader.seen, c))
		_ = pod.Close()
	}()
	_, _ = io.Copy(c, pod)
}
