//go:build integration

package proxy

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/health"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/test/kit/testport"
)

func TestOnlyGatewaysAreReadyBeforeTheClusterJoins(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", "1")
	controlPlane := httptest.NewUnstartedServer(nil)
	controlPlane.TLS = workloadrpc.AnswerUnjoined(&tls.Config{}, func() bool { return false })
	controlPlane.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	controlPlane.StartTLS()
	defer controlPlane.Close()
	for kind, want := range map[mesh.ProxyKind]int{mesh.EastWest: http.StatusOK, mesh.Ingress: http.StatusOK, mesh.Edge: http.StatusOK, mesh.Sidecar: http.StatusServiceUnavailable} {
		t.Run(string(kind), func(t *testing.T) {
			free := testport.Reserve(t)
			run, namespace := t.TempDir(), mesh.SystemNamespace
			if kind == mesh.Sidecar {
				namespace = "shop"
			}
			a := proxytest.Must(New(Config{
				Kind: kind, Instance: "a", Namespace: namespace, RunDir: run, StateDir: filepath.Join(run, "state"), Envoy: "/bin/true", Projected: run,
				Kubelet: free.String(), ControlPlane: proxytest.Must(transport.Parse(controlPlane.Listener.Addr().String()))(t), Log: slog.New(slog.DiscardHandler),
			}))(t)
			ended := make(chan error, 1)
			go func() { ended <- a.Run(t.Context()) }()
			eventually(t, "the readiness probe responds", func() error {
				response, err := http.Get("http://" + free.String() + health.ReadyPath)
				if err != nil {
					return err
				}
				defer response.Body.Close()
				if response.StatusCode != want {
					return fmt.Errorf("status %d, want %d", response.StatusCode, want)
				}
				return nil
			})
			a.Stop()
			if err := <-ended; err != nil {
				t.Errorf("Run() = %v", err)
			}
		})
	}
}
