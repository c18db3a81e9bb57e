//go:build long

package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// oldDemo is a demo that an earlier release runs from a copy of its binaries, which the test then replaces one by one.
type oldDemo struct{ bin, dir string }

func (d oldDemo) isthmus(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(d.bin, "isthmus"), append(args, "--dir", d.dir)...)
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), "ISTHMUS_ENVOY="+cmp.Or(os.Getenv("ISTHMUS_ENVOY"), bin("../.tools/envoy"))), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("isthmus %v: %v\n%s", args, err, tail(stderr.String(), 20))
	}
	return string(out)
}

func (d oldDemo) install(t *testing.T, from string, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if out, err := exec.Command("install", filepath.Join(from, program), d.bin).CombinedOutput(); err != nil {
			t.Fatalf("install %s: %v\n%s", program, err, out)
		}
	}
}

// servesAll waits until a cluster serves its own ratings, and east reaches west by HTTP or gRPC and by TCP.
func (d oldDemo) servesAll(t *testing.T, cluster string) {
	t.Helper()
	for _, route := range [][2]string{{cluster, "ratings.shop.svc.cluster.local"}, {"east", "inventory" + domain}, {"east", "ledger" + domain}} {
		eventually(t, time.Minute, func() string {
			var got calls
			decode(t, "demo call", d.isthmus(t, "demo", "call", "--from", route[0], "--to", route[1], "--count", "10", "--timeout", "3s", "-o", "json"), &got)
			if got.Failed > 0 {
				return fmt.Sprintf("%v: %v", route, got)
			}
			return ""
		})
	}
}

