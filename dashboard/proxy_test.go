//go:build integration

package dashboard

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/dashboard/auth"
	"isthmus.dev/isthmus/test/kit/testport"
)

const front = "mesh.example.com"

// TestThroughEnvoy and TestThroughNginx: what docs/tasks/dashboard.md says of a proxy in front is enough for people to get in by its name,
// and for events to arrive when they happen.
func TestThroughEnvoy(t *testing.T) {
	envoy, err := filepath.Abs(cmp.Or(os.Getenv("ISTHMUS_ENVOY"), "../.tools/envoy"))
	if err == nil {
		_, err = os.Stat(envoy)
	}
	if err != nil {
		t.Fatalf("Envoy is missing (%v): run make build, or set ISTHMUS_ENVOY", err)
	}
	behind(t, func(from, to int) *exec.Cmd {
		address := func(port int) string {
			return fmt.Sprintf(`{socket_address: {address: 127.0.0.1, port_value: %d}}`, port)
		}
		config := `static_resources:
  listeners:
  - address: ` + address(from) + `
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: dashboard
          http_filters:
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          route_config:
            virtual_hosts:
            - name: dashboard
              domains: ["` + front + `"]
              routes: [{match: {prefix: /}, route: {cluster: dashboard, timeout: 0s}}]
  clusters:
  - name: dashboard
    load_assignment: {cluster_name: dashboard, endpoints: [{lb_endpoints: [{endpoint: {address: ` + address(to) + `}}]}]}
`
		return exec.Command(envoy, "-c", keep(t, "envoy.yaml", config), "--use-dynamic-base-id", "--concurrency", "1", "--log-level", "warning")
	})
}

func TestThroughNginx(t *testing.T) {
	if out, err := exec.Command("../hack/nginx.sh").CombinedOutput(); err != nil {
		t.Fatalf("fetch nginx: %v\n%s", err, out)
	}
	const nginx = "../.tools/nginx"
	behind(t, func(from, to int) *exec.Cmd {
		folder := t.TempDir()
		config := fmt.Sprintf(`daemon off;
master_process off;
pid %[1]s/pid;
error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path %[1]s/a; proxy_temp_path %[1]s/b; fastcgi_temp_path %[1]s/c; uwsgi_temp_path %[1]s/d; scgi_temp_path %[1]s/e;
  server {
    listen 127.0.0.1:%[2]d;
    location / {
      proxy_pass http://127.0.0.1:%[3]d;
      proxy_set_header Host $http_host;
    }
  }
}
`, folder, from, to)
		return exec.Command(nginx, "-c", keep(t, "nginx.conf", config), "-p", folder)
	})
}

func keep(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// behind opens the page through a proxy that listens on one port and leads to another.
func behind(t *testing.T, proxy func(from, to int) *exec.Cmd) {
	t.Helper()
	p := &plane{name: "reviews"}
	outside, err := auth.ParseOutside("https://" + front)
	if err != nil {
		t.Fatal(err)
	}
	s, address := serveWith(t, p, Config{Bearer: bearer, Outside: outside})
	listen := testport.Reserve(t)
	inner, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	run := proxy(int(listen.Port()), inner.Port)
	var log strings.Builder
	run.Stdout, run.Stderr = &log, &log
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = run.Process.Kill()
		_ = run.Wait() // it was killed
		if t.Failed() {
			t.Log(log.String())
		}
	})
	ask := func(method, path, host, body string, header map[string]string) (*http.Response, error) {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+listen.String()+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		for k, v := range header {
			r.Header.Set(k, v)
		}
		return http.DefaultClient.Do(r)
	}
	for begun := time.Now(); ; time.Sleep(20 * time.Millisecond) { // another program: there is nothing to wait on
		if answer, err := ask(http.MethodGet, "/healthz", front, "", nil); err == nil && answer.StatusCode == http.StatusOK {
			answer.Body.Close()
			break
		} else if time.Since(begun) > 30*time.Second {
			t.Fatalf("the proxy does not answer: %v", err)
		}
	}
	place, token, _ := strings.Cut(s.URL(address), "/#token=")
	if place != "https://"+front {
		t.Errorf("the address to open is at %s, want that of the proxy", place)
	}
	answer, err := ask(http.MethodPost, "/login", front, `{"token":"`+token+`"}`, map[string]string{"Origin": place})
	if err != nil || answer.StatusCode != http.StatusOK || len(answer.Cookies()) != 1 {
		t.Fatalf("a browser that comes by the proxy: %v, %v", answer, err)
	}
	defer answer.Body.Close()
	var said struct{ Secret string }
	if err := json.NewDecoder(answer.Body).Decode(&said); err != nil {
		t.Fatal(err)
	}
	stream, err := ask(http.MethodGet, api+"stream?page=services", front, "", map[string]string{"Cookie": answer.Cookies()[0].String(), auth.PageSecretHeader: said.Secret})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	// These few events never fill a buffer, so a proxy that buffers would hold them until the stream is closed.
	defer time.AfterFunc(time.Minute, func() { stream.Body.Close() }).Stop()
	events := newReader(t, stream)
	for n := uint32(1); n < 4; n++ {
		p.healthy.Store(n)
		s.feeds.anew()
		events.until(t, fmt.Sprintf(`"healthy":%d`, n))
	}
}
