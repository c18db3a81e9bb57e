package etcd

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	stateKey    = ReplicasPrefix + "state"    // the state's ID; exists once the state is complete
	sequenceKey = ReplicasPrefix + "sequence" // the number of the leader's latest write
	headsAt     = ReplicasPrefix + "files/"   // <path>: a head
	chunksAt    = ReplicasPrefix + "chunks/"  // <head.ID>/<index>: the contents
)

const (
	// chunkBytes is well below etcd's request limit of 1.5 MiB.
	chunkBytes = 512 << 10
	// cachedBytes is the size up to which a file stays in memory, so that a directory of credentials opens while etcd is down.
	cachedBytes = 64 << 10
	// maxChunks is how many chunks appends may give a file before it is written whole again.
	maxChunks = 1024
	// settleEvery is the pause between two attempts to undo a failed write.
	settleEvery = time.Second
)

// head names the chunks of one version of a file. Writing the head commits that version.
type head struct {
	ID     string `json:"id"`
	SHA256 []byte `json:"sha256"`
	cached []byte // the contents, or nil
	// size is in bytes, and count in chunks. Both are 0 until the file has been read or written in this term.
	size, count int
}

func (h *head) chunk(i int) string { return fmt.Sprintf("%s%06d", h.chunks(), i) }

// extendedBy reports whether data is this version and one more chunk, as after an entry in a log.
func (h *head) extendedBy(data []byte) bool {
	if h == nil || h.count == 0 || h.count >= maxChunks || len(data) <= h.size || len(data)-h.size > chunkBytes {
		return false
	}
	sum := sha256.Sum256(data[:h.size])
	return slices.Equal(sum[:], h.SHA256)
}

func (h *head) chunks() string { return chunksAt + h.ID + "/" }

// State stores the files of a data directory in etcd, for one term. It implements trust/store's Keeper.
//
// A write that fails may have been applied, or may still be. State undoes it before it makes any other, so etcd holds
// exactly the successful writes, and at most one more. That is what a crash leaves on a disk.
type State struct {
	term *Term
	root string

	mu       sync.Mutex       // guards below, and is held during each write
	heads    map[string]*head // as written successfully, by slash-separated path below root
	sequence uint64
	doubtful string   // the path of a failed write that is not undone yet, or ""
	garbage  []string // prefixes of chunks that no head names
}

// OpenState reads which files earlier leaders stored. root is the directory that they belong in.
func (t *Term) OpenState(ctx context.Context, root string) (*State, error) {
	s := &State{term: t, root: root, heads: map[string]*head{}}
	var response *clientv3.TxnResponse
	err := retry(ctx, func(ctx context.Context) (err error) {
		// A late attempt must not lower the number of a write of this term.
		first, last := s.number(0), s.number(math.MaxUint64)
		ofThisTerm := []clientv3.Cmp{clientv3.Compare(clientv3.Value(sequenceKey), ">", first), clientv3.Compare(clientv3.Value(sequenceKey), "<", last)}
		_, err = t.commit(ctx, ofThisTerm, nil, []clientv3.Op{clientv3.OpPut(sequenceKey, first)})
		if err == nil {
			response, err = t.commit(ctx, nil, []clientv3.Op{
				clientv3.OpGet(headsAt, clientv3.WithPrefix()), clientv3.OpGet(chunksAt, clientv3.WithPrefix(), clientv3.WithKeysOnly()),
			}, nil)
		}
		return err
	})
	if err != nil {
		return nil, explain(fmt.Errorf("read the control plane's state: %w", err))
	}
	known := map[string]bool{}
	for _, kv := range response.Responses[0].GetResponseRange().Kvs {
		file, h := strings.TrimPrefix(string(kv.Key), headsAt), &head{}
		if err := json.Unmarshal(kv.Value, h); err != nil || h.ID == "" || !filepath.IsLocal(file) {
			return nil, stateDamaged(file)
		}
		s.heads[file], known[h.chunks()] = h, true
	}
	for _, kv := range response.Responses[1].GetResponseRange().Kvs {
		if chunks, _ := path.Split(string(kv.Key)); !known[chunks] && chunks != chunksAt {
			s.garbage, known[chunks] = append(s.garbage, chunks), true
		}
	}
	return s, nil
}

