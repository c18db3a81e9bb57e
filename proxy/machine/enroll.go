//go:build linux

package machine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gofrs/flock"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// pendingExtension marks an enrollment that the control plane may or may not have accepted.
const pendingExtension = ".pending"

// Request is what [Enroll] needs.
type Request struct {
	Token               *adminpb.MachineToken
	Name, Address, Zone string
	// UID and GID own the enrollment's file; -1 means this process's.
	UID, GID int
	// Check, if set, runs before anything is changed, unless the machine has already enrolled with this token.
	Check func() error
	// Replace allows an enrollment with this name and identity to exist. It stays until the new one is accepted.
	Replace bool
	// inspect becomes the enrollment's.
	inspect func() *adminpb.MachineHost
}

// Enroll exchanges a token for an enrollment in dir. It stores the secret before it uses the token, and the control plane accepts the
// same request again. So after a crash or a kill at any point, repeating the call completes it.
func Enroll(ctx context.Context, dir string, r Request) (Enrollment, error) {
	unlock, err := lock(dir)
	if err != nil {
		return Enrollment{}, err
	}
	defer unlock()
	t, grant := r.Token, r.Token.GetGrant()
	final, pending := filepath.Join(dir, r.Name+extension), filepath.Join(dir, r.Name+pendingExtension)
	old, done, err := r.existing(ctx, final)
	if err != nil || done {
		return old, err
	}
	e := Enrollment{
		Name: r.Name, Cluster: t.GetCluster(), ControlPlane: t.GetControlPlane(), Role: KindOf(grant.GetRole()), Namespace: grant.GetNamespace(),
		ServiceAccount: grant.GetServiceAccount(), Group: grant.GetGroup(), Address: cmp.Or(r.Address, old.Address), Zone: cmp.Or(r.Zone, old.Zone), Token: t.GetId(), ServerKey: t.GetServerKey(), Secret: make([]byte, 32),
		Egress: grant.GetRole() == string(mesh.EgressRole), inspect: r.inspect,
	}
	var replaces []byte
	if bytes.Equal(old.ServerKey, e.ServerKey) { // no other control plane gets the secret
		replaces = old.Secret
	}
	if err := checkDistinct(dir, e); err != nil {
		return Enrollment{}, err
	}
	if r.Check != nil {
		if err := r.Check(); err != nil {
			return Enrollment{}, err
		}
	}
	rand.Read(e.Secret) // never fails
	interrupted, err := read(pending)
	resumed := err == nil && bytes.Equal(interrupted.ServerKey, e.ServerKey)
	if resumed {
		e.Secret = interrupted.Secret
	}
	if err := write(pending, e, r.UID, r.GID); err != nil {
		return Enrollment{}, store.WriteError(pending, err)
	}
	sent := false
	err = e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
		sent = true
		address, _ := e.address(local) // only a registration needs one
		_, err := client.Enroll(ctx, &adminpb.EnrollRequest{
			Machine: e.credential(local), TokenId: t.GetId(), TokenSecret: t.GetSecret(), Address: address, AddressFixed: e.Address != "",
			Replaces: replaces,
		})
		return err
	})
	switch code := status.Code(err); {
	case err == nil:
		return e, store.WriteError(final, rename(pending, final))
	case sent && (code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled):
		return Enrollment{}, hint.Wrap(fmt.Errorf("the control plane did not respond: %w", err), "run the same command again to complete the enrollment")
	case resumed:
		return Enrollment{}, err
	}
	return Enrollment{}, errors.Join(err, os.Remove(pending))
}

