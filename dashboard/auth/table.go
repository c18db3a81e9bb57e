package auth

import (
	"crypto/sha256"
	"sync"
	"time"
)

// A table has room for this many entries, in all and of one user, so that no user can displace the others.
const mostEntries, mostPerUser = 20_000, 32

// table stores values until they expire. It keeps only the hash of each key.
type table[V any] struct {
	now func() time.Time

	mu      sync.Mutex // guards entries
	entries map[[sha256.Size]byte]tableEntry[V]
}

type tableEntry[V any] struct {
	value   V
	user    string
	expires time.Time
}

func newTable[V any](now func() time.Time) *table[V] {
	return &table[V]{now: now, entries: map[[sha256.Size]byte]tableEntry[V]{}}
}

func (t *table[V]) get(key string) (value V, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e, ok := t.entries[sha256.Sum256([]byte(key))]; ok && t.now().Before(e.expires) {
		return e.value, true
	}
	return value, false
}

// put stores a value. If there is no room, it removes the entry that expires first.
func (t *table[V]) put(key, user string, value V, expires time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var first, usersFirst [sha256.Size]byte
	now, all, users := t.now(), 0, 0
	for k, e := range t.entries {
		if !now.Before(e.expires) {
			delete(t.entries, k)
			continue
		}
		if all++; all == 1 || e.expires.Before(t.entries[first].expires) {
			first = k
		}
		if e.user != user {
			continue
		}
		if users++; users == 1 || e.expires.Before(t.entries[usersFirst].expires) {
			usersFirst = k
		}
	}
	if users >= mostPerUser {
		delete(t.entries, usersFirst)
	} else if all >= mostEntries {
		delete(t.entries, first)
	}
	t.entries[sha256.Sum256([]byte(key))] = tableEntry[V]{value, user, expires}
}

func (t *table[V]) remove(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.entries, sha256.Sum256([]byte(key)))
}
