package kube

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// validShards is the number of files that hold the last valid versions, so that one change rewrites only a part of them.
	validShards = 16
	// maxValidShard limits the objects of one file, in bytes before compression.
	maxValidShard = 4 << 20
	// validPause is the time between two rounds of writes, and validFlush limits the last round at shutdown.
	validPause, validFlush = time.Second, 3 * time.Second
	// validFormat is the version of the files' format.
	validFormat = 1
)

// Keeper stores files for the next leader. [State] implements it.
type Keeper interface {
	Files(folder string) (map[string][]byte, error)
	Keep(folder, name string, data []byte) error
	Forget(folder, name string) error
}

// validVersion is the last valid version of one object.
type validVersion struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// UID tells the object from an earlier one of the same name.
	UID    string          `json:"uid"`
	Object json.RawMessage `json:"object"`

	listed bool // the API server has shown the object since this process started
}

type validFile struct {
	Format  int            `json:"format"`
	Objects []validVersion `json:"objects"`
}

// lastValid holds the last valid version of every configuration object, and writes them behind. It cannot wait until an object
// turns invalid: the validating webhook admits invalid objects exactly when no control plane runs.
type lastValid struct {
	keeper  Keeper // nil: they are kept in memory only
	dir     string
	log     *slog.Logger
	changed chan struct{} // of capacity 1

	mu     sync.Mutex // guards shards and dirty
	shards [validShards]map[mesh.ObjectName]validVersion
	dirty  [validShards]bool
}

func newLastValid(keeper Keeper, dir string, log *slog.Logger) *lastValid {
	l := &lastValid{keeper: keeper, dir: dir, log: log, changed: make(chan struct{}, 1)}
	for i := range l.shards {
		l.shards[i] = map[mesh.ObjectName]validVersion{}
	}
	return l
}

func shardOf(name mesh.ObjectName) int {
	return int(crc32.ChecksumIEEE([]byte(name.Kind+"/"+name.Namespace+"/"+name.Name)) % validShards)
}

func shardFile(shard int) string { return fmt.Sprintf("%x.json", shard) }

// load reads what earlier leaders wrote.
func (l *lastValid) load() error {
	if l.keeper == nil {
		return nil
	}
	files, err := l.keeper.Files(l.dir)
	if err != nil {
		return fmt.Errorf("read the last valid versions of objects: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for file, data := range files {
		var content validFile
		err := json.Unmarshal(data, &content)
		if content.Format > validFormat {
			err := fmt.Errorf("read the last valid versions of objects: %s has format %d, this release reads up to %d", file, content.Format, validFormat)
			return hint.Wrap(err, "run the newer release of the control plane again")
		} else if err != nil {
			l.log.Warn("cannot read the saved copies that replace invalid objects; ignoring them", "file", file, "err", err)
			continue
		}
		for _, v := range content.Objects {
			name := mesh.ObjectName{Kind: v.Kind, Namespace: v.Namespace, Name: v.Name}
			l.shards[shardOf(name)][name] = v
		}
	}
	return nil
}

// touch schedules the write of a shard. l.mu is held.
func (l *lastValid) touch(shard int) {
	l.dirty[shard] = true
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// put records a valid version.
func (l *lastValid) put(name mesh.ObjectName, uid string, object []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	shard := shardOf(name)
	if old := l.shards[shard][name]; old.UID != uid || !bytes.Equal(old.Object, object) {
		l.touch(shard)
	}
	l.shards[shard][name] = validVersion{Kind: name.Kind, Namespace: name.Namespace, Name: name.Name, UID: uid, Object: object, listed: true}
}

// get returns the last valid version of an object that is invalid now; nil if there is none.
func (l *lastValid) get(name mesh.ObjectName, uid string) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	shard := l.shards[shardOf(name)]
	v, ok := shard[name]
	if !ok || v.UID != uid {
		return nil
	}
	v.listed = true
	shard[name] = v
	return v.Object
}

// drop forgets a deleted object.
func (l *lastValid) drop(name mesh.ObjectName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	shard := shardOf(name)
	if _, ok := l.shards[shard][name]; ok {
		delete(l.shards[shard], name)
		l.touch(shard)
	}
}

// prune forgets the objects that were deleted while no control plane ran. Call it after the first complete list.
func (l *lastValid) prune() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, shard := range l.shards {
		for name, v := range shard {
			if !v.listed {
				delete(shard, name)
				l.touch(i)
			}
		}
	}
}

// run writes changes until ctx ends, and then once more.
func (l *lastValid) run(ctx context.Context) {
	if l.keeper == nil {
		return
	}
	defer func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), validFlush)
		defer cancel()
		if err := l.flush(last); err != nil {
			l.log.Warn("the stored last valid versions of objects may be outdated when the next leader starts", "err", err)
		}
	}()
	for failing := false; ; {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return
		}
		err := l.flush(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			l.log.Warn("cannot store the last valid versions of objects; retrying", "err", err)
		}
		failing = err != nil
		select {
		case <-time.After(validPause):
		case <-ctx.Done():
			return
		}
	}
}

// flush writes the shards that changed. One that fails stays scheduled.
func (l *lastValid) flush(ctx context.Context) (failure error) {
	for shard := range validShards {
		l.mu.Lock()
		var versions []validVersion
		dirty := l.dirty[shard]
		if dirty {
			versions, l.dirty[shard] = slices.Collect(maps.Values(l.shards[shard])), false
		}
		l.mu.Unlock()
		if !dirty {
			continue
		}
		err := ctx.Err()
		if err == nil {
			err = l.write(shard, versions)
		}
		if err != nil {
			failure = cmp.Or(failure, err)
			l.mu.Lock()
			l.touch(shard)
			l.mu.Unlock()
		}
	}
	return failure
}

func (l *lastValid) write(shard int, versions []validVersion) error {
	if len(versions) == 0 {
		return l.keeper.Forget(l.dir, shardFile(shard))
	}
	kept := fitting(versions, maxValidShard)
	if len(kept) < len(versions) {
		l.log.Warn("the configuration is too large to store: the last valid versions of some objects will be lost on restart", "namespace", versions[len(kept)].Namespace)
	}
	data, err := json.Marshal(validFile{Format: validFormat, Objects: kept})
	if err != nil {
		return fmt.Errorf("encode the last valid versions of objects: %w", err)
	}
	return l.keeper.Keep(l.dir, shardFile(shard), data)
}

// fitting sorts versions and returns the first ones, up to limit bytes. The namespaces with the least configuration come first, so
// that a namespace with too much loses only its own.
func fitting(versions []validVersion, limit int) []validVersion {
	sizes := map[string]int{}
	for _, v := range versions {
		sizes[v.Namespace] += len(v.Object)
	}
	slices.SortFunc(versions, func(a, b validVersion) int {
		return cmp.Or(cmp.Compare(sizes[a.Namespace], sizes[b.Namespace]), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	for i, v := range versions {
		if limit -= len(v.Object); limit < 0 {
			return versions[:i]
		}
	}
	return versions
}
