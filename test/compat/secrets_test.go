//go:build integration

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/trust/store"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// serveSecrets returns a client of an API server that lists the recorded Secrets.
func serveSecrets(t *testing.T, list []byte) *kube.Client {
	must(0, netlink.LinkSetUp(must(netlink.LinkByName("lo"))(t)))(t) // it is down in the test's own network namespace
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("reading the state sent %s %s", r.Method, r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write(list)
	}))
	t.Cleanup(server.Close)
	kubeconfig := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf("{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", server.URL)
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return must(kube.Open(apiserver.Config{Kubeconfig: kubeconfig}))(t)
}

// A leader on Kubernetes restores its data directory from the Secrets. The test does the same, and starts a control plane on the result.
func TestStateSecretsOfEveryReleaseOpenWhole(t *testing.T) {
	for _, release := range releases(t, `([2-9]|\d\d+)`) { // format 1 has no Secrets
		fixture, recorded := unpack(t, release+"-kubernetes")
		for _, cluster := range []string{"east", "west"} {
			t.Run(release+"/"+cluster, func(t *testing.T) {
				dir := filepath.Join(fixture, cluster)
				data, list := filepath.Join(dir, "data"), read(t, filepath.Join(dir, "secrets.json"))
				state := serveSecrets(t, list).State(data)
				must(platform.RestoreCopies(data, state))(t)
				allocated, _, err := must(platform.OpenAllocated(data, state))(t).LoadAllocated(t.Context())
				if err != nil || len(allocated.VIPs) == 0 {
					t.Errorf("the exported service has no stored VIP: %v", err)
				}
				var secrets struct {
					Items []struct {
						Metadata struct{ Annotations map[string]string }
					}
				}
				if err := json.Unmarshal(list, &secrets); err != nil {
					t.Fatal(err)
				}
				for _, secret := range secrets.Items {
					folder := filepath.Join(data, filepath.Dir(secret.Metadata.Annotations["isthmus.dev/path"]))
					if entries, _ := os.ReadDir(folder); len(entries) == 0 {
						must(0, os.MkdirAll(folder, 0o700))(t)
						must(store.OpenKept(folder, state))(t)
					}
				}
				opensWhole(t, dir, recorded, controlplane.Config{})
			})
		}
	}
}
