package quota

import (
	"cmp"
	"slices"
)

// Table records which party holds each unit of a pool. It is not safe for concurrent use.
type Table[K comparable] struct {
	Pool    Pool
	holders map[K]Party
	held    map[Party]int
}

// NewTable returns an empty table.
func NewTable[K comparable](p Pool) *Table[K] {
	return &Table[K]{Pool: p, holders: map[K]Party{}, held: map[Party]int{}}
}

// Has reports whether a unit is held.
func (t *Table[K]) Has(key K) bool {
	_, ok := t.holders[key]
	return ok
}

// Holder returns the party that holds a unit, or Administrator.
func (t *Table[K]) Holder(key K) Party { return t.holders[key] }

// Allows reports whether one of the parties may take another unit. There must be at least one party.
func (t *Table[K]) Allows(parties ...Party) bool {
	party := t.choose(parties)
	return t.Pool.Allows(party, t.held[party], len(t.holders), 1)
}

// Admit returns why a party may not take more units, or nil.
func (t *Table[K]) Admit(party Party, more int) error {
	return t.Pool.Admit(party, t.held[party], len(t.holders), more)
}

// Charge records a unit that one or more parties need, regardless of the limits. It stays with its holder if that is
// one of them.
func (t *Table[K]) Charge(key K, parties ...Party) {
	if holder, ok := t.holders[key]; ok && slices.Contains(parties, holder) {
		return
	}
	t.Release(key)
	party := t.choose(parties)
	t.holders[key] = party
	t.held[party]++
}

// choose returns the party with the most capacity, so that one at its share cannot block what another also needs.
func (t *Table[K]) choose(parties []Party) Party {
	if slices.Contains(parties, Administrator) {
		return Administrator
	}
	return slices.MinFunc(parties, func(a, b Party) int { return cmp.Compare(t.held[a], t.held[b]) })
}

// Release frees a unit, if it is held.
func (t *Table[K]) Release(key K) {
	party, ok := t.holders[key]
	if !ok {
		return
	}
	delete(t.holders, key)
	t.held[party]--
	if t.held[party] == 0 {
		delete(t.held, party)
	}
}

// Warning is [Pool.Warning] for the party that holds the most.
func (t *Table[K]) Warning() error {
	party, held := t.largest()
	return t.Pool.Warning(party, held, len(t.holders))
}

func (t *Table[K]) largest() (largest Party, most int) {
	for party, held := range t.held {
		if party != Administrator && (held > most || held == most && party < largest) {
			largest, most = party, held
		}
	}
	return largest, most
}