func stateDamaged(file string) error {
	return hint.Wrap(hint.Code(fmt.Errorf("the file %s in etcd (key %s) is damaged", file, headsAt+file), "state_damaged"),
		"restore the control plane from a backup: isthmus cluster restore")
}

// number returns the value of sequenceKey for the nth write of the term. Values sort as their writes were made.
func (s *State) number(n uint64) string { return fmt.Sprintf("%016x.%016x", s.term.revision, n) }

// write commits idempotent operations. Once it has succeeded, no earlier attempt that is still on its way can be applied.
func (s *State) write(ops ...clientv3.Op) error {
	return retry(context.Background(), func(ctx context.Context) error {
		s.sequence++
		newest := clientv3.Compare(clientv3.Value(sequenceKey), "<", s.number(s.sequence))
		response, err := s.term.commit(ctx, []clientv3.Cmp{newest}, append(slices.Clip(ops), clientv3.OpPut(sequenceKey, s.number(s.sequence))), nil)
		if err == nil && !response.Succeeded {
			err = notLeader("the key " + sequenceKey + " was changed")
			s.term.end(err)
		}
		return err
	})
}

// Folders returns the directories that have files, as paths below the root.
func (s *State) Folders() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	folders := map[string]bool{}
	for file := range s.heads {
		folders[path.Dir(file)] = true
	}
	return slices.Sorted(maps.Keys(folders))
}

// Files returns the files of a directory, by name. The contents must not be modified.
func (s *State) Files(folder string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	files := map[string][]byte{}
	for file, h := range s.heads {
		if filepath.Join(s.root, path.Dir(file)) != filepath.Clean(folder) {
			continue
		}
		data, err := s.read(file, h)
		if err != nil {
			return nil, err
		}
		files[path.Base(file)] = data
	}
	return files, nil
}

func (s *State) read(file string, h *head) ([]byte, error) {
	if h.cached != nil {
		return h.cached, nil
	}
	response, err := get(context.Background(), s.term.client, h.chunks(), clientv3.WithPrefix())
	if err != nil {
		return nil, explain(fmt.Errorf("read %s from etcd: %w", file, err))
	}
	data := []byte{}
	for _, kv := range response.Kvs {
		data = append(data, kv.Value...)
	}
	if sum := sha256.Sum256(data); !slices.Equal(sum[:], h.SHA256) {
		if err := s.term.Verify(context.Background()); err != nil { // a later leader may have replaced the file
			return nil, err
		}
		return nil, stateDamaged(file)
	}
	h.size, h.count = len(data), len(response.Kvs)
	if len(data) <= cachedBytes {
		h.cached = data
	}
	return data, nil
}

// Keep replaces a file atomically. If the file has only grown, only its new end is written.
func (s *State) Keep(folder, name string, data []byte) error {
	sum := sha256.Sum256(data)
	h := &head{ID: rand.Text(), SHA256: sum[:], size: len(data)}
	if len(data) <= cachedBytes {
		h.cached = append([]byte{}, data...)
	}
	return s.replace(folder, name, h, data)
}

// Forget removes a file. A missing one is no error.
func (s *State) Forget(folder, name string) error { return s.replace(folder, name, nil, nil) }

