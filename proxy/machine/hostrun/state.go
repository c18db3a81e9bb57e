package hostrun

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/trust/store"
)

const (
	systemStateDir = "/run/isthmus-workload"
	recordFile     = "workload.json"
	// deregisterLimit limits one attempt to deregister, so that an unreachable control plane delays an exit only briefly.
	deregisterLimit = 3 * time.Second
)

// stateDir has one directory per workload, which the workload's process keeps locked. An unlocked one is left over, and
// its record says what to undo.
type stateDir string

// openStateDir returns the system's directory for root, else one that belongs to the caller.
func openStateDir(env func(string) string) (stateDir, error) {
	ids := readIDMap()
	candidates := []string{filepath.Join("/tmp", "isthmus-workload-"+strconv.FormatUint(ids.outside(uint64(os.Geteuid())), 10))}
	if runtime := env("XDG_RUNTIME_DIR"); filepath.IsAbs(runtime) && ownedByCaller(runtime) {
		candidates = []string{filepath.Join(runtime, "isthmus-workload"), candidates[0]}
	}
	if os.Geteuid() == 0 && ids.several() {
		candidates = append([]string{systemStateDir}, candidates...)
	}
	for _, dir := range candidates {
		_ = os.Mkdir(dir, 0o755) // it may exist
		if ownedByCaller(dir) && os.Chmod(dir, 0o755) == nil && unix.Access(dir, unix.W_OK) == nil {
			return stateDir(dir), nil
		}
	}
	return "", hint.Wrap(fmt.Errorf("%s is not a writable directory of this user", candidates[0]), "remove it, or make it writable")
}

func ownedByCaller(dir string) bool {
	var st unix.Stat_t
	return unix.Lstat(dir, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR && int(st.Uid) == os.Geteuid() && st.Mode&0o022 == 0
}

// locked runs f while no other process claims a workload or changes the host's network.
func (s stateDir) locked(f func() error) error {
	lock := flock.New(filepath.Join(string(s), "lock")) // mode 0600; any user could lock the directory, which all can read
	if err := lock.Lock(); err != nil {
		return store.WriteError(lock.Path(), err)
	}
	defer lock.Close()
	return f()
}

// record describes a workload that may be registered.
type record struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Source    source `json:"source"`
}

// id names the workload's directory, veth and nftables table. It is short because socket paths and interface names are limited.
func (r record) id() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", r.Namespace, r.Name, r.Source))
	return fmt.Sprintf("%x", sum[:idLength/2])
}

const idLength = 8

// claim is a workload's locked directory.
type claim struct {
	state stateDir
	id    string
	lock  *flock.Flock
}

func (c *claim) path(names ...string) string {
	return filepath.Join(append([]string{string(c.state), c.id}, names...)...)
}

// claim takes a workload's directory. It needs the state directory's lock.
func (s stateDir) claim(id string) (*claim, error) {
	c := &claim{state: s, id: id}
	err := os.MkdirAll(c.path(), 0o755)
	if err == nil {
		err = os.Chmod(c.path(), 0o755) // regardless of the umask
	}
	if err != nil {
		return nil, store.WriteError(c.path(), err)
	}
	c.lock = flock.New(c.path("lock"))
	locked, err := c.lock.TryLock()
	if err == nil && !locked {
		return nil, hint.Wrap(hint.Code(errors.New("a workload with this name is already running on this machine"), "already_exists"),
			"choose another --name, or stop the other workload first")
	}
	return c, store.WriteError(c.lock.Path(), err)
}

// remember stores the record before the workload is registered.
func (c *claim) remember(r record) error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return store.WriteError(c.path(recordFile), os.WriteFile(c.path(recordFile), raw, 0o600))
}

// deregister removes the recorded registration, and then the record.
func (c *claim) deregister() error {
	raw, err := os.ReadFile(c.path(recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var r record
	if err == nil && json.Unmarshal(raw, &r) == nil { // a partial record was never followed by a registration
		if err := r.deregister(); err != nil {
			return hint.Wrap(fmt.Errorf("deregister %s/%s: %w", r.Namespace, r.Name, err),
				"it receives no traffic, and the next 'isthmus workload run' on this machine deregisters it")
		}
	}
	return os.Remove(c.path(recordFile))
}

// deregister succeeds if there is no longer a control plane to ask.
func (r record) deregister() error {
	ctx, cancel := context.WithTimeout(context.Background(), deregisterLimit)
	defer cancel()
	if run := r.Source.Run; run != "" {
		if _, err := os.Stat(run); errors.Is(err, fs.ErrNotExist) && run != machine.ControlPlaneRun { // systemd removes that one at each stop
			return nil
		}
		return machine.Local(run).Deregister(ctx, r.Namespace, r.Name)
	}
	e, err := machine.Find(r.Source.Dir, machine.Filter{Name: r.Source.Enrollment})
	if err == nil {
		err = e.Deregister(ctx, r.Namespace, r.Name)
	}
	if code := hint.CodeOf(err); code == machine.CodeNoEnrollment || code == adminrpc.CodeNotEnrolled {
		return nil // revoking a machine removes its workloads
	}
	return err
}

// clear removes the workload's keys and sockets. Its record and lock remain.
func (c *claim) clear() error {
	entries, err := os.ReadDir(c.path())
	for _, e := range entries {
		if e.Name() != recordFile && e.Name() != "lock" {
			err = errors.Join(err, os.RemoveAll(c.path(e.Name())))
		}
	}
	return err
}

// release removes the workload from the host and unlocks it. The directory stays only for a record that is still needed. It
// needs the state directory's lock.
func (c *claim) release() error {
	defer c.lock.Close()
	err := errors.Join(c.state.detach(c.id), c.clear())
	if _, missing := os.Stat(c.path(recordFile)); missing != nil {
		err = errors.Join(err, os.RemoveAll(c.path()))
	}
	return err
}

// sweep undoes what killed runs have left. A registration that cannot be removed now is tried again by the next sweep.
func (s stateDir) sweep() error {
	var stale []*claim
	err := s.locked(func() error {
		entries, err := os.ReadDir(string(s))
		for _, e := range entries {
			if !e.IsDir() || len(e.Name()) != idLength {
				continue
			}
			if c, err := s.claim(e.Name()); err == nil {
				stale = append(stale, c)
			}
		}
		for _, c := range stale {
			err = errors.Join(err, s.detach(c.id))
		}
		// In parallel, because the lock is held. Without it, a new run would take these workloads for running ones.
		var deregistering sync.WaitGroup
		for _, c := range stale {
			deregistering.Go(func() { _ = c.deregister() })
		}
		deregistering.Wait()
		for _, c := range stale {
			err = errors.Join(err, c.release())
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("clean up after earlier workloads in %s: %w", s, err)
	}
	return nil
}
