package standalone

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/store"
)

// migrate makes the state of the data directory, which may be empty, that of the replicas, and returns its ID.
// The directory remains the original until the last write, so after a failure it starts with or without replicas.
func (l *leader) migrate(ctx context.Context, record replicaRecord) (id string, err error) {
	_, files, err := keptFiles(l.Dir)
	if err != nil {
		return "", err
	}
	record.State, record.Moving = rand.Text(), true
	if err := record.write(l.Dir); err != nil {
		return "", err
	}
	err = l.files.Create(record.State, func() error {
		for _, file := range files {
			if err := l.upload(ctx, file); err != nil {
				return err
			}
		}
		copies, err := platform.RestoreCopies(l.Dir, l.files.State)
		if err != nil {
			return err
		}
		if err := copies.Flush(ctx); err != nil {
			l.Log.Warn("cannot store every cached file in etcd yet", "err", err)
		}
		return l.seedRevision()
	})
	if err == nil && len(files) > 0 {
		l.Log.Info("moved the keys and the federation state into etcd", "dir", l.Dir, "files", len(files))
	}
	if _, missing := os.Stat(filepath.Join(l.Dir, "etcd/member")); err == nil && missing == nil {
		l.Log.Warn("the data directory has an embedded etcd, whose objects replicas do not use", "dir", l.Dir,
			"hint", "if it has objects that you need, move them with isthmus cluster backup and isthmus cluster restore")
	}
	return record.State, err
}

// upload stores one file of the data directory in etcd.
func (l *leader) upload(ctx context.Context, file string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	path := filepath.Join(l.Dir, file)
	if info, err := os.Lstat(path); err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return hint.Wrap(fmt.Errorf("%s is not a regular file", path), "replace it with the file itself, or move it out of the data directory")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	// An audit log in etcd is shortened sooner than one on a disk, so its older entries are saved first.
	if strings.HasPrefix(file, "audit") && len(data) > audit.KeptBytes/2 {
		saved := filepath.Join(l.Dir, strings.ReplaceAll(file, "/", "-")+".before-replicas")
		if err := replaceFile(saved, data); err != nil {
			return err
		}
		l.Log.Info("saved a copy of an audit log, because replicas retain only its newest entries", "file", saved)
	}
	return l.files.Keep(filepath.Dir(path), filepath.Base(path), data)
}

// seedRevision starts the leaders' numbers at the time. That is above the catalogue revisions of a single control plane,
// which are small or count from the time of a restore.
func (l *leader) seedRevision() error {
	leaders, err := store.OpenKept(filepath.Join(l.Dir, leadersDir), l.files)
	if err != nil {
		return err
	}
	next, err := platform.Succeed(leaders) // a backup of replicas has a number
	if err != nil {
		return err
	}
	return platform.Advance(leaders, max(next, uint64(max(time.Now().Unix(), 0))))
}
