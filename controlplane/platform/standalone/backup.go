package standalone

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/platform/restored"
	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/trust/ca"
)

// foreign reports whether a directory of the data directory is left out of backups. The registry is dumped instead of
// copied, and the demo stores its logs and its proxies' files here.
func foreign(name string) bool {
	return strings.HasPrefix(name, "etcd.") || slices.Contains([]string{"etcd", "log", "workload", "gateway", "ingress"}, name)
}

// backUp copies the registry and every directory of the data directory, so a new one needs no change here.
func (c *cluster) backUp(ctx context.Context) (*backup.Archive, error) {
	a, err := backup.Source{
		Dir: c.Dir, Registry: c.objects.Dump, Skip: foreign,
		Independent: []string{"proxies", "keys", "federation/own", "federation/peers", "federation/gateways"},
	}.Collect(ctx)
	if err != nil {
		return nil, err
	}
	if a.Format, err = c.format(); err != nil { // read last: it is raised before the data that needs it is written
		return nil, err
	}
	a.ExternalEtcd = c.embedded == nil
	return a, nil
}

// finishRestore does the part of a restore that needs the registry or knows the data. It does nothing once it has succeeded,
// and each step may be repeated until then.
func (c *cluster) finishRestore(ctx context.Context) error {
	file := filepath.Join(c.Dir, backup.RegistryFile)
	dump, err := os.ReadFile(file)
	if c.restored == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	options := restored.Options{Confirmed: c.restored.Confirmed, KeepCredentials: c.restored.KeepCredentials}
	if err := restored.Mark(c.Dir, nil, options); err != nil {
		return err
	}
	// A slot changes less than once a second, so no generation is used twice, even by two restores of one backup.
	c.leap = platform.Leap + uint32(max(c.restored.Restored.Sub(c.restored.Backup), 0)/time.Second)
	loaded, err := c.objects.Load(ctx, dump, c.restored.ID, c.leap)
	if err != nil {
		return err
	}
	if !loaded {
		c.Log.Warn("the registry already holds objects, so they are used instead of the backup's", "backup", c.restored.Backup)
	}
	if err := os.Remove(file); err != nil {
		return err
	}
	c.Log.Info("restored from a backup", "backup", c.restored.Backup)
	return atomicfile.SyncDir(c.Dir)
}

// afterRestore makes a restored control plane the successor of the lost one, as a new leader is on Kubernetes.
func (c *cluster) afterRestore(s platform.Settings) platform.Settings {
	if c.restored == nil {
		return s
	}
	// The time is higher than any revision of the lost control plane, even if that was itself restored from this backup.
	s.Revision, s.Leap = uint64(max(c.restored.Restored.Unix(), 0)), c.leap
	s.InheritedLedger = time.Since(c.restored.Restored) < ca.WorkloadLeafLife
	return s
}
