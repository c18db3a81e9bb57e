//go:build integration

// Package compat checks that data written by every release opens whole. record.sh writes the fixtures.
package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/demo/sandbox/sandboxtest"
)

// The control planes dial the gateway addresses in their data, so they get a network of their own.
func TestMain(m *testing.M) { sandboxtest.Main(m) }

// live matches the fields that describe running processes, peers and proxies, rather than stored data.
var live = regexp.MustCompile(strings.Join([]string{
	`Seconds(Ago)?$`,
	`^cluster_status\.(version|observing)$`,
	`^cluster_list.*\.(state|roundTripMs|documentSeq|wireVersion|catalogue|pulse)$`,
	`^service_list.*\.(healthy|localities|state|routing|owner)$`, // the owner is the first cluster with a healthy endpoint
	`^get_.*\.status$`,
	`^trust_status\.(clusters|recovery\.heldBy)$`,
}, "|"))

// missing lists the values of want that got lacks. Fields that were added since are ignored.
func missing(path string, want, got any) (problems []string) {
	switch want := want.(type) {
	case map[string]any:
		got, _ := got.(map[string]any)
		for key, value := range want {
			if !live.MatchString(path + "." + key) {
				problems = append(problems, missing(path+"."+key, value, got[key])...)
			}
		}
	case []any:
		got, _ := got.([]any)
		if len(got) != len(want) {
			return []string{fmt.Sprintf("%s has %d items, want %d", path, len(got), len(want))}
		}
		for i := range want {
			problems = append(problems, missing(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
		}
	default:
		if got != want {
			problems = append(problems, fmt.Sprintf("%s is %v, want %v", path, got, want))
		}
	}
	return problems
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// start runs a control plane on dir with a clock that starts at recorded, and returns its admin socket.
func start(t *testing.T, dir string, recorded time.Time, config controlplane.Config) string {
	run, err := os.MkdirTemp("", "isthmus") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended, offset := make(chan error, 1), time.Until(recorded)
	config.Dir, config.Run, config.Log = dir, run, slog.New(slog.NewTextHandler(t.Output(), nil))
	config.Now = func() time.Time { return time.Now().Add(offset) }
	go func() { ended <- controlplane.Run(ctx, config) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the control plane failed: %v", err)
		}
		os.RemoveAll(run)
	})
	return filepath.Join(run, "admin.sock")
}

// reproduces waits until a command prints what is recorded in a file that is named after it.
func reproduces(t *testing.T, socket, file string) {
	var want any
	if err := json.Unmarshal(read(t, file), &want); err != nil {
		t.Fatal(err)
	}
	args := append(strings.Split(filepath.Base(file), "_"), "--admin", socket, "-o", "json")
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		var out, errs bytes.Buffer
		var got any
		cmd := exec.CommandContext(t.Context(), "../../bin/isthmus", args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, &out, &errs
		// The command fails until the control plane has started.
		if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
			t.Fatalf("run isthmus (make binaries builds it): %v", err)
		}
		err := json.Unmarshal(out.Bytes(), &got)
		problems := missing(filepath.Base(file), want, got)
		if err == nil && len(problems) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("isthmus %v: %v %s\n%s", args, err, &errs, strings.Join(problems, "\n"))
			return
		}
	}
}

// releases lists the released commits whose data format matches a regular expression.
func releases(t *testing.T, format string) (commits []string) {
	for _, m := range regexp.MustCompile(`(?m)^([0-9a-f]{8,}) `+format+` \S+$`).FindAllSubmatch(read(t, "../../hack/compat/releases"), -1) {
		commits = append(commits, string(m[1]))
	}
	if len(commits) == 0 {
		t.Fatal("no release is listed")
	}
	return commits
}

// unpack extracts a fixture, and returns its directory and the time at which it was recorded.
func unpack(t *testing.T, name string) (string, time.Time) {
	dir := t.TempDir()
	if out, err := exec.Command("tar", "-C", dir, "-xzf", "testdata/"+name+".tar.gz").CombinedOutput(); err != nil {
		t.Fatalf("unpack the fixture (the scripts in test/compat write it): %v\n%s", err, out)
	}
	recorded, err := time.Parse(time.RFC3339, strings.TrimSpace(string(read(t, filepath.Join(dir, "time")))))
	if err != nil {
		t.Fatal(err)
	}
	return dir, recorded
}

// opensWhole starts a control plane on dir/data, and compares its responses with those in dir/output.
func opensWhole(t *testing.T, dir string, recorded time.Time, config controlplane.Config) (socket string) {
	files, _ := filepath.Glob(filepath.Join(dir, "output", "*"))
	if len(files) == 0 {
		t.Fatalf("%s has no recorded output", dir)
	}
	socket = start(t, filepath.Join(dir, "data"), recorded, config)
	for _, file := range files {
		reproduces(t, socket, file)
	}
	return socket
}

func TestDataOfEveryReleaseOpensWhole(t *testing.T) {
	for _, release := range releases(t, `\d+`) {
		dir, recorded := unpack(t, release)
		clusters := []string{"east", "west"}
		if !slices.Contains(releases(t, `[12]`), release) {
			clusters = append(clusters, "plant") // has enrolled machines
		}
		for _, cluster := range clusters {
			// The second start reads what the first one has migrated.
			for _, which := range []string{"first start", "second start"} {
				t.Run(release+"/"+cluster+"/"+which, func(t *testing.T) { opensWhole(t, filepath.Join(dir, cluster), recorded, controlplane.Config{}) })
			}
		}
	}
}

func TestFederationUpgradedThroughEveryReleaseOpensWhole(t *testing.T) {
	dir, recorded := unpack(t, "upgraded")
	for _, cluster := range []string{"east", "west"} {
		for _, which := range []string{"first start", "second start"} {
			t.Run(cluster+"/"+which, func(t *testing.T) { opensWhole(t, filepath.Join(dir, cluster), recorded, controlplane.Config{}) })
		}
	}
}

func TestCorporateCertificateWithoutConstraintsOpensAndIsReported(t *testing.T) {
	dir, recorded := unpack(t, "corporate")
	for _, cluster := range []string{"east", "west"} {
		t.Run(cluster, func(t *testing.T) {
			socket := opensWhole(t, filepath.Join(dir, cluster), recorded, controlplane.Config{})
			checkReports(t, socket, `warn +corporate-ca: .* for DNS names`)
		})
	}
}

// checkReports waits until the output of isthmus check matches a pattern. Other checks fail, because no gateway runs.
func checkReports(t *testing.T, socket, pattern string) {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		out, err := exec.CommandContext(t.Context(), "../../bin/isthmus", "check", "--admin", socket).CombinedOutput()
		if regexp.MustCompile(pattern).Match(out) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("isthmus check does not report %q: %v\n%s", pattern, err, out)
		}
	}
}
