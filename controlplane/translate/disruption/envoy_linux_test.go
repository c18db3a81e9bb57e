//go:build integration

package disruption_test

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// validator is one running Envoy that accepts or rejects any number of resources. It has no network.
type validator struct {
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	t         *testing.T
	streams   chan stream.ServerStream
	stream    stream.ServerStream
	log       string
	cert, key *corev3.DataSource
	nonce     int
	seen      map[string]bool // versions of resources
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func inlinePEM(kind string, der []byte) *corev3.DataSource {
	text := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	return &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: text}}
}

func startValidator(t *testing.T) *validator {
	dir := must(os.MkdirTemp("", "envoy")) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"test"}}
	v := &validator{
		t: t, streams: make(chan stream.ServerStream, 1), log: filepath.Join(dir, "log"), seen: map[string]bool{},
		cert: inlinePEM("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))),
		key:  inlinePEM("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key))),
	}
	c := bootstrap.Config{
		Kind: mesh.Ingress, Instance: "test", Namespace: "shop",
		AdminSocket: filepath.Join(dir, "admin"), ADSSocket: filepath.Join(dir, "ads"),
	}
	server, listener := grpc.NewServer(stream.ServerOptions()...), must(net.Listen("unix", c.ADSSocket))
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, v)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)

	cmd := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("ISTHMUS_ENVOY"), "../../../.tools/envoy"),
		"--config-yaml", string(must(bootstrap.JSON(must(bootstrap.New(c))))),
		"--disable-hot-restart", "--concurrency", "1", "--drain-time-s", "0", "--log-level", "critical")
	log := must(os.Create(v.log))
	defer log.Close()
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start Envoy (run make build, or set ISTHMUS_ENVOY): %v", err)
	}
	running, exited := context.WithCancelCause(context.Background())
	go func() { exited(cmd.Wait()) }()
	t.Cleanup(func() { <-running.Done() })
	select {
	case v.stream = <-v.streams:
	case <-running.Done():
		t.Fatalf("Envoy exited: %v\n%s", context.Cause(running), must(os.ReadFile(v.log)))
	}
	for _, typeURL := range []string{xds.ClusterType, xds.ListenerType} {
		v.await("start", func(r xds.Request) bool { return r.TypeURL == typeURL })
		v.send(xds.Response{TypeURL: typeURL})
	}
	return v
}

func (v *validator) DeltaAggregatedResources(s stream.ServerStream) error {
	v.streams <- s
	<-s.Context().Done()
	return nil
}

func (v *validator) send(r xds.Response) (nonce string) {
	v.nonce++
	r.Nonce = strconv.Itoa(v.nonce)
	if err := v.stream.SendMsg(stream.ResponseMessage(r)); err != nil {
		v.t.Fatalf("send to Envoy: %v\n%s", err, must(os.ReadFile(v.log)))
	}
	return r.Nonce
}

// await serves secrets until a request meets a condition.
func (v *validator) await(about string, done func(xds.Request) bool) xds.Request {
	for {
		m, err := v.stream.Recv()
		if err != nil {
			v.t.Fatalf("%s: Envoy is gone: %v\n%s", about, err, must(os.ReadFile(v.log)))
		}
		r := stream.Request(m)
		if done(r) {
			return r
		}
		if r.TypeURL != xds.SecretType {
			continue
		}
		if r.Nack != "" {
			v.t.Errorf("%s: Envoy rejects a TLS context: %.300s", about, r.Nack)
		}
		for _, name := range r.Subscribe {
			v.send(v.secret(name))
		}
	}
}

func (v *validator) secret(name string) xds.Response {
	s := &tlsv3.Secret{Name: name}
	switch {
	case name == translate.AnchorSecret || name == translate.SystemSecret || strings.HasSuffix(name, "/ca"):
		s.Type = &tlsv3.Secret_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{TrustedCa: v.cert}}
	case name == translate.OwnCertificate || translate.IsCredential(name):
		s.Type = &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{CertificateChain: v.cert, PrivateKey: v.key}}
	default:
		return xds.Response{TypeURL: xds.SecretType, Removed: []string{name}}
	}
	return xds.Response{TypeURL: xds.SecretType, Resources: []xds.Resource{must(xds.New(name, s))}}
}

// check fails the test if Envoy rejects a resource.
func (v *validator) check(about string, r xds.Resource) {
	if v.seen[r.Version] {
		return
	}
	v.seen[r.Version] = true
	if r.Body.TypeUrl == xds.EndpointType {
		endpoints := must(r.Body.UnmarshalNew()).(*endpointv3.ClusterLoadAssignment)
		r = must(xds.New(r.Name, &clusterv3.Cluster{LoadAssignment: endpoints}))
	}
	probe := must(quarantine.Probe("probe", r))
	nonce := v.send(xds.Response{TypeURL: probe.Body.TypeUrl, Resources: []xds.Resource{probe}})
	if answer := v.await(about, func(r xds.Request) bool { return r.Nonce == nonce }); answer.Nack != "" {
		v.t.Errorf("%s is valid, but Envoy rejects %.80s: %.600q", about, r.Name, answer.Nack)
	}
}

// checkMesh checks the resources of all proxies.
func (v *validator) checkMesh(about string, m translated) {
	for _, state := range m.proxies {
		for _, typeURL := range []string{xds.ClusterType, xds.EndpointType, xds.ListenerType, xds.RouteType} {
			for r := range state.All(typeURL) {
				v.check(about, r)
			}
		}
	}
}
