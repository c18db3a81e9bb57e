package xdsproxy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/envoy/locate"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
	"isthmus.dev/isthmus/xds/xdsname"
)

const (
	serverName   = "partner.example.com"
	clientFiles  = "mode: MUTUAL, sni: " + serverName + ", clientCertificate: /etc/certs/tls.crt, privateKey: /etc/certs/tls.key, "
	verifiedTLS  = "tls: {" + clientFiles + "caCertificates: /etc/certs/ca.crt}"
	failedResult = "failed"
)

// translated returns the clusters that the control plane builds for the traffic policies of hosts. Each has the endpoint
// server, and a listener on a Unix socket in dir that is named after the host.
func translated(t *testing.T, policies map[string]string, server netip.AddrPort, dir string) (out xds.State) {
	updates := []mesh.Update{mesh.SetTrust{Trust: &mesh.Trust{Federation: proxytest.Federation, Self: "east", Members: []mesh.Member{{Name: "east"}}}}}
	for _, s := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: s})
	}
	vips, vip := map[mesh.Host]netip.Addr{}, netip.MustParseAddr("240.240.0.1")
	for name, policy := range policies {
		objects, findings := config.Decode([]config.File{{Data: fmt.Appendf(nil, `
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: %[1]s}
spec: {hosts: [%[1]s.example.com], resolution: STATIC, ports: [{number: 80, name: tcp}], endpoints: [{address: 192.0.2.1}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: %[1]s}
spec: {host: %[1]s.example.com, workloadSelector: {matchLabels: {app: web}}, trafficPolicy: {%[2]s}}
`, name, policy)}}, "shop")
		if config.HasError(findings) {
			t.Fatal(findings)
		}
		for _, o := range objects {
			updates = append(updates, mesh.SetObject{Name: o.ID(), Value: o.Value})
		}
		vips[mesh.Host(name+".example.com")], vip = vip, vip.Next()
	}
	updates = append(updates, mesh.SetVIPs{VIPs: vips}, mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "web"}, Labels: map[string]string{"app": "web"}, Address: netip.MustParseAddr("10.0.0.1")}})
	settings := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	updates = append(updates, mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Open: true}}}) // Kubernetes
	plan := build.From(world.Folded{}.Apply(updates...).Snapshot(), translate.Options{})
	all, _ := plan.For(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}, build.Own{})
	for name := range policies {
		cluster, ok := all.Get(xds.ClusterType, "outbound|80||"+name+".example.com")
		if !ok {
			t.Fatalf("host %s has no cluster", name)
		}
		endpoints := proxytest.Assignment(cluster.Name, &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: server.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(server.Port())},
		}}})
		proxy := proxytest.Must(anypb.New(&tcpv3.TcpProxy{StatPrefix: name, ClusterSpecifier: &tcpv3.TcpProxy_Cluster{Cluster: cluster.Name}}))(t)
		listener := &listenerv3.Listener{
			Name: name, Address: &corev3.Address{Address: &corev3.Address_Pipe{Pipe: &corev3.Pipe{Path: filepath.Join(dir, name)}}},
			FilterChains: []*listenerv3.FilterChain{{Filters: []*listenerv3.Filter{{Name: "tcp", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: proxy}}}}},
		}
		out = out.Apply(xds.ClusterType, []xds.Resource{cluster}, nil).
			Apply(xds.EndpointType, []xds.Resource{proxytest.Must(xds.New(cluster.Name, endpoints))(t)}, nil).
			Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(name, listener))(t)}, nil)
	}
	return out
}

// fixedADS serves one configuration unchanged. It acts as the control plane, and as an agent that knows no file secrets.
type fixedADS struct {
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	state xds.State
}

func (f fixedADS) DeltaAggregatedResources(s stream.ServerStream) error {
	return stream.Serve(s, stream.Source{State: func() (xds.State, bool) { return f.state, true }})
}

func serveADS(t *testing.T, socket string, ads discoveryv3.AggregatedDiscoveryServiceServer) {
	server, listener := grpc.NewServer(stream.ServerOptions()...), proxytest.Must(net.Listen("unix", socket))(t)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, ads)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
}

// localPlane is the identity and the Envoy supervisor of an agent whose control plane is on a Unix socket.
type localPlane struct {
	*fakeIdentity
	socket string
}

