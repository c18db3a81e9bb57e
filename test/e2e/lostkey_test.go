//go:build long

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
)

// inStorefront starts a program in a pod whose sidecar registers itself, and so gets a certificate from a new control plane.
// The result returns its output so far.
func (d *demo) inStorefront(t *testing.T, cluster string, argv ...string) (*control.Running, func() string) {
	t.Helper()
	must := absence{T: t}.must
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	must(err)
	running, err := d.control(t).Start(t.Context(), control.Exec{
		ExecRequest: control.ExecRequest{Cluster: cluster, Pod: "storefront-1", Argv: argv}, Files: []*os.File{out, out, out},
	})
	must(errors.Join(err, out.Close()))
	return running, func() string {
		text, err := os.ReadFile(out.Name())
		must(err)
		return string(text)
	}
}

// loseState restarts a cluster's control plane without its keys and documents. Its registry and its proxies keep running.
func (d *demo) loseState(t *testing.T, cluster string) {
	t.Helper()
	must := absence{T: t}.must
	d.fault(t, "kill", cluster+"/controlplane")
	entries, err := os.ReadDir(filepath.Join(d.dir, cluster))
	must(err)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "etcd") && !slices.Contains([]string{"log", "workload", "gateway", "ingress"}, e.Name()) {
			must(os.RemoveAll(filepath.Join(d.dir, cluster, e.Name())))
		}
	}
	d.fault(t, "restore", cluster+"/controlplane")
}

func TestRejoinWithoutStateClosesOnlyTheLostKeysConnections(t *testing.T) {
	t.Parallel()
	d, must := up(t, "--clusters", "3"), absence{T: t}.must
	self, err := os.Executable()
	must(err)
	const feed = "feed.strangers.svc.clusterset.local"
	client := func(cluster, role, name string, argv ...string) *stranger {
		return d.workload(t, cluster, role, append([]string{"--name", name, "-n", "strangers", "--"}, argv...)...)
	}
	for name, service := range map[string]string{"feed-1": "feed", "rare-1": "rare", "rare-2": "rare"} {
		d.workload(t, "east", "feed", "--name", name, "-n", "strangers", "--service", service, "--port", "tcp:7100:tcp",
			"--port", "http:8100:http", "--export", "--", self, "0.0.0.0:7100", "0.0.0.0:8100")
	}
	posts := func(cluster, host string) string {
		curl, output := d.inStorefront(t, cluster, "curl", "-sSf", "--noproxy", "*", "--fail-early", "-d", "x", "http://"+host+":8100/?[1-20]")
		if code, err := curl.Wait(); code != 0 || err != nil {
			return fmt.Sprintf("%s calls %s: exit %d, %v: %s", cluster, host, code, err, output())
		}
		return ""
	}
	const rare = "rare.strangers.svc.clusterset.local" // west's connections to it are idle until the rotation has ended
	eventually(t, time.Minute, func() string { return posts("north", feed) + posts("west", feed) + posts("west", rare) })
	sessions := map[string]*stranger{}
	talk := func(cluster string) {
		sessions[cluster] = client(cluster, "talk", "talk", self, feed+":7100")
		sessions[cluster].says(t, "talking")
	}
	talk("north")
	talk("east")
	loads := map[string]func() string{}
	for _, cluster := range []string{"north", "west"} {
		_, loads[cluster] = d.inStorefront(t, cluster, "env", roleEnv+"=steady", self, "http://"+feed+":8100/")
	}
	old := client("north", "evicted", "old", self, d.cluster(t, "east").Gateway, armed(t, d, "west"))
	old.says(t, "parked")

	root := d.isthmus(t, "east", "trust", "bundle", "--format", "pem")
	d.loseState(t, "west")
	if r := d.join(t, "west", strings.TrimSpace(d.isthmus(t, "east", "cluster", "token", "create", "west", "--rejoin"))); r.code != 0 {
		t.Fatalf("west rejoins: exit %d\n%s", r.code, r.stderr)
	}
	talk("west") // with the new key, under the old root CA
	d.fault(t, "restart", "east/controlplane")
	eventually(t, 2*time.Minute, func() string {
		if now := d.try(t, "east", "", "trust", "bundle", "--format", "pem"); now.code != 0 || strings.Contains(now.stdout, root) {
			return "the old root CA is trusted: " + d.try(t, "east", "", "trust", "status").stdout
		}
		return ""
	})
	retired := time.Now()
	for _, what := range []string{"handshake refused", "request refused", "connection cut", "stream cut"} {
		t.Logf("figure: lost key, %s: %.1f s after the old root CA's retirement", what, old.when(t, retired, what).Seconds())
	}
	if failure := posts("west", rare); failure != "" {
		t.Error(failure)
	}
	time.Sleep(time.Until(retired.Add(drainTime + 10*time.Second))) // a changed filter chain would have closed its connections by then
	for cluster, s := range sessions {
		if got := s.output(); got != "talking\n" {
			t.Errorf("the session of %s: %s", cluster, got)
		}
	}
	for cluster, output := range loads {
		if got := output(); got != "calling\n" {
			t.Errorf("the requests of %s: %s", cluster, got)
		}
	}
}
