package hostrun

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/trust/store"
)

// The kernel forwards a packet if the interface that received it has forwarding enabled. So on a machine that is no router,
// workloads enable it per interface, and their rules drop what those interfaces receive for anything but a workload. The
// global switch is never written, because that resets other settings. A file lists the interfaces to restore.

const interfaceSettings = "/proc/sys/net/ipv4/conf"

func forwardingPath(name string) string { return filepath.Join(interfaceSettings, name, "forwarding") }

func forwards(name string) bool {
	raw, err := os.ReadFile(forwardingPath(name))
	return err == nil && strings.TrimSpace(string(raw)) != "0"
}

// interfaceNames omits the loopback interface.
func interfaceNames() ([]string, error) {
	entries, err := os.ReadDir(interfaceSettings)
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	var names []string
	for _, e := range entries {
		if name := e.Name(); name != "all" && name != "default" && name != "lo" {
			names = append(names, name)
		}
	}
	return names, nil
}

// forwardingFile is specific to the network namespace, because several may share the directory.
func (s stateDir) forwardingFile() string {
	var st unix.Stat_t
	_ = unix.Stat("/proc/self/ns/net", &st)
	return filepath.Join(string(s), fmt.Sprintf("forwarding-%d", st.Ino))
}

// recordedForwarding returns the interfaces on which workloads have enabled forwarding. There are none once the machine has
// become a router, for example because Docker has started.
func (s stateDir) recordedForwarding() []string {
	if forwards("all") {
		return nil
	}
	raw, _ := os.ReadFile(s.forwardingFile())
	return strings.Fields(string(raw))
}

// planForwarding returns the interfaces that do not forward yet, and all whose forwarding must be restricted after that.
func (s stateDir) planForwarding(ownVeth string) (enable, restrict []string, err error) {
	names, err := interfaceNames()
	recorded, router := s.recordedForwarding(), forwards("all")
	for _, name := range names {
		off := !forwards(name)
		if off && (name == ownVeth || !isVeth(name) && !router) {
			enable = append(enable, name)
		}
		if !isVeth(name) && !router && (off || slices.Contains(recorded, name)) {
			restrict = append(restrict, name)
		}
	}
	return enable, restrict, err
}

// enableForwarding carries out a plan whose rules are installed. It needs the state directory's lock.
func (s stateDir) enableForwarding(enable, restrict []string) error {
	file := s.forwardingFile()
	if err := atomicfile.Write(file, []byte(strings.Join(restrict, "\n")), 0o600); err != nil {
		return store.WriteError(file, err)
	}
	return setForwarding(enable, "1")
}

// restoreForwarding undoes enableForwarding if no workload is left. It needs the state directory's lock.
func (s stateDir) restoreForwarding() error {
	names, err := interfaceNames()
	if err != nil || slices.ContainsFunc(names, isVeth) {
		return err
	}
	if err := setForwarding(s.recordedForwarding(), "0"); err != nil {
		return err
	}
	if err := os.Remove(s.forwardingFile()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func setForwarding(names []string, value string) error {
	for _, name := range names {
		if err := writeSysctl(forwardingPath(name), value); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("set IPv4 forwarding on %s: %w", name, err)
		}
	}
	return nil
}
