//go:build long

package machines

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// expect checks the standard output of a script that must succeed.
func expect(t *testing.T, m *Machine, script, want string) {
	t.Helper()
	if got := m.Run(t, script); got != want {
		t.Errorf("on %s: %s\ngot:\n%s\nwant:\n%s", m.Name, script, got, want)
	}
}

func TestMachinesConnectAndKeepOnlyFilesAcrossReboots(t *testing.T) {
	network := NewNetwork(t)
	server := network.Up(t, "server", "10.9.0.1", "--resolved", "--enable", "nginx")
	client := network.Up(t, "client", "10.9.0.2")
	expect(t, server, "systemctl is-system-running; systemctl is-active systemd-resolved", "running\nactive")
	expect(t, client, "systemctl is-system-running; cat /etc/resolv.conf", "running\nnameserver 127.0.0.1")
	expect(t, client, "findmnt -no VFS-OPTIONS /sys | cut -d, -f1; findmnt -no VFS-OPTIONS /proc/sys | cut -d, -f1", "ro\nro")
	if got := client.Pipe("in", "cat; exit 7"); got.Stdout != "in" || got.Code != 7 {
		t.Errorf("got %s\nwant the input and exit code 7", got)
	}
	for name, reboot := range map[string]func(testing.TB){"reboot": server.Reboot, "reset": server.Reset} {
		server.Run(t, "echo "+name+" >/var/www/html/page; touch /run/marker; nft add table ip marker")
		reboot(t)
		expect(t, client, "curl -sS http://10.9.0.1/page", name)
		expect(t, server, "test ! -e /run/marker; nft list tables", "")
	}
}

func TestMachinesAreRemovedWhenTheirOwnerIsKilled(t *testing.T) {
	network := NewNetwork(t)
	owner := exec.CommandContext(t.Context(), "sleep", "infinity")
	if err := owner.Start(); err != nil {
		t.Fatal(err)
	}
	network.must(t, "--owner", strconv.Itoa(owner.Process.Pid), "up", "orphan", "--address", "10.9.0.1/24")
	cgroup, err := os.ReadFile(filepath.Join(network.state, ".cgroup"))
	if err != nil {
		t.Fatal(err)
	}
	if err := owner.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = owner.Wait() // reports the signal

	// The kernel removes a cgroup only when no process is left in it.
	ticks, deadline := time.Tick(100*time.Millisecond), time.After(patience)
	for _, path := range []string{strings.TrimSpace(string(cgroup)), network.state} {
		for _, err := os.Stat(path); err == nil; _, err = os.Stat(path) {
			select {
			case <-ticks:
			case <-deadline:
				t.Fatalf("%s still exists", path)
			}
		}
	}
}
