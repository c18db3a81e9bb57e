// Package restored keeps a restore from undoing the revocations that its backup lacks. [Mark] revokes the stored tokens
// and credentials, and suspends the trust in members and machines. [Server] lets an administrator confirm those.
package restored

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform/adminport"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// Options are what the administrator has decided at the restore.
type Options struct {
	// Confirmed trusts the backup's members, links and machines.
	Confirmed bool
	// KeepCredentials leaves the admin and observer credentials valid.
	KeepCredentials bool
}

// Mark prepares restored state before the control plane opens it. It may be repeated. The keeper may be nil.
func Mark(dir string, keeper store.Keeper, o Options) error {
	err := errors.Join(membership.MarkRestoredIn(dir, keeper, o.Confirmed), machines.MarkRestored(dir, keeper, o.Confirmed, time.Now()))
	if err != nil || o.KeepCredentials {
		return err
	}
	for _, name := range []string{adminport.Directory, "observers"} {
		book, err := store.OpenKept(filepath.Join(dir, name), keeper)
		if err == nil {
			err = observer.RevokeAll(book)
		}
		if err != nil {
			return fmt.Errorf("revoke the backup's credentials: %w", err)
		}
	}
	return nil
}
