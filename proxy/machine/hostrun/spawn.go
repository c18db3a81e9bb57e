package hostrun

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/netns"
)

// spawn starts cmd from a thread that prepare has changed, and then calls wait there. The kernel kills the process when that
// thread ends, which it does when wait returns or this process is killed.
func spawn(cmd *exec.Cmd, prepare func() error, wait func()) error {
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	started := make(chan error)
	go netns.OnThread(func() error {
		err := prepare()
		if err == nil {
			err = cmd.Start()
		}
		if started <- err; err == nil {
			wait()
		}
		return nil
	})
	return <-started
}

func hasCapabilities(wanted ...uintptr) bool {
	var data [2]unix.CapUserData
	if unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &data[0]) != nil {
		return false
	}
	return !slices.ContainsFunc(wanted, func(c uintptr) bool { return data[c/32].Effective&(1<<(c%32)) == 0 })
}

// inheritNoCapabilities empties the calling thread's inheritable set, and with it the ambient set.
func inheritNoCapabilities() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	err := unix.Capget(&header, &data[0])
	if err == nil {
		data[0].Inheritable, data[1].Inheritable = 0, 0
		err = unix.Capset(&header, &data[0])
	}
	if err != nil {
		return fmt.Errorf("clear inheritable capabilities: %w", err)
	}
	return nil
}

// confine keeps the programs that the calling thread starts from ever gaining a capability that is not listed.
func confine(allowed ...uintptr) error {
	for c := uintptr(0); ; c++ {
		if slices.Contains(allowed, c) {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); errors.Is(err, unix.EINVAL) {
			break // the kernel has no more
		} else if err != nil {
			return fmt.Errorf("drop capability %d: %w", c, err)
		}
	}
	return errors.Join(inheritNoCapabilities(), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}

// resolverDirs have the sockets through which glibc asks a daemon on the host, which does not know the mesh's names.
var resolverDirs = []string{"/run/systemd/resolve", "/run/nscd"}

// hideResolvers gives the calling thread a mount namespace in which dirs have no sockets, so that lookups use port 53. It
// covers whole directories, because a daemon that restarts replaces its socket, which would remove a mount on it.
func hideResolvers(dirs []string) error {
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
		_, err := os.Stat(dir)
		return err != nil
	})
	if len(dirs) == 0 {
		return nil
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	// The host's later mounts still appear, and ours do not reach the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("separate the mounts from the host's: %w", err)
	}
	for _, dir := range dirs {
		if err := coverKeepingConfiguration(dir); err != nil {
			return fmt.Errorf("hide the sockets in %s: %w", dir, err)
		}
	}
	return nil
}

// coverKeepingConfiguration retains copies of the .conf files, to which /etc/resolv.conf may link.
func coverKeepingConfiguration(dir string) error {
	names, err := fs.Glob(os.DirFS(dir), "*.conf")
	if err != nil {
		return err
	}
	files := map[string][]byte{}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if content, err := os.ReadFile(path); err == nil {
			files[path] = content
		}
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0755,size=1m"); err != nil {
		return err
	}
	for path, content := range files {
		if err := errors.Join(os.WriteFile(path, content, 0o644), os.Chmod(path, 0o644)); err != nil {
			return err
		}
	}
	return nil
}
