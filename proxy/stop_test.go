//go:build integration

package proxy

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/mesh"
)

// TestStopWithoutIdentity: a pod ends at once whose sidecar still asks a control plane that does not answer.
func TestStopWithoutIdentity(t *testing.T) {
	projected := t.TempDir()
	for _, file := range []string{"token", "anchors.pem", "control-plane"} {
		if err := os.WriteFile(filepath.Join(projected, file), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := t.TempDir()
	a, err := New(Config{
		Kind: mesh.Sidecar, Instance: "reviews-1", Namespace: "shop", RunDir: run, StateDir: filepath.Join(run, "state"), Envoy: "/bin/true",
		Projected: projected, ControlPlane: transport.Unix(filepath.Join(run, "nobody.sock")), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- a.Run(t.Context()) }()
	a.Stop()
	if err := <-ended; err != nil {
		t.Errorf("it ends with %v", err)
	}
}
