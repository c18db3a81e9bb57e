//go:build integration

package controlplane

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/testport"
)

// TestObservers: a real Prometheus reads calls and the control plane's metrics from elsewhere, with nothing but the folder that
// isthmus observe credential has written.
func TestObservers(t *testing.T) {
	t.Parallel()
	program, err := filepath.Abs("../.tools/prometheus")
	if err == nil {
		_, err = os.Stat(program)
	}
	if err != nil {
		t.Fatalf("Prometheus is missing (%v): run make prometheus", err)
	}
	run, err := os.MkdirTemp("", "isthmus") // short: sockets live below it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(run) })
	config := Config{Dir: t.TempDir(), Run: run, Log: slog.New(slog.DiscardHandler), ObserveListen: testport.Reserve(t).String()}
	var store *telemetry.Store
	config.Counts = func(s *telemetry.Store) { store = s }
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, config) }()
	defer func() { cancel(); <-ended }()
	answers(t, config.socket(adminSocket), ended)
	series := traffic.Series{Source: traffic.Party{Namespace: "shop", Workload: "web"}, Service: "reviews.shop.svc.cluster.local", Protocol: mesh.HTTP, Code: 200}
	store.Add(time.Now(), "", series, traffic.Counts{Requests: 7})

	folder := filepath.Join(t.TempDir(), "credential")
	if out, err := exec.Command("../bin/isthmus", "--admin", config.socket(adminSocket), "observe", "credential", "prometheus", "--out", folder).CombinedOutput(); err != nil {
		t.Fatalf("isthmus observe credential (run make build first): %v: %s", err, out)
	}
	job := filepath.Join(folder, "prometheus.yaml")
	text, err := os.ReadFile(job)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(job, bytes.Replace(text, []byte("scrape_interval: 15s"), []byte("scrape_interval: 250ms"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	address := testport.Reserve(t).String()
	theirs := exec.CommandContext(ctx, program, "--config.file="+job, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+address, "--log.level=warn")
	theirs.Stderr = t.Output()
	if err := theirs.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = theirs.Process.Kill(); _ = theirs.Wait() }()
	for _, query := range []string{"sum(istio_requests_total)", "isthmus_build_info"} {
		await(t, "http://"+address, query)
	}
}

// await asks a Prometheus until it has something.
func await(t *testing.T, address, query string) {
	t.Helper()
	for deadline := time.Now().Add(90 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		response, err := http.Get(address + "/api/v1/query?query=" + query)
		if err != nil {
			continue // it is starting
		}
		var answer struct{ Data struct{ Result []any } }
		err = json.NewDecoder(response.Body).Decode(&answer)
		response.Body.Close()
		if err == nil && len(answer.Data.Result) > 0 {
			return
		}
	}
	t.Fatalf("Prometheus does not find %s", query)
}

// TestObserveListen: an address that cannot be is refused before anything starts, one that is taken with what to do.
func TestObserveListen(t *testing.T) {
	config := Config{Dir: t.TempDir(), Run: "/r", Log: slog.New(slog.DiscardHandler), ObserveListen: "9443"}
	if err := config.Validate(); err == nil || !strings.Contains(err.Error(), "--observe-listen") {
		t.Errorf("a port alone: %v", err)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	config.ObserveListen = taken.Addr().String()
	if config.Run, err = os.MkdirTemp("", "isthmus"); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(config.Run)
	if err := Run(t.Context(), config); err == nil || !strings.Contains(err.Error(), "listen on "+config.ObserveListen) || hint.Of(err) == "" {
		t.Errorf("a port that is taken: %v", err)
	}
}