// restartUnderLoad restarts a target while the clusters send requests on a fixed schedule, none of which may fail.
// A cluster that restarts as a whole sends none.
func (d oldDemo) restartUnderLoad(t *testing.T, target string) {
	t.Helper()
	done := make(chan struct{})
	var load sync.WaitGroup
	defer load.Wait()
	defer close(done)
	for _, from := range slices.DeleteFunc([]string{"east", "west", "north"}, func(name string) bool { return name == target }) {
		load.Go(func() {
			for {
				out := d.isthmus(t, "demo", "call", "--from", from, "--to", "reviews"+domain, "--rps", "50", "--count", "150", "--concurrency", "512", "-o", "json")
				if !strings.Contains(out, `"failed":0,`) {
					t.Errorf("from %s, while %s restarts: %s", from, target, out)
					return
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	d.isthmus(t, "demo", "fault", "kill", target)
	d.isthmus(t, "demo", "fault", "restore", target)
	cluster, _, _ := strings.Cut(target, "/")
	d.servesAll(t, cluster)
}

// rotateUnderLoad rotates the root CA while every cluster sends requests to west and north, without retries and over short connections.
func (d corporateDemo) rotateUnderLoad(t *testing.T) {
	t.Helper()
	d.spread(t)
	d.shows(t, "east", `(?s)west +ready.*north +ready`, "trust", "status")
	func() {
		defer d.load(t)()
		t.Log(d.trust(t, "done", "rotate", "--soak", "1s"))
	}()
	for _, c := range d.doc.Clusters {
		for _, kind := range []string{"virtualservice", "destinationrule"} {
			d.isthmus(t, c.Name, "delete", kind, "corporate-reviews", "-n", "shop")
		}
	}
}

// TestUpgrade upgrades the previous release to this build and rolls it back, one cluster at a time and in both orders.
// The root CA is rotated whenever west's control plane has moved and the others have not. The authority cluster, east, thus
// runs the previous release in the first rotation, and this build in the second.
func TestUpgrade(t *testing.T) {
	const plane, proxy = "isthmus-controlplane", "isthmus-proxy"
	restarts := map[string][]string{
		plane: {"west/controlplane", "north/controlplane", "east/controlplane"},
		proxy: {"west", "north", "east"},
	}
	old := buildRelease(t, previousRelease(t))
	for _, order := range [][]string{{plane, proxy}, {proxy, plane}} {
		t.Run(order[0]+" first", func(t *testing.T) {
			programs := oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
			d := corporateDemo{&demo{dir: programs.dir}, programs}
			programs.install(t, old, "isthmus", plane, proxy, "isthmus-shop")
			t.Cleanup(func() { d.down(t) })
			decode(t, "demo up", programs.isthmus(t, "demo", "up", "--detach", "-o", "json"), &d.doc)
			for _, to := range []string{bin(""), old} {
				for _, program := range order {
					t.Logf("moving to the %s of %s", program, to)
					programs.install(t, to, program)
					for _, target := range restarts[program] {
						if programs.restartUnderLoad(t, target); target == "west/controlplane" {
							d.rotateUnderLoad(t)
						}
					}
				}
			}
		})
	}
}

// TestProxyTwoReleasesBackIsRefused restarts a sidecar with the release before the previous one.
func TestProxyTwoReleasesBackIsRefused(t *testing.T) {
	const instance = "reviews-v1-1"
	all := releases(t)
	programs := oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
	d := corporateDemo{&demo{dir: programs.dir}, programs}
	programs.install(t, bin(""), "isthmus", "isthmus-controlplane", "isthmus-proxy", "isthmus-shop")
	t.Cleanup(func() { d.down(t) })
	decode(t, "demo up", programs.isthmus(t, "demo", "up", "--detach", "-o", "json"), &d.doc)
	programs.install(t, buildRelease(t, all[len(all)-2].commit), "isthmus-proxy")
	d.fault(t, "kill", "west/"+instance+"/sidecar")

	// The command waits until the sidecar is ready, which a refused one may never be.
	restore := exec.CommandContext(t.Context(), bin("isthmus"), "demo", "fault", "restore", "west/"+instance+"/sidecar", "--dir", d.dir)
	if err := restore.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = restore.Wait() }) // the end of the test has killed it
	step := regexp.QuoteMeta(all[len(all)-1].version)
	d.shows(t, "west", `release_unsupported.*`+step+`|`+step+`.*release_unsupported`, "demo", "logs", "west/"+instance+"/sidecar")
	d.shows(t, "west", `(?m)^(warn|fail) +releases: .*`+instance, "check")
}

// listenerTimes waits until west's control plane has configured some proxies, and returns when Envoy last changed each of their
// listeners.
func (d oldDemo) listenerTimes(t *testing.T, instances ...string) map[string]string {
	t.Helper()
	west, times := &demo{dir: d.dir}, map[string]string{}
	eventually(t, time.Minute, func() string {
		var status proxyStatus
		decode(t, "proxy status", west.isthmus(t, "west", "proxy", "status", "-o", "json"), &status)
		waiting := slices.Clone(instances)
		for _, p := range status.Items {
			waiting = slices.DeleteFunc(waiting, func(name string) bool { return "shop/"+name == p.Instance && p.Listeners.Synced })
		}
		return strings.Join(waiting, " ")
	})
	for _, instance := range instances {
		var dump struct {
			Configs []struct {
				Listeners []struct {
					Name   string `json:"name"`
					Active struct {
						Updated string `json:"last_updated"`
					} `json:"active_state"`
				} `json:"dynamic_listeners"`
			} `json:"configs"`
		}
		decode(t, "proxy config", west.isthmus(t, "west", "proxy", "config", "listener", instance+".shop", "-o", "json"), &dump)
		for _, config := range dump.Configs {
			for _, l := range config.Listeners {
				times[instance+" "+l.Name] = l.Active.Updated
			}
		}
	}
	return times
}

// TestRollbackKeepsListeners runs this build's proxies while their control plane moves to the previous release and back. Envoy
// closes the connections of a listener that changes. Then a sidecar goes back, with only this build's cache to start from.
func TestRollbackKeepsListeners(t *testing.T) {
	old, d := buildRelease(t, previousRelease(t)), oldDemo{bin: t.TempDir(), dir: filepath.Join(t.TempDir(), "demo")}
	d.install(t, bin(""), "isthmus", "isthmus-controlplane", "isthmus-proxy", "isthmus-shop")
	defer d.isthmus(t, "demo", "down")
	if d.isthmus(t, "demo", "up", "--detach"); t.Failed() {
		return
	}
	d.servesAll(t, "west")
	const client, server = "caller-us-a", "reviews-v1-1"
	before := d.listenerTimes(t, client, server)
	if before[server+" inbound"] == "" {
		t.Fatalf("the server has no inbound listener: %v", before)
	}
	// until: 10, because 0.8.0 neither stores an HTTP client's issuer nor limits its buffer
	carriesHTTP := regexp.MustCompile(`( inbound|_8080|_9090)$`)
	t.Logf("these listeners must stay: %q", slices.DeleteFunc(slices.Sorted(maps.Keys(before)), carriesHTTP.MatchString))
	for _, from := range []string{old, bin("")} {
		d.install(t, from, "isthmus-controlplane")
		d.restartUnderLoad(t, "west/controlplane")
		after := d.listenerTimes(t, client, server)
		for name, at := range before {
			if after[name] != at && !carriesHTTP.MatchString(name) {
				t.Errorf("with the control plane of %s, Envoy has replaced or removed the listener %s", from, name)
			}
		}
	}
	d.install(t, old, "isthmus-proxy")
	for _, step := range [][]string{{"kill", "west/controlplane"}, {"restart", "west/" + client + "/sidecar"}} {
		d.isthmus(t, append([]string{"demo", "fault"}, step...)...)
	}
	d.servesAll(t, "west")
}
