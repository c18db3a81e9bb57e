package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"isthmus.dev/isthmus/cli"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/kubelist"
	"isthmus.dev/isthmus/internal/exit"
)

// useContext makes a server the current context, "mine", for the rest of the test.
func useContext(t *testing.T, server string) {
	file := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf("{apiVersion: v1, kind: Config, current-context: mine, contexts: [{name: mine, context: {cluster: c}}], "+
		"clusters: [{name: c, cluster: {server: %q}}]}", server)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", file)
}

// typed runs a command line with a Pod on standard input, and without a demo or a local control plane.
func typed(t *testing.T, line string) (output string, code int) {
	var out strings.Builder
	config := cliConfig()
	config.In = strings.NewReader("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: i}]}}")
	config.Out, config.Err, config.Env = &out, &out, func(string) string { return "" }
	config.Locate, config.DefaultSocket = nil, filepath.Join(t.TempDir(), "none")
	code = cli.Run(t.Context(), config, strings.Fields(line))
	return out.String(), code
}

func TestCommandsWhenCurrentContextRejectsThem(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()
	useContext(t, server.URL)
	const announced = "using kubeconfig context mine"
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"check", exit.Failed, server.URL},
		{"analyze", exit.NotAllowed, server.URL},
		{"proxy-status", exit.NotAllowed, server.URL},
		{"dashboard kiali", exit.NotAllowed, "look for kiali"},
		{"viz dashboard --show nowhere", exit.Usage, "must be url or browser"},
		{"service export web", exit.NotAllowed, announced},
		{"install -y", exit.NotAllowed, "no image registry is set"},
		{"install -y --set image.registry=r.example.com", exit.NotAllowed, announced},
		// These work without a cluster.
		{"--version", 0, "isthmus version "},
		{"version", 0, "client:"},
		{"analyze -", 0, "checking the files without"},
		{"inject -", 0, "using the default sidecar image"},
		{"viz install", 0, "kind: ConfigMap"},
		{"observe kiali", 0, "set kubernetes_config.cluster_name"},
		{"install -o yaml --skip-crds", 0, "warning: no image registry is set"},
		{"cluster restore --from missing", exit.Usage, "--passphrase-file is required"},
	} {
		out, code := typed(t, c.line)
		if code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, announced) != (c.want == announced) {
			t.Errorf("isthmus %s: exit %d, want %d and %q:\n%.600s", c.line, code, c.code, c.want, out)
		}
	}
	t.Setenv("KUBECONFIG", os.DevNull)
	if out, code := typed(t, "check"); code != exit.Usage || !strings.Contains(out, "no cluster selected") {
		t.Errorf("without a current context: exit %d, %s", code, out)
	}
}

func TestContextSelectsADemoClusterUnlessTheKubeconfigHasIt(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	useContext(t, server.URL)
	dir := t.TempDir()
	for _, c := range []struct {
		line, want string
		kubernetes bool
	}{
		{"--context east cluster list", "east.sock", false},
		{"--context east service export web", "using demo cluster east", false},
		{"--context east authz suggest web", "east.sock", false},
		{"--context east policy suggest web", "east.sock", false},
		{"--context east secret delete web", "east.sock", false},
		{"--context mine cluster list", server.URL, true},
		{"--context typo cluster list", `"typo"`, false},
		{"--context east --kubeconfig " + os.Getenv("KUBECONFIG") + " cluster list", `"east"`, false},
		// These act only on Kubernetes, and must not fall back to the current context.
		{"--context east uninstall --yes", `"east"`, false},
		{"--context east upgrade", `"east"`, false},
		{"--context east install --set image.registry=r.example.com", `"east"`, false},
		{"--context east check --pre", `"east"`, false},
	} {
		var out strings.Builder
		config := cliConfig()
		config.Out, config.Err, config.Env = &out, &out, func(string) string { return "" }
		config.Locate = func(_, cluster string) (string, error) {
			if cluster != "east" && cluster != "mine" {
				return "", errors.New("the demo has no such cluster")
			}
			return filepath.Join(dir, cluster+".sock"), nil
		}
		cli.Run(t.Context(), config, strings.Fields(c.line))
		if sent := requests.Swap(0); !strings.Contains(out.String(), c.want) || (sent > 0) != c.kubernetes {
			t.Errorf("isthmus %s: %d requests to Kubernetes, want some: %v; want %q in:\n%s", c.line, sent, c.kubernetes, c.want, &out)
		}
	}
}

func TestFindPodPrefersUsualNamespacesAndNeedsThePort(t *testing.T) {
	pod := func(namespace, name, ready string, port int) string {
		return fmt.Sprintf(`{"metadata":{"namespace":%q,"name":%q},"spec":{"containers":[{"ports":[{"containerPort":%d}]}]},`+
			`"status":{"conditions":[{"type":"Ready","status":%q}]}}`, namespace, name, port, ready)
	}
	pods := []string{
		pod("a-team", "own", "True", 9090), pod("monitoring", "exporter", "True", 9100),
		pod("monitoring", "old", "False", 9090), pod("monitoring", "server", "True", 9090),
	}
	for _, everywhere := range []bool{true, false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			items := pods
			if !everywhere && r.URL.Path != "/api/v1/namespaces/monitoring/pods" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			if r.URL.Query().Get("labelSelector") != "app=prometheus" {
				items = nil
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"apiVersion":"v1","kind":"PodList","items":[`+strings.Join(items, ",")+"]}")
		}))
		defer server.Close()
		useContext(t, server.URL)
		api, err := kubelist.Open(command.Kubernetes{})
		if err != nil {
			t.Fatal(err)
		}
		for app, want := range map[string]string{"prometheus": "monitoring/server", "kiali": "/"} {
			namespace, name, err := api.FindPod(t.Context(), "", app, 9090)
			if err != nil || namespace+"/"+name != want {
				t.Errorf("%s, allowed everywhere %v: found %s/%s, %v; want %s", app, everywhere, namespace, name, err, want)
			}
		}
	}
}
