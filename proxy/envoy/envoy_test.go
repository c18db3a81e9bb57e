package envoy

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/proxytest"
)

// newSupervisor supervises a shell script that reports an Envoy version and exits.
func newSupervisor(t *testing.T, reported string) *Supervisor {
	t.Helper()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "envoy")
	if err := os.WriteFile(path, []byte("#!/bin/sh\necho 'envoy  version: abc/"+reported+"/Clean/RELEASE/BoringSSL'\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return proxytest.Must(New(Config{
		Path: path, StateDir: dir, Party: func() traffic.Party { return traffic.Party{} }, Log: slog.New(slog.DiscardHandler),
		Bootstrap: bootstrap.Config{
			Kind: mesh.Sidecar, Instance: "reviews-1", Namespace: "shop", AdminSocket: filepath.Join(dir, "envoy.sock"), ADSSocket: filepath.Join(dir, "ads.sock"),
		},
	}))(t)
}

func TestSupervisorRestartsEnvoy(t *testing.T) {
	s := newSupervisor(t, version.Envoy)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	pids := map[int64]bool{}
	for range s.Runtime.changed.Watch(ctx) { // signalled at each start
		if pid := s.PID(); pid != 0 {
			pids[pid] = true
		}
		if len(pids) >= 2 {
			cancel()
		}
	}
	if err := <-ended; len(pids) < 2 || !errors.Is(err, context.Canceled) {
		t.Errorf("started %d processes and returned %v, want at least 2 and context.Canceled", len(pids), err)
	}
}

func TestSupervisorRejectsOtherVersion(t *testing.T) {
	if err := newSupervisor(t, "1.0.0").Run(t.Context()); hint.CodeOf(err) != "envoy_version" {
		t.Errorf("got %v, want an error with the code envoy_version", err)
	}
}