func (localPlane) Rotated() <-chan struct{}                { return nil }
func (localPlane) PID() int64                              { return 1 }
func (localPlane) CheckVersion(*corev3.BuildVersion) error { return nil }
func (l localPlane) Dial() (*grpc.ClientConn, error) {
	return grpc.NewClient("unix://"+l.socket, append(stream.DialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
}

func startEnvoy(t *testing.T, dir, ads string) {
	b := proxytest.Must(bootstrap.New(bootstrap.Config{Kind: mesh.Sidecar, Instance: "web", Namespace: "shop", AdminSocket: filepath.Join(dir, "admin"), ADSSocket: ads, Unmarked: true}))(t)
	file := filepath.Join(dir, "bootstrap.json")
	check(t, os.WriteFile(file, proxytest.Must(protojson.Marshal(b))(t), 0o600))
	cmd := exec.CommandContext(t.Context(), cmp.Or(os.Getenv(locate.EnvoyEnv), "../../.tools/envoy"), bootstrap.Args(file, 1)...)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
}

// awaitResult waits until a request through a listener returns want. It is failedResult if Envoy closes the connection.
func awaitResult(t *testing.T, dir, listener, want string) {
	t.Helper()
	got, deadline := "", time.After(time.Minute)
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(dir, listener))
	}}}
	for {
		if response, err := client.Get("http://" + serverName); err == nil {
			got = string(proxytest.Must(io.ReadAll(response.Body))(t))
			response.Body.Close()
		} else if got = failedResult; strings.Contains(err.Error(), "dial unix") {
			got = err.Error()
		}
		if got == want {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("%s: got %q, want %q", listener, got, want)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func TestEnvoyUsesCertificateFiles(t *testing.T) {
	serverCert, serverKey := selfSigned(t, serverName, nil)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{proxytest.Must(tls.X509KeyPair(serverCert, serverKey))(t)}, ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	t.Cleanup(server.Close)
	// This server accepts any client, so only the proxy can make a request to it fail.
	lenient := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "anonymous") }))
	lenient.Config.ErrorLog = server.Config.ErrorLog
	lenient.StartTLS()
	t.Cleanup(lenient.Close)
	setUp := func(t *testing.T) (dir string) {
		dir = proxytest.Must(os.MkdirTemp("", "xds"))(t) // short enough for sockets
		t.Cleanup(func() { os.RemoveAll(dir) })
		serveADS(t, filepath.Join(dir, "plane"), fixedADS{state: xds.Union(
			translated(t, map[string]string{"mutual": verifiedTLS}, netip.MustParseAddrPort(server.Listener.Addr().String()), dir),
			translated(t, map[string]string{"unverified": "tls: {" + clientFiles + "insecureSkipVerify: true}", "other": "tls: {mode: SIMPLE, insecureSkipVerify: true}"},
				netip.MustParseAddrPort(lenient.Listener.Addr().String()), dir),
		)})
		return dir
	}

	t.Run("agent of an earlier release", func(t *testing.T) {
		dir := setUp(t)
		startEnvoy(t, dir, filepath.Join(dir, "plane"))
		awaitResult(t, dir, "other", "anonymous")
		awaitResult(t, dir, "unverified", failedResult)
	})

	t.Run("files appear, rotate and disappear", func(t *testing.T) {
		dir := setUp(t)
		plane := localPlane{identityOf(proxytest.NewCA(t)), filepath.Join(dir, "plane")}
		agent := New(Config{Kind: mesh.Sidecar, StateDir: dir, Identity: plane, Uplink: &transport.Uplink{Dial: plane.Dial}, Envoy: plane, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
		agent.files.root, agent.files.interval = dir, 20*time.Millisecond
		ended := make(chan error)
		go func() { ended <- agent.Run(t.Context()) }()
		t.Cleanup(func() { <-ended })
		serveADS(t, filepath.Join(dir, "agent"), agent)
		startEnvoy(t, dir, filepath.Join(dir, "agent"))
		awaitResult(t, dir, "other", "anonymous")
		awaitResult(t, dir, "unverified", failedResult)

		wrongCA, _ := selfSigned(t, serverName, nil)
		for _, step := range []struct {
			client             string
			ca                 []byte
			mutual, unverified string
		}{
			{"first", serverCert, "first", "anonymous"},
			{"second", serverCert, "second", "anonymous"},
			{"second", wrongCA, failedResult, "anonymous"},
			{"third", serverCert, "third", "anonymous"},
			{"", nil, failedResult, failedResult},
			{"fourth", serverCert, "fourth", "anonymous"},
		} {
			var files map[string][]byte
			if step.client != "" {
				cert, key := selfSigned(t, step.client, nil)
				files = map[string][]byte{"tls.crt": cert, "tls.key": key, "ca.crt": step.ca}
			}
			mount(t, filepath.Join(dir, "etc/certs"), files)
			awaitResult(t, dir, "mutual", step.mutual)
			awaitResult(t, dir, "unverified", step.unverified)
			awaitResult(t, dir, "other", "anonymous")
		}
		for _, s := range agent.envoyLive.Load().types {
			if s.Nack != "" {
				t.Errorf("Envoy rejected %s: %s", s.TypeURL, s.Nack)
			}
		}
	})
}

func TestMissingFileIsLoggedOnceAndNotAwaited(t *testing.T) {
	var logged bytes.Buffer
	files := newFileSecrets(slog.New(slog.NewTextHandler(&logged, nil)))
	files.root = t.TempDir()
	state := translated(t, map[string]string{"a": "proxyProtocol: {}, tls: {mode: SIMPLE, caCertificates: /etc/certs/ca.crt}"}, netip.MustParseAddrPort("127.0.0.1:1"), files.root)
	driver := rewrite.New(files.Steps()...)
	if c, ok := driver.Apply(state).Get(xds.ClusterType, "outbound|80||a.example.com"); !ok || bytes.Contains(c.Body.Value, []byte(xdsname.PodFilePrefix)) {
		t.Errorf("the cluster is missing or refers to the secret: %v", c.Body)
	}
	if files.reload() || strings.Count(logged.String(), "read /etc/certs/ca.crt") != 1 || !strings.Contains(logged.String(), "a.example.com") {
		t.Errorf("want no change, and one line with the file and the host; got:\n%s", &logged)
	}
	if driver.Apply(xds.State{}); len(files.secrets) > 0 {
		t.Errorf("files are still polled after their cluster was removed: %v", files.secrets)
	}
}
