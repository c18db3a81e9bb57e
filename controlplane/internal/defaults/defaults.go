// Package defaults decides which security defaults a cluster has. A new installation requires the admin permission, treats
// edge proxies as clients without identity, denies the pods of unenforced guards, and has strictGuards.
// An upgraded cluster does not until its user chooses to.
//
// The decision comes from the stored state, because Helm and GitOps tools cannot tell an installation from an upgrade alike.
package defaults

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// Directory, below the data directory, holds the decision.
const Directory = "defaults"

// The file holds the generation of the defaults that the cluster was installed with. Release 0.4.0 wrote unguarded, and 0.5.0 lax.
const (
	file                              = "generation"
	original, unguarded, lax, current = "1", "2", "3", "4"
)

// RequireGuards reports whether the cluster was installed with the default that denies the pods of unenforced guards. Any replica
// may call it. read returns a file below the data directory, or nil.
func RequireGuards(ctx context.Context, read func(ctx context.Context, path string) ([]byte, error)) (bool, error) {
	stored, err := read(ctx, Directory+"/"+file)
	if err != nil {
		return false, err
	}
	if stored == nil { // the leader is yet to decide
		member, err := read(ctx, membership.MemberFile)
		return member == nil, err
	}
	generation := strings.TrimSpace(string(stored))
	return generation != original && generation != unguarded, nil
}

// Load applies the cluster's defaults to the settings and the mesh state. The leader calls it after it has opened the
// federation state in dataDir, and before the cluster can join a federation or serve a proxy.
func Load(ctx context.Context, dataDir string, settings *platform.Settings, state platform.State) error {
	generation, err := decide(dataDir, settings.Keeper)
	if err != nil {
		return fmt.Errorf("determine the cluster's security defaults: %w", err)
	}
	upgraded := generation == original
	if settings.DefaultAdminAccess {
		settings.AdminAccess.Required = !upgraded
	}
	return state.Send(ctx, mesh.SetUpgraded{Upgraded: upgraded}, mesh.SetUnguarded{Unguarded: upgraded || generation == unguarded},
		mesh.SetLax{Lax: upgraded || generation == unguarded || generation == lax})
}

// decide returns the stored generation, and stores one if there is none. Only an earlier release can have left a
// membership without it. Other state proves nothing: a first start that failed halfway leaves some too.
func decide(dataDir string, keeper store.Keeper) (string, error) {
	dir, err := store.OpenKept(filepath.Join(dataDir, Directory), keeper)
	if err != nil {
		return "", err
	}
	stored, err := dir.Read(file)
	if !errors.Is(err, fs.ErrNotExist) {
		return strings.TrimSpace(string(stored)), err
	}
	generation := original
	if _, err := os.Stat(filepath.Join(dataDir, membership.MemberFile)); errors.Is(err, fs.ErrNotExist) {
		generation = current
	} else if err != nil {
		return "", err
	}
	return generation, dir.Write(file, []byte(generation+"\n"))
}
