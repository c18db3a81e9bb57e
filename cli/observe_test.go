package cli_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
)

// What is asked on this machine reaches the control plane's socket, unless it is asked by a name that a stranger may have given.
func TestObserveServe(t *testing.T) {
	socket, _ := startFake(t, t.TempDir())
	listener, err := net.Listen("unix", filepath.Join(filepath.Dir(socket), "metrics.sock"))
	if err != nil {
		t.Fatal(err)
	}
	control := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL) })}
	go func() { _ = control.Serve(listener) }()
	t.Cleanup(func() { control.Close() })

	address, stop := serving(t, "--admin", socket, "observe", "serve")
	for _, test := range []struct{ host, want string }{
		{"", "/api/v1/query?query=1"}, {"localhost:9090", "/api/v1/query?query=1"}, {"rebound.example.com", "use a loopback address"},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/api/v1/query?query=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Host = test.host
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || !strings.HasPrefix(string(body), test.want) {
			t.Errorf("asked by the name %q: %s, %v, want %s", test.host, body, err, test.want)
		}
	}
	stop()
}

// serving runs a command that serves something on this machine, and gives what it prints. Stop interrupts it.
func serving(t *testing.T, args ...string) (address string, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	code := make(chan int, 1)
	var errs bytes.Buffer
	go func() {
		number := cli.Run(ctx, cli.Config{Config: command.Config{Out: out, Err: &errs, Env: func(string) string { return "" }}, Commands: foreign}, args)
		out.Close()
		code <- number
	}()
	if _, err := fmt.Fscanln(printed, &address); err != nil {
		t.Fatalf("%v: %v, exit %d, %s", args, err, <-code, &errs)
	}
	return strings.TrimSuffix(address, "/"), func() {
		t.Helper()
		cancel()
		if got := <-code; got != exit.Interrupted {
			t.Errorf("%v: exit %d, want %d", args, got, exit.Interrupted)
		}
	}
}

// An Envoy's pages are there to be read, under its own paths, and nothing can be changed.
func TestDashboardEnvoy(t *testing.T) {
	socket, _ := startFake(t, t.TempDir())
	address, stop := serving(t, "--admin", socket, "dashboard", "envoy", "reviews-v1-1.shop")
	for _, test := range []struct {
		method, path string
		code         int
		want         string
	}{
		{"GET", "/", 200, `<a href="/config_dump">`},
		{"GET", "/config_dump", 200, `"configs"`},
		{"GET", "/clusters", 200, `"cluster_statuses"`},
		{"GET", "/logging", 200, "active loggers"},
		{"POST", "/logging?level=debug", 405, ""},
		{"POST", "/quitquitquit", 404, ""},
	} {
		request, err := http.NewRequestWithContext(t.Context(), test.method, address+test.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != test.code || !strings.Contains(string(body), test.want) {
			t.Errorf("%s %s: %s, %v, %.200s; want %d with %s", test.method, test.path, response.Status, err, body, test.code, test.want)
		}
	}
	stop()
}
