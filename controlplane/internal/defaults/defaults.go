// Package defaults decides which security defaults a cluster has. A new installation requires the admin permission and
// treats edge proxies as clients without identity. An upgraded cluster does neither until its user chooses to.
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

// The file holds the generation of the defaults that the cluster was installed with.
const (
	file              = "generation"
	original, current = "1", "2"
)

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
	return state.Send(ctx, mesh.SetUpgraded{Upgraded: upgraded})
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
