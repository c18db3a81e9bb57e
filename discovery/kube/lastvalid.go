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

	"isthmus.dev/isthmus/internal/backoff"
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
	// validRefresh is how often a follower compares the versions that replace invalid objects with the leader's.
	validRefresh = 10 * time.Second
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
	UID string `json:"uid"`
	// Version is a resourceVersion at which the object had this content. It orders the copies of different replicas.
	Version int64           `json:"version,omitempty"`
	Object  json.RawMessage `json:"object"`

	listed bool // the API server has shown the object since this process started
}

type validFile struct {
	Format  int            `json:"format"`
	Objects []validVersion `json:"objects"`
}

type validShard = map[mesh.ObjectName]validVersion

// lastValid holds the last valid version of every configuration object, and the leader writes them behind. It cannot wait until an
// object turns invalid: the validating webhook admits invalid objects exactly when no control plane runs.
type lastValid struct {
	stored  func(ctx context.Context, file string) ([]byte, error) // nil: there are none
	log     *slog.Logger
	changed chan struct{} // of capacity 1
	loaded  chan struct{} // closed by load

	mu      sync.Mutex // guards the rest
	shards  [validShards]validShard
	dirty   [validShards]bool
	invalid map[mesh.ObjectName]string // the UIDs of the objects that are invalid now
	pruned  bool
	leads   bool
}

func newLastValid(stored func(context.Context, string) ([]byte, error), log *slog.Logger) *lastValid {
	l := &lastValid{stored: stored, log: log, changed: make(chan struct{}, 1), loaded: make(chan struct{}), invalid: map[mesh.ObjectName]string{}}
	for i := range l.shards {
		l.shards[i] = validShard{}
	}
	return l
}

func shardOf(name mesh.ObjectName) int {
	return int(crc32.ChecksumIEEE([]byte(name.Kind+"/"+name.Namespace+"/"+name.Name)) % validShards)
}

func shardFile(shard int) string { return fmt.Sprintf("%x.json", shard) }

// decode returns the content of a file, which is empty if the file is missing or unreadable.
func (l *lastValid) decode(shard int, data []byte) (validShard, error) {
	if data == nil {
		return nil, nil
	}
	var content validFile
	err := json.Unmarshal(data, &content)
	if content.Format > validFormat {
		err := fmt.Errorf("read the last valid versions of objects: %s has format %d, this release reads up to %d", shardFile(shard), content.Format, validFormat)
		return nil, hint.Wrap(err, "run the newer release of the control plane again")
	} else if err != nil {
		l.log.Warn("cannot read the saved copies that replace invalid objects; ignoring them", "file", shardFile(shard), "err", err)
		return nil, nil
	}
	versions := validShard{}
	for _, v := range content.Objects {
		versions[mesh.ObjectName{Kind: v.Kind, Namespace: v.Namespace, Name: v.Name}] = v
	}
	return versions, nil
}

// adopt uses the stored versions that are better than this replica's, which may have started late or missed an edit. It reports
// whether one of them replaces an invalid object. l.mu is held.
func (l *lastValid) adopt(stored validShard) (replaces bool) {
	for name, v := range stored {
		shard := l.shards[shardOf(name)]
		own := shard[name]
		if uid, invalid := l.invalid[name]; invalid && uid == v.UID && (own.Object == nil || own.UID != uid || own.Version < v.Version) {
			v.listed, replaces = true, true
			shard[name] = v
		} else if !l.pruned && !own.listed {
			shard[name] = v
		}
	}
	return replaces
}

// fetch adopts one stored file.
func (l *lastValid) fetch(ctx context.Context, shard int) (replaces bool, err error) {
	if l.stored == nil {
		return false, nil
	}
	data, err := l.stored(ctx, shardFile(shard))
	if err != nil {
		return false, fmt.Errorf("read the last valid versions of objects: %w", err)
	}
	stored, err := l.decode(shard, data)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.adopt(stored), err
}

// load reads what leaders wrote. It writes nothing.
func (l *lastValid) load(ctx context.Context) error {
	for shard := range validShards {
		if _, err := l.fetch(ctx, shard); err != nil {
			return err
		}
	}
	close(l.loaded)
	return nil
}

// follow makes a follower replace invalid objects with the same versions as the leader, until ctx ends. It calls replaced after a change.
func (l *lastValid) follow(ctx context.Context, replaced func()) {
	for backoff.Sleep(ctx, validRefresh) {
		shards := map[int]bool{}
		l.mu.Lock()
		for name := range l.invalid {
			shards[shardOf(name)] = true
		}
		leads := l.leads
		l.mu.Unlock()
		if leads {
			return
		}
		for shard := range shards {
			if replaces, err := l.fetch(ctx, shard); replaces {
				replaced()
			} else if err != nil {
				l.log.Debug("cannot compare the last valid versions of objects with the leader's", "err", err)
			}
		}
	}
}

// lead adopts the files that a new leader has read, and schedules the write of those that differ from this replica's versions.
func (l *lastValid) lead(files map[string][]byte) (replaces bool, err error) {
	var stored [validShards]validShard
	for shard := range stored {
		if stored[shard], err = l.decode(shard, files[shardFile(shard)]); err != nil {
			return false, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leads = true
	for shard := range stored {
		replaces = l.adopt(stored[shard]) || replaces
		if l.dirty[shard] = false; !maps.EqualFunc(l.shards[shard], stored[shard], validVersion.same) {
			l.touch(shard)
		}
	}
	return replaces, nil
}

func (v validVersion) same(other validVersion) bool {
	return v.UID == other.UID && bytes.Equal(v.Object, other.Object)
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
func (l *lastValid) put(name mesh.ObjectName, uid string, version int64, object []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	shard := shardOf(name)
	v := validVersion{Kind: name.Kind, Namespace: name.Namespace, Name: name.Name, UID: uid, Version: version, Object: object, listed: true}
	if !l.shards[shard][name].same(v) {
		l.touch(shard)
	}
	l.shards[shard][name] = v
	delete(l.invalid, name)
}

// get returns the last valid version of an object that is invalid now; nil if there is none.
func (l *lastValid) get(name mesh.ObjectName, uid string) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.invalid[name] = uid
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
	delete(l.invalid, name)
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
	l.pruned = true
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
func (l *lastValid) run(ctx context.Context, keeper Keeper, dir string) {
	defer func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), validFlush)
		defer cancel()
		if err := l.flush(last, keeper, dir); err != nil {
			l.log.Warn("the stored last valid versions of objects may be outdated when the next leader starts", "err", err)
		}
	}()
	for failing := false; ; {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return
		}
		err := l.flush(ctx, keeper, dir)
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
func (l *lastValid) flush(ctx context.Context, keeper Keeper, dir string) (failure error) {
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
			err = l.write(keeper, dir, shard, versions)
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

func (l *lastValid) write(keeper Keeper, dir string, shard int, versions []validVersion) error {
	if len(versions) == 0 {
		return keeper.Forget(dir, shardFile(shard))
	}
	kept := fitting(versions, maxValidShard)
	if len(kept) < len(versions) {
		l.log.Warn("the configuration is too large to store: the last valid versions of some objects will be lost on restart", "namespace", versions[len(kept)].Namespace)
	}
	data, err := json.Marshal(validFile{Format: validFormat, Objects: kept})
	if err != nil {
		return fmt.Errorf("encode the last valid versions of objects: %w", err)
	}
	return keeper.Keep(dir, shardFile(shard), data)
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
