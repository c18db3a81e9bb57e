package checks

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// repository is the root of the checkout, relative to this package.
const repository = "../../.."

// machines are Debian machines with systemd (hack/machines) on a lab's link.
type machines struct {
	state, netns string
	link         netip.Addr // the link's own address; the machines' addresses follow it
}

// newMachines builds the package. The machines are removed when the test ends.
func newMachines(t *testing.T, c *cluster) *machines {
	t.Helper()
	if out, err := exec.Command("make", "-C", repository, "deb").CombinedOutput(); err != nil {
		t.Fatalf("make deb: %v\n%s", err, out)
	}
	out, err := kubelab("exec", "--name", c.lab, "link", "--", "sh", "-c", "readlink /proc/self/ns/net; ip -o route get "+c.Nodes[0].Link)
	_, source, found := strings.Cut(out, " src ")
	if !found {
		t.Fatalf("find the link: %q, %v", out, err)
	}
	m := &machines{state: filepath.Join(t.TempDir(), "machines"), link: netip.MustParseAddr(strings.Fields(source)[0])}
	c.background(t, "link", "sleep", "infinity") // gives the namespace a path
	eventually(t, "a process is on the link", func() error {
		paths, _ := filepath.Glob("/proc/[0-9]*/ns/net")
		for _, path := range paths {
			command, _ := os.ReadFile(filepath.Join(path, "../../comm"))
			if target, _ := os.Readlink(path); target == strings.Fields(out)[0] && string(command) == "sleep\n" {
				m.netns = path
				return nil
			}
		}
		return os.ErrNotExist
	})
	t.Cleanup(func() { m.must(t, "down") })
	return m
}

func (m *machines) command(args ...string) *exec.Cmd {
	return exec.Command(filepath.Join(repository, "hack/machines/machines.sh"), append([]string{"--state", m.state, "--owner", strconv.Itoa(os.Getpid())}, args...)...)
}

func (m *machines) must(t *testing.T, args ...string) {
	t.Helper()
	if out, err := m.command(args...).CombinedOutput(); err != nil {
		t.Fatalf("machines.sh %v: %v\n%s", args, err, out)
	}
}

// machine is one of them.
type machine struct {
	*machines
	name, address string
}

// up boots a machine and installs the package. The options are those of machines.sh up.
func (m *machines) up(t *testing.T, name string, options ...string) machine {
	t.Helper()
	m.link = m.link.Next()
	made := machine{machines: m, name: name, address: m.link.String()}
	m.must(t, append([]string{"up", name, "--address", made.address + "/20", "--netns", m.netns, "--bridge", "switch"}, options...)...)
	t.Cleanup(func() {
		if t.Failed() {
			out, err := made.try("journalctl --no-pager --no-hostname --lines 60")
			t.Logf("journal of %s: %v\n%s", name, err, out)
		}
	})
	m.must(t, "copy", name, filepath.Join(repository, "bin/isthmus.deb"), "/root/isthmus.deb")
	made.run(t, "dpkg --install isthmus.deb")
	return made
}

// try runs a script as root, and returns its standard output.
func (m machine) try(script string) (string, error) {
	command := m.command("exec", m.name, "--", "sh", "-ec", script)
	var problems strings.Builder
	command.Stderr = &problems
	out, err := command.Output()
	if err != nil {
		err = fmt.Errorf("on %s: %s: %w\n%s%s", m.name, script, err, out, &problems)
	}
	return strings.TrimSpace(string(out)), err
}

func (m machine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// as returns a function that runs a script as another user.
func (m machine) as(user string) func(string) (string, error) {
	return func(script string) (string, error) {
		return m.try("cd /; exec sudo -u " + user + " sh -ec '" + strings.ReplaceAll(script, "'", `'\''`) + "'")
	}
}