// existing returns the enrollment that the request replaces, if any. done is true if the request has already created it.
func (r Request) existing(ctx context.Context, path string) (old Enrollment, done bool, err error) {
	old, err = read(path)
	if errors.Is(err, fs.ErrNotExist) || r.Replace && hint.CodeOf(err) == "enrollment_damaged" {
		return Enrollment{}, false, nil
	} else if err != nil {
		return Enrollment{}, false, err
	}
	old.inspect = r.inspect
	if old.Token == r.Token.GetId() {
		if !r.Replace {
			return old, true, nil
		}
		// A reusable token enrolls again after an expiry.
		if _, err := old.Status(ctx); hint.CodeOf(err) != adminrpc.CodeNotEnrolled {
			return old, true, err
		}
	}
	grant := r.Token.GetGrant()
	same := old.Role == KindOf(grant.GetRole()) && old.Namespace == grant.GetNamespace() && old.ServiceAccount == grant.GetServiceAccount()
	if r.Replace && same {
		return old, false, nil
	}
	fix := "choose another --name for a second identity, or first run: isthmus machine leave " + r.Name
	if same {
		fix = replaceHint
	}
	err = fmt.Errorf("this machine already has the enrollment %s", describe([]Enrollment{old}))
	return Enrollment{}, false, hint.Wrap(hint.Code(err, "already_exists"), fix)
}

const replaceHint = "to enroll again and keep the sidecars, add --replace"

// checkDistinct rejects an enrollment that [Find] could not tell from an existing one.
func checkDistinct(dir string, e Enrollment) error {
	f := Filter{Role: e.Role}
	if e.Role == mesh.Sidecar {
		f.Namespace, f.ServiceAccount = e.Namespace, e.ServiceAccount
	}
	if other, err := Find(dir, f); err == nil && other.Name != e.Name {
		return hint.Wrapf(hint.Code(fmt.Errorf("this machine already has an enrollment with %s: %s", f, other.Name), "already_exists"),
			"use that enrollment, or first run 'isthmus machine leave %s'; %s without --name", other.Name, replaceHint)
	}
	return nil
}

// Leave revokes an enrollment at the control plane, unless local is set or this host is a copy, and then deletes its file.
func Leave(ctx context.Context, dir string, e Enrollment, local bool) error {
	unlock, err := lock(dir)
	if err != nil {
		return err
	}
	defer unlock()
	if !local {
		err := e.call(ctx, func(client adminrpc.EnrollmentClient, local net.Addr) error {
			_, err := client.Unenroll(ctx, &adminpb.UnenrollRequest{Machine: e.credential(local)})
			return err
		})
		if err != nil && hint.CodeOf(err) != adminrpc.CodeNotEnrolled {
			return hint.Wrapf(err, "try again, or add --local and later, unless this host is a copy, run on the control plane: "+
				"isthmus machine revoke %s", e.Name)
		}
	}
	if err := os.Remove(filepath.Join(dir, e.Name+extension)); err != nil {
		return fmt.Errorf("delete the enrollment: %w", err)
	}
	return nil
}

// lock creates dir, which every role's user may list, and locks it against other commands.
func lock(dir string) (unlock func(), err error) {
	if err = os.Mkdir(dir, 0o755); err == nil {
		err = os.Chmod(dir, 0o755) // regardless of the umask
	} else if errors.Is(err, fs.ErrExist) {
		err = syscall.Access(dir, 2) // W_OK
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("write to %s: %w", dir, err), exit.CodeNotAllowed), "run the command with sudo")
	} else if err != nil {
		return nil, store.WriteError(dir, err)
	}
	f := flock.New(dir, flock.SetFlag(os.O_RDONLY))
	if locked, err := f.TryLock(); err != nil {
		return nil, fmt.Errorf("lock the enrollments: %w", err)
	} else if !locked {
		return nil, hint.Wrap(fmt.Errorf("%s is locked", dir), "wait for the other 'isthmus machine' command to finish")
	}
	return func() { f.Close() }, nil
}

// write replaces a file atomically. It needs the lock, because it removes what a killed command left.
func write(path string, e Enrollment, uid, gid int) error {
	raw, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return err
	}
	if err := atomicfile.Clean(filepath.Dir(path)); err != nil {
		return err
	}
	return atomicfile.WriteOwned(path, append(raw, '\n'), 0o600, uid, gid)
}

// rename renames a file within its directory, durably.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}
