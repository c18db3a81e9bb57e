package hostrun

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
)

// idMap is the user namespace's uid_map; see user_namespaces(7).
type idMap []struct{ inside, outside, count uint64 }

func readIDMap() idMap {
	raw, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		raw = []byte("0 0 4294967295") // a kernel without user namespaces
	}
	return parseIDMap(string(raw))
}

func parseIDMap(text string) idMap {
	lines := slices.Collect(strings.Lines(text))
	m := make(idMap, len(lines))
	for i, line := range lines {
		_, _ = fmt.Sscan(line, &m[i].inside, &m[i].outside, &m[i].count) // a bad line maps nothing
	}
	return m
}

func (m idMap) lookup(id uint64) (outside uint64, mapped bool) {
	for _, r := range m {
		if id >= r.inside && id-r.inside < r.count {
			return r.outside + id - r.inside, true
		}
	}
	return id, false
}

func (m idMap) outside(id uint64) uint64 {
	outside, _ := m.lookup(id)
	return outside
}

func (m idMap) has(id uint32) bool {
	_, mapped := m.lookup(uint64(id))
	return mapped
}

func (m idMap) several() bool { return len(m) > 1 || len(m) == 1 && m[0].count > 1 }

// account is a user that a process runs as.
type account struct {
	// credential is nil for the caller.
	credential *syscall.Credential
	// env replaces variables of the caller's environment.
	env []string
}

func (a account) uid() int {
	if a.credential == nil {
		return os.Geteuid()
	}
	return int(a.credential.Uid)
}

// own gives a file to the account.
func (a account) own(path string) error {
	if a.credential == nil {
		return nil
	}
	return os.Lchown(path, int(a.credential.Uid), int(a.credential.Gid))
}

// lookupAccount finds a user by name or UID.
func lookupAccount(name string) (account, error) {
	u, err := user.Lookup(name)
	if _, notNumeric := strconv.ParseUint(name, 10, 32); err != nil && notNumeric == nil {
		u, err = user.LookupId(name)
	}
	if err != nil {
		return account{}, err
	}
	groups, err := u.GroupIds()
	if err != nil {
		return account{}, fmt.Errorf("list the groups of %s: %w", name, err)
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return account{}, fmt.Errorf("read the IDs of %s: %w", name, err)
		}
		ids = append(ids, uint32(id))
	}
	return account{
		credential: &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]},
		env:        []string{"HOME=" + u.HomeDir, "USER=" + u.Username, "LOGNAME=" + u.Username},
	}, nil
}

// accounts returns the users of the sidecar and of the program. The sidecar runs as the caller where the package's user is not available.
func accounts(config Config) (sidecar, program account, err error) {
	ids := readIDMap()
	canSwitch := os.Geteuid() == 0 && ids.several()
	if a, err := lookupAccount(machine.User(mesh.Sidecar)); err == nil && canSwitch && a.uid() != 0 && ids.has(a.credential.Uid) {
		sidecar.credential = &syscall.Credential{Uid: a.credential.Uid, Gid: a.credential.Gid}
	}
	name := config.User
	if canSwitch {
		name = cmp.Or(name, config.Env("SUDO_UID"))
	}
	if name == "" {
		return sidecar, program, nil
	}
	program, err = lookupAccount(name)
	switch {
	case err != nil:
		err = hint.Wrap(exit.Usagef("cannot run the command as user %s: %v", name, err), "specify a user from /etc/passwd with --user")
	case program.uid() == os.Geteuid():
		program.credential = nil
	case !canSwitch || !ids.has(program.credential.Uid):
		err = hint.Wrap(hint.Code(fmt.Errorf("--user %s: this process cannot switch to that user", name), exit.CodeNotAllowed), "run the command with sudo, or omit --user")
	case program.uid() == sidecar.uid():
		err = hint.Wrap(exit.Usagef("--user %s: this is the sidecar's user, whose traffic bypasses the mesh", name), "choose another user")
	}
	return sidecar, program, err
}

var errRoot = hint.Wrap(errors.New("the command runs as root, so it can read every key on this machine and bypass its sidecar"), "run it as another user with --user")
