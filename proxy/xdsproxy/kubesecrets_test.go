package xdsproxy

import (
	"crypto/tls"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/test/kit/fakes"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/xds/xdsname"
)

func TestSidecarReadsItsOwnSecret(t *testing.T) {
	serverCert, serverKey := selfSigned(t, serverName, nil)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, client := range r.TLS.PeerCertificates {
			_, _ = io.WriteString(w, client.Subject.CommonName)
		}
	}))
	pair := proxytest.Must(tls.X509KeyPair(serverCert, serverKey))(t)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	dir := proxytest.Must(os.MkdirTemp("", "xds"))(t) // short enough for sockets
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	plane := localPlane{identityOf(proxytest.NewCA(t)), filepath.Join(dir, "plane")}
	policies := map[string]string{"mutual": "tls: {mode: MUTUAL, credentialName: client, sni: " + serverName + "}"}
	serveADS(t, plane.socket, fixedADS{state: translated(t, policies, netip.MustParseAddrPort(server.Listener.Addr().String()), dir)})
	api := fakes.NewSecretServer(t, "shop")
	issue := func(name string) {
		cert, key := selfSigned(t, name, nil)
		api.Put("client", map[string][]byte{"tls.crt": cert, "tls.key": key, "ca.crt": serverCert})
	}
	issue("first")
	api.Fail(http.StatusForbidden)
	agent := New(Config{
		Kind: mesh.Sidecar, StateDir: dir, Identity: plane, Uplink: &transport.Uplink{Dial: plane.Dial}, Envoy: plane,
		SecretAPI: func() secretwatch.API { return api.API }, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	ended := make(chan error)
	go func() { ended <- agent.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	serveADS(t, filepath.Join(dir, "agent"), agent)
	startEnvoy(t, dir, filepath.Join(dir, "agent"))

	awaitResult(t, dir, "mutual", failedResult)
	api.Fail(0)
	awaitResult(t, dir, "mutual", "first")
	issue("renewed")
	awaitResult(t, dir, "mutual", "renewed")
	otherCA, _ := selfSigned(t, serverName, nil)
	api.Put("client-cacert", map[string][]byte{"ca.crt": otherCA})
	awaitResult(t, dir, "mutual", failedResult)
}

func TestSecretOutlastsAnOutageButNotADenial(t *testing.T) {
	k := kubeSecrets{api: func() secretwatch.API { return secretwatch.API{} }, states: map[string]*mesh.SecretState{}}
	for i, step := range []struct {
		event  secretwatch.Event
		usable bool
	}{
		{secretwatch.Event{Name: "a-cacert", Err: fs.ErrNotExist}, false},
		{secretwatch.Event{Name: "a", Data: fakes.TLSSecret(t, "a.test")}, true},
		{secretwatch.Event{Name: "a-cacert", Err: io.EOF}, true},
		{secretwatch.Event{Name: "a", Err: io.EOF}, true},
		{secretwatch.Event{Name: "a", Err: fs.ErrPermission}, false},
	} {
		k.record(step.event)
		for _, name := range []string{xdsname.KubernetesKeyPair + "a", xdsname.KubernetesCA + "a"} {
			if r, err := k.resource(name); (r.Version != "") != step.usable {
				t.Errorf("step %d: %s has version %q and error %v; want usable = %t", i, name, r.Version, err, step.usable)
			}
		}
	}
}
