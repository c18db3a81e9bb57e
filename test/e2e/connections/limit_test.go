//go:build long

package connections

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/test/kit/behaviour"
)

// memoryCgroup creates a cgroup with a memory limit and no swap, and returns where it is mounted. It needs root.
func memoryCgroup(t *testing.T, limit int) string {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	check(t, err)
	// In cgroup v2, a group with processes cannot have limited children, so the new one is below the root.
	parent, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			parent, limitFile, swapFile = filepath.Join("/sys/fs/cgroup/memory", path), "memory.limit_in_bytes", "memory.swappiness"
		}
	}
	dir, err := os.MkdirTemp(parent, "isthmus-test")
	if err != nil {
		t.Fatalf("create a cgroup (run as root): %v", err)
	}
	t.Cleanup(func() { check(t, eventually(waitLimit, func() error { return os.Remove(dir) })) })
	check(t, os.WriteFile(filepath.Join(dir, limitFile), fmt.Append(nil, limit), 0))
	if _, err := os.Stat(filepath.Join(dir, swapFile)); err == nil { // a kernel without swap has none
		check(t, os.WriteFile(filepath.Join(dir, swapFile), []byte("0"), 0))
	}
	// The demo covers /sys with its own, but inherits other mounts. An agent finds its cgroup in /proc/self/mountinfo.
	mount := t.TempDir()
	check(t, unix.Mount(dir, mount, "", unix.MS_BIND, ""))
	t.Cleanup(func() { check(t, unix.Unmount(mount, unix.MNT_DETACH)) })
	return mount
}

// TestSlowDownloadsFitTheDefaultMemoryLimit starts the client's sidecar in a cgroup, from which its agent reads the limit.
func TestSlowDownloadsFitTheDefaultMemoryLimit(t *testing.T) {
	const downloads, client = 40, "east/limited-client"
	members := filepath.Join(memoryCgroup(t, defaultMemoryLimit), "cgroup.procs")
	m := newMesh(startDemo(t, 2, map[string]string{
		"isthmus-proxy": fmt.Sprintf(`case "$*" in *limited-client*) echo 0 >%q || exit;; esac`, members),
	}))
	for _, cluster := range []string{"east", "west"} {
		check(t, m.apply(cluster, exportedService("files-"+cluster, steady)...))
		check(t, m.startServer(cluster, steady, steady))
	}
	check(t, m.start(client, "client"))
	proxies, err := m.proxies()
	check(t, err)
	limited := proxies[client]
	pids, err := os.ReadFile(members)
	check(t, err)
	for _, pid := range []int{limited.agent, limited.envoy} {
		if !strings.Contains("\n"+string(pids), fmt.Sprintf("\n%d\n", pid)) {
			t.Fatalf("the cgroup has the processes %q, want %d among them", pids, pid)
		}
	}
	for _, host := range []string{"files-east" + localDomain, "files-west" + globalDomain} {
		target := m.serviceRoute(client, host)[behaviour.HTTP]
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		err := behaviour.Reach(ctx, behaviour.HTTP, target)
		cancel()
		check(t, err)
		peak := watchMemory(limited)
		m.report(behaviour.Download(t.Context(), &m.servers, target, downloads))
		most, err := peak()
		if err != nil {
			t.Fatalf("%s: the sidecar ended at %d MiB: %v", host, most>>20, err)
		}
		t.Logf("%s: %d downloads took up to %d MiB of %d", host, downloads, most>>20, defaultMemoryLimit>>20)
	}
}
