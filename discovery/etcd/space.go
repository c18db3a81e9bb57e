package etcd

import (
	"fmt"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/limits"
)

// reserveBytes of the disk are left to etcd. A write that finds no room ends etcd for good (its log and its database
// must not differ), so objects are refused while there is room for some: a log segment made ahead, a step of the
// database's growth (16 MiB), and the addresses and slots that keep being written.
const reserveBytes = 32 << 20

// Space is nil while there is room for more objects. An error has code disk_full and a hint.
func (s *Server) Space() error {
	free, _, err := diskOf(s.dir)
	if err != nil {
		return err
	}
	return spaceOf(s.dir, uint64(free))
}

// diskOf returns the bytes that are free and in use on the file system of dir.
func diskOf(dir string) (free, used int64, err error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return 0, 0, fmt.Errorf("check disk space of %s: %w", dir, err)
	}
	return int64(disk.Bavail) * int64(disk.Bsize), int64(disk.Blocks-disk.Bfree) * int64(disk.Bsize), nil
}

// DiskLimits returns the use of the file system of a data directory. The reserve counts as used.
func DiskLimits(dir string) []limits.Reading {
	free, used, err := diskOf(dir)
	if err != nil || free+used == 0 { // some network file systems report no size
		return nil
	}
	return []limits.Reading{limits.Disk.Of(dir, used+min(free, reserveBytes), used+free)}
}

func spaceOf(dir string, free uint64) error {
	if free >= reserveBytes {
		return nil
	}
	err := hint.Code(fmt.Errorf("the disk of %s has %d MiB free, below the reserve of %d MiB, so writes are rejected", dir, free>>20, reserveBytes>>20), "disk_full")
	return hint.Wrapf(err, "free some space (df %s), then retry; no restart is needed, and running workloads are not affected", dir)
}

// Store is a store on the server's client that takes no new objects while the disk is nearly full. Deletions go on.
func (s *Server) Store() *Store {
	store := NewStore(s.client)
	store.space, store.makeRoom = s.Space, s.upkeep.makeRoom
	return store
}
