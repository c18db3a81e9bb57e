package standalone

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/platform/defaults"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/hint"
)

// recordFile holds the replicaRecord. Backups omit it, so a restored directory is an original.
const recordFile = "replica.json"

// replicaRecord says whether a data directory is the original of its state, or a working copy of the state in etcd.
type replicaRecord struct {
	// ID tells this directory from those of other replicas.
	ID string `json:"id"`
	// State is the ID of the state in etcd, or "" if this replica has seen none.
	State string `json:"state,omitempty"`
	// Moving is true while it is unknown whether this directory's state has become State.
	Moving bool `json:"moving,omitempty"`
}

func (r replicaRecord) isCopy() bool { return r.State != "" && !r.Moving }

// readRecord returns a new record if the directory has none.
func readRecord(dir string) (replicaRecord, error) {
	record, path := replicaRecord{ID: rand.Text()}, filepath.Join(dir, recordFile)
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return record, hint.Wrap(fmt.Errorf("read %s: %w", path, err), "start this replica with an empty --dir; it gets the state from etcd")
	}
	return record, nil
}

func (r replicaRecord) write(dir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(dir, recordFile), append(data, '\n'))
}

// origin is what a data directory has been used for.
type origin struct {
	dir    string
	record replicaRecord
	// hasState is true if it has keys, documents or credentials, and restoring while a restore is not finished.
	hasState, restoring bool
	// started is true if a control plane has opened its state, and embedded if one has run the embedded etcd in it.
	started, embedded bool
}

// checkOrigin returns an error unless a replica can use the data directory with the registry without losing the state of either.
func (c *cluster) checkOrigin(ctx context.Context) (replicaRecord, etcd.Usage, error) {
	record, err := readRecord(c.Dir)
	if err != nil {
		return record, etcd.Usage{}, err
	}
	folders, files, err := keptFiles(c.Dir)
	if err != nil {
		return record, etcd.Usage{}, err
	}
	usage, err := c.objects.Usage(ctx)
	if err != nil {
		return record, usage, err
	}
	exists := func(name string) bool { _, err := os.Stat(filepath.Join(c.Dir, name)); return err == nil }
	return record, usage, origin{
		dir: c.Dir, record: record, restoring: exists(backup.RegistryFile), started: slices.Contains(folders, "trust"), embedded: exists("etcd/member"),
		hasState: slices.ContainsFunc(files, func(file string) bool {
			return filepath.Dir(file) != leadersDir && filepath.Dir(file) != defaults.Directory
		}),
	}.check(usage)
}

// check decides whether a replica may start.
func (o origin) check(u etcd.Usage) error {
	const emptyDir = "start this replica with an empty --dir"
	fail := func(code, message, fix string) error {
		return hint.Wrap(hint.Code(fmt.Errorf(message, o.dir), code), fix+"; nothing was changed")
	}
	switch {
	case u.State != "" && u.State == o.record.State:
		return nil
	case u.State != "" && o.restoring:
		return fail("state_exists", "%s was restored from a backup, but etcd already holds the state of replicas",
			"to use the state in etcd, "+emptyDir+"; to use the backup, stop every replica and delete the keys below /isthmus/ in etcd")
	case u.State != "" && o.hasState:
		return fail("state_mismatch", "%s holds keys or federation state that do not belong to the replicas in this etcd",
			"check --etcd-endpoints; to add this machine to those replicas, "+emptyDir+"; if they were started empty by mistake, stop them, "+
				"delete the keys below "+etcd.ReplicasPrefix+" in etcd, and start this replica first")
	case u.State != "":
		return nil
	case o.record.isCopy():
		return fail("state_missing", "%s belongs to replicas whose state is not in this etcd",
			"check --etcd-endpoints; if etcd has lost its data, restore a backup on one replica (isthmus cluster restore), then "+emptyDir)
	case o.restoring:
		return nil
	case o.hasState && o.embedded && !u.Used:
		return fail("registry_embedded", "the registry of %s is in its embedded etcd, and the external etcd is empty",
			"start without --replica-listen and --etcd-endpoints, run isthmus cluster backup, and restore it into an empty --dir with isthmus cluster restore")
	case u.Used && !o.hasState && !o.record.Moving && (!o.started || o.embedded):
		return fail("not_migrated", "a control plane without replicas has used this etcd, and its state is not in %s",
			"first restart that control plane with --replica-listen, which moves its state into etcd, then start this replica")
	}
	return nil
}

// checkNoCopy returns an error if a control plane without replicas would start on a replica's working copy, which may be outdated.
func checkNoCopy(dir string) error {
	record, err := readRecord(dir)
	if err == nil && record.isCopy() {
		return replicated(fmt.Errorf("%s belongs to a replica, whose state is in etcd", dir))
	}
	return err
}

// checkNoReplicas returns an error if a control plane without replicas would write to the registry of replicas.
func (c *cluster) checkNoReplicas(ctx context.Context) error {
	usage, err := c.objects.Usage(ctx)
	if err == nil && usage.State != "" {
		return replicated(fmt.Errorf("etcd at %v holds the state of a control plane with replicas", c.Etcd.Endpoints))
	}
	return err
}

func replicated(err error) error {
	return hint.Wrap(hint.Code(err, "replicated"),
		"add --replica-listen IP:15011, even for a single replica; to run without it, restore a backup into an empty --dir and an empty etcd")
}
