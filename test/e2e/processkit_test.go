package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// Helpers that find and query the demo's processes.

// control speaks with the demo as its own commands do.
func (d *demo) control(t *testing.T) control.Client {
	t.Helper()
	h, err := host.Locate(d.dir)
	if err != nil {
		t.Fatal(err)
	}
	c, err := h.Client()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// envoyCounters asks the Envoy of a sidecar or gateway for the statistics that match filter.
func (d *demo) envoyCounters(t *testing.T, c demoCluster, instance, filter string) map[string]int {
	t.Helper()
	text, err := envoyPage(c, instance, "/stats?filter="+url.QueryEscape(filter))
	if err != nil {
		t.Fatalf("statistics of %s/%s: %v", c.Name, instance, err)
	}
	counters := map[string]int{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if n, err := strconv.Atoi(value); err == nil { // a histogram is no number
			counters[name] = n
		}
	}
	return counters
}

// envoyPage asks the Envoy of a sidecar or gateway for a page of its admin.
func envoyPage(c demoCluster, instance, page string) ([]byte, error) {
	socket := filepath.Join(filepath.Dir(c.Admin), "proxy", instance, "agent.sock")
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
	}}
	reply, err := client.Get("http://agent" + page)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(reply.Body)
	err = errors.Join(err, reply.Body.Close())
	if err == nil && reply.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", reply.Status, text)
	}
	return text, err
}

// children are the processes that each process has started and that still run.
func children(t *testing.T) map[int][]int {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	started := map[int][]int{}
	for _, path := range stats {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}
		child, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		f := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // the name before it may have blanks
		parent, _ := strconv.Atoi(f[1])
		started[parent] = append(started[parent], child)
	}
	return started
}

// family is a process and all it has started, and so on.
func family(started map[int][]int, pid int) []int {
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		all = append(all, started[all[i]]...)
	}
	return all
}

func procFile(t *testing.T, pid int, name string) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// program is this test's own, which plays what a stranger brings.
func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// proxyStatus is the document of `isthmus proxy status`, as far as this test uses it.
type proxyStatus struct {
	Items []struct {
		Instance string `json:"instance"`
		Clusters struct {
			Synced bool `json:"synced"`
		} `json:"clusters"`
		Listeners struct {
			Synced bool `json:"synced"`
		} `json:"listeners"`
	} `json:"items"`
}

// envoyOf is the process of a sidecar's Envoy.
func (d *demo) envoyOf(t *testing.T, cluster, instance string) int {
	t.Helper()
	var doc demoDoc
	r := run(t, "", "demo", "status", "--dir", d.dir, "-o", "json")
	decode(t, "demo status", r.stdout, &doc)
	for _, c := range doc.Clusters {
		for _, co := range c.Components {
			if c.Name != cluster || co.Name != instance+"/sidecar" {
				continue
			}
			for _, pid := range family(children(t), co.PID) {
				if strings.TrimSpace(procFile(t, pid, "comm")) == "envoy" {
					return pid
				}
			}
		}
	}
	t.Fatalf("no Envoy of %s/%s", cluster, instance)
	return 0
}

// stranger is a `workload run` that goes on.
type stranger struct {
	cmd  *exec.Cmd
	done chan struct{}

	mu  sync.Mutex // guards out
	out bytes.Buffer
}

func (s *stranger) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.Write(b)
}

func (s *stranger) output() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.String()
}

// end sends a signal and returns the exit code.
func (s *stranger) end(t *testing.T, signal syscall.Signal) int {
	t.Helper()
	_ = s.cmd.Process.Signal(signal)
	select {
	case <-s.done:
	case <-time.After(60 * time.Second):
		_ = s.cmd.Process.Kill()
		t.Errorf("workload run did not end within 60 s of %v\n%s", signal, s.output())
		<-s.done
	}
	return s.cmd.ProcessState.ExitCode()
}

// workload starts `workload run` in a cluster, whose program plays a role if it is
// this test's, and stops it when the test ends.
func (d *demo) workload(t *testing.T, cluster, role string, args ...string) *stranger {
	t.Helper()
	s := &stranger{done: make(chan struct{})}
	s.cmd = exec.Command(bin("isthmus"), append([]string{"--dir", d.dir, "--cluster", cluster, "workload", "run"}, args...)...)
	s.cmd.Env = append(os.Environ(), roleEnv+"="+role)
	s.cmd.Stdout, s.cmd.Stderr = s, s
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(s.done)
		_ = s.cmd.Wait()
	}()
	t.Cleanup(func() { s.end(t, syscall.SIGTERM) })
	return s
}

// says waits until a stranger has printed something.
func (s *stranger) says(t *testing.T, text string) {
	t.Helper()
	eventually(t, 60*time.Second, func() string {
		if out := s.output(); !strings.Contains(out, text) {
			return fmt.Sprintf("no %q in %q", text, out)
		}
		return ""
	})
}

func (d *demo) cli(t *testing.T) testbed.CLI {
	return func(cluster, stdin string, args ...string) {
		if r := d.try(t, cluster, stdin, args...); r.code != 0 {
			t.Fatalf("%q in %s: exit %d\n%s%s", args, cluster, r.code, r.stdout, r.stderr)
		}
	}
}

// nodePID returns a process in the network namespace of a cluster's node.
func (d *demo) nodePID(t *testing.T, cluster string) int {
	t.Helper()
	for _, c := range d.cluster(t, cluster).Components {
		if c.Kind == "gateway" {
			return c.PID
		}
	}
	t.Fatalf("cluster %s has no east-west gateway", cluster)
	return 0
}