// replace gives a file a new head, or none if next is nil.
func (s *State) replace(folder, name string, next *head, data []byte) error {
	file, err := filepath.Rel(s.root, filepath.Join(folder, name))
	if err != nil || !filepath.IsLocal(file) {
		return fmt.Errorf("%s is not below the data directory %s", filepath.Join(folder, name), s.root)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.heads[file]
	extends := before.extendedBy(data)
	if err = s.undo(); err == nil && (before != nil || next != nil) {
		if extends {
			next.ID, next.count, data = before.ID, before.count, data[before.size:]
		}
		err = s.put(file, next, data)
	}
	if err != nil {
		return explain(fmt.Errorf("store %s in etcd: %w", file, err))
	}
	if s.heads[file] = next; next == nil {
		delete(s.heads, file)
	}
	if before != nil && !extends { // only now, because undo needs them
		s.garbage = append(s.garbage, before.chunks())
	}
	return nil
}

// put writes the chunks, and the head together with the last one.
func (s *State) put(file string, h *head, data []byte) (err error) {
	var last []clientv3.Op
	fresh := h != nil && h.count == 0
	for ; len(data) > 0 && err == nil; h.count++ {
		n := min(len(data), chunkBytes)
		last, data = []clientv3.Op{clientv3.OpPut(h.chunk(h.count), string(data[:n]))}, data[n:]
		if len(data) > 0 {
			err = s.write(last...)
		}
	}
	if err == nil {
		err = s.write(append(last, setHead(file, h))...)
	}
	if err != nil {
		if s.doubtful = file; fresh {
			s.garbage = append(s.garbage, h.chunks())
		}
	}
	return err
}

func setHead(file string, h *head) clientv3.Op {
	if h == nil {
		return clientv3.OpDelete(headsAt + file)
	}
	value, _ := json.Marshal(h) // strings and numbers always encode
	return clientv3.OpPut(headsAt+file, string(value))
}

// undo takes back a failed write, in case it was applied.
func (s *State) undo() error {
	if s.doubtful == "" {
		return nil
	}
	h := s.heads[s.doubtful]
	ops := []clientv3.Op{setHead(s.doubtful, h)}
	if h != nil && h.count > 0 { // the write may have appended a chunk
		ops = append(ops, clientv3.OpDelete(h.chunk(h.count)))
	}
	if err := s.write(ops...); err != nil {
		return err
	}
	s.doubtful = ""
	return nil
}

// Settle undoes a failed write and deletes the chunks of replaced files.
func (s *State) Settle() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.undo(); err != nil {
		return err
	}
	for len(s.garbage) > 0 {
		var ops []clientv3.Op
		for _, chunks := range s.garbage[:min(len(s.garbage), readSize/2)] {
			ops = append(ops, clientv3.OpDelete(chunks, clientv3.WithPrefix()))
		}
		if err := s.write(ops...); err != nil {
			return err
		}
		s.garbage = s.garbage[len(ops):]
	}
	return nil
}

// Run calls Settle until ctx ends. A failure is retried, and the next leader deletes chunks that remain.
func (s *State) Run(ctx context.Context) error {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, settleEvery) {
		_ = s.Settle()
	}
	return nil
}

// Create starts the state of a registry that has none. fill stores the files. They count only if Create succeeds in
// giving the state its ID, so an interrupted attempt starts over.
func (s *State) Create(id string, fill func() error) error {
	s.mu.Lock()
	err := s.write(clientv3.OpDelete(headsAt, clientv3.WithPrefix()), clientv3.OpDelete(chunksAt, clientv3.WithPrefix()))
	s.heads, s.garbage = map[string]*head{}, nil
	s.mu.Unlock()
	if err == nil {
		err = fill()
	}
	if err != nil {
		return explain(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.undo(); err != nil {
		return explain(err)
	}
	return explain(s.write(clientv3.OpPut(stateKey, id)))
}

// Usage says what has used a registry.
type Usage struct {
	// State is the ID of the replicas' state, or "" if there is none.
	State string
	// Used is true if the registry has a format marker, objects or allocations.
	Used bool
}

// Usage reads the registry's usage at one revision.
func (s *Store) Usage(ctx context.Context) (u Usage, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		response, err := s.client.Txn(ctx).Then(
			clientv3.OpGet(stateKey), clientv3.OpGet(prefix, clientv3.WithPrefix(), clientv3.WithCountOnly()),
			clientv3.OpGet(ReplicasPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly()),
		).Commit()
		if err != nil {
			return err
		}
		for _, kv := range response.Responses[0].GetResponseRange().Kvs {
			u.State = string(kv.Value)
		}
		u.Used = response.Responses[1].GetResponseRange().Count > response.Responses[2].GetResponseRange().Count
		return nil
	})
	if err != nil {
		return u, explain(fmt.Errorf("read the registry: %w", err))
	}
	return u, nil
}
