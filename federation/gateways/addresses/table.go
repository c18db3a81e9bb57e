// Package addresses tracks the east-west gateway addresses that the federation document does not list yet, so that members
// follow a move without the authority cluster.
//
// A [Table] stores these addresses and lays them over the document. A [Service] announces this cluster's addresses to the
// members, asks the authority cluster to list them, and verifies the addresses of other members before it stores them.
//
// Two members that move at once exchange announcements through a third. If that one is too old to relay them, they use the signed
// addresses in its gossip. Gossip can be replayed, so it replaces only addresses that do not respond, and is ignored if it predates
// the current document.
//
// These limits apply to a member:
//
//   - Link-local, multicast, broadcast and unspecified addresses are rejected, also in DNS answers. Loopback is accepted only if the
//     authority cluster's gateway uses it. Another member's address is rejected unless the claiming cluster responds there.
//   - It may announce 5 changes at once, then one every 5 s. The latest announcement wins.
//   - Each listed change creates a document. It may make 62 at once, then one every 5 hours. Larger documents lower that to 16, then
//     one every 19 hours. A move beyond that limit still takes effect through announcements. A gateway with a DNS name needs no
//     document when its IP address changes.
package addresses

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/store"
)

const (
	tableFile   = "table"
	tableFormat = 1
	// maxListBytes has room for the 16 gateways of a member, each with the longest DNS name.
	maxListBytes = 16 * 260
)

// source is how this cluster knows an address.
type source string

const (
	own      source = "own"      // this cluster's, until the document lists it
	learned  source = "learned"  // another member's, which has responded there
	override source = "override" // another member's, set by an operator
)

// entry replaces the gateways that the document lists for one member.
type entry struct {
	Source   source `json:"source"`
	Gateways string `json:"gateways"` // see join
	// Replaces is the member's listing when the entry was made. The entry ends when the document has another one.
	Replaces string `json:"replaces"`
	// Requested are this cluster's earlier addresses that the authority cluster may still list. They do not end the entry.
	Requested []string `json:"requested,omitempty"`
}

// listing identifies what a document says about where a member is.
func listing(t *mesh.Trust, m *mesh.Member) string {
	return fmt.Sprintf("%s %d %d %s", t.Federation, m.Admitted, m.Incarnation, join(m.Gateways))
}

// applies reports whether the entry takes precedence over the document's member m.
func (e entry) applies(t *mesh.Trust, m *mesh.Member) bool {
	listed := join(m.Gateways)
	return e.Replaces == listing(t, m) || listed != e.Gateways && slices.Contains(e.Requested, listed)
}

// join formats gateways as HOST:PORT with commas.
func join(gateways []mesh.Gateway) string { return strings.Join(Strings(gateways), ",") }

// Strings formats each gateway as HOST:PORT.
func Strings(gateways []mesh.Gateway) []string {
	var out []string
	for _, g := range gateways {
		out = append(out, g.String())
	}
	return out
}

// split is the inverse of join for a list that is not empty. The list may come from another cluster.
func split(list string) ([]mesh.Gateway, error) {
	if len(list) > maxListBytes {
		return nil, fmt.Errorf("the list of gateways has %d bytes (limit %d)", len(list), maxListBytes)
	}
	return document.ParseGateways(strings.Split(list, ","))
}

type entries map[mesh.ClusterName]entry

type storedTable struct {
	Format  int     `json:"format"`
	Entries entries `json:"entries"`
}

// Table holds the addresses that take precedence over the federation document. Its methods are safe for concurrent use.
type Table struct {
	dir      *store.Dir
	document func() *mesh.Trust
	entries  atomic.Pointer[entries] // immutable
	moved    bell.Bell               // rung when entries changes
	changed  bell.Bell               // rung when entries or the document changes

	writing sync.Mutex // orders changes of entries, and guards unsaved
	unsaved bool

	mu   sync.Mutex // guards view
	view struct {
		document, trust *mesh.Trust
		entries         *entries
	}
}

// OpenTable reads the table in dir. document returns the members as the federation document lists them, or nil.
func OpenTable(dir *store.Dir, document func() *mesh.Trust, log *slog.Logger) *Table {
	t := &Table{dir: dir, document: document}
	stored, err := readTable(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("ignoring the stored gateway addresses, using those of the federation document", "file", dir.Path(tableFile), "err", err)
	}
	t.entries.Store(&stored)
	return t
}

func readTable(dir *store.Dir) (entries, error) {
	text, err := dir.Read(tableFile)
	if err != nil {
		return nil, err
	}
	var stored storedTable
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, err
	}
	if stored.Format != tableFormat {
		return nil, fmt.Errorf("unknown format %d", stored.Format)
	}
	for name, e := range stored.Entries {
		if _, err := split(e.Gateways); err != nil {
			return nil, fmt.Errorf("cluster %q: %w", name, err)
		}
	}
	return stored.Entries, nil
}

// Trust returns the document's members with the gateways that are in use. The pointer changes only when its inputs do.
func (t *Table) Trust() *mesh.Trust {
	doc, all := t.document(), t.entries.Load()
	if doc == nil || len(*all) == 0 {
		return doc
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.view.document != doc || t.view.entries != all {
		trust := *doc
		trust.Members = slices.Clone(doc.Members)
		var carried []*mesh.Member
		for i := range trust.Members {
			m := &trust.Members[i]
			if e, ok := (*all)[m.Name]; ok && e.applies(doc, m) {
				m.Gateways, _ = split(e.Gateways) // checked when it was stored
			} else if len(m.Via) > 0 {
				carried = append(carried, m)
			}
		}
		for _, m := range carried { // they follow a hub that has moved
			tunnels.Follow(m, func(t mesh.Tunnel) []mesh.Gateway {
				if hub, ok := trust.Member(t.Hub); ok {
					return hub.Gateways
				}
				return t.HubGateways // it is blocked here
			})
		}
		t.view.document, t.view.entries, t.view.trust = doc, all, &trust
	}
	return t.view.trust
}

// Watch signals at the start and whenever Trust may have changed, until ctx ends.
func (t *Table) Watch(ctx context.Context) <-chan struct{} { return t.changed.Watch(ctx) }

// Moved is Watch without the changes of the document.
func (t *Table) Moved(ctx context.Context) <-chan struct{} { return t.moved.Watch(ctx) }

// entry returns the entry that applies to a member of doc.
func (t *Table) entry(doc *mesh.Trust, m *mesh.Member) (entry, bool) {
	if e, ok := (*t.entries.Load())[m.Name]; ok && e.applies(doc, m) {
		return e, true
	}
	return entry{}, false
}

// inUse returns the gateways in use for a member of doc, as join formats them.
func (t *Table) inUse(doc *mesh.Trust, m *mesh.Member) string {
	if e, ok := t.entry(doc, m); ok {
		return e.Gateways
	}
	return join(m.Gateways)
}

// commit stores a change and then applies it. If it cannot be stored, nothing changes.
func (t *Table) commit(change func(entries)) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	next, changed := t.edited(change)
	if !changed {
		return nil
	}
	if err := t.write(next); err != nil {
		return err
	}
	t.publish(next)
	return nil
}

// apply applies a change at once, so that traffic follows a move while the store is unavailable. flush stores it.
func (t *Table) apply(change func(entries)) bool {
	t.writing.Lock()
	defer t.writing.Unlock()
	next, changed := t.edited(change)
	if changed {
		t.unsaved = true
		t.publish(next)
	}
	return changed
}

// flush drops the entries that the document has ended, and stores what is not stored yet.
func (t *Table) flush() error {
	t.apply(func(all entries) {
		doc := t.document()
		maps.DeleteFunc(all, func(name mesh.ClusterName, e entry) bool {
			if doc == nil {
				return true
			}
			if m, ok := doc.Member(name); ok {
				return !e.applies(doc, m)
			}
			return !slices.Contains(doc.Refused, name) // a blocked member may be unblocked
		})
	})
	t.writing.Lock()
	defer t.writing.Unlock()
	if !t.unsaved {
		return nil
	}
	return t.write(*t.entries.Load())
}

func (t *Table) edited(change func(entries)) (next entries, changed bool) {
	before, next := *t.entries.Load(), entries{}
	maps.Copy(next, before)
	change(next)
	return next, !maps.EqualFunc(before, next, func(a, b entry) bool {
		return a.Source == b.Source && a.Gateways == b.Gateways && a.Replaces == b.Replaces && slices.Equal(a.Requested, b.Requested)
	})
}

func (t *Table) publish(next entries) {
	t.entries.Store(&next)
	t.moved.Ring()
	t.changed.Ring()
}

func (t *Table) write(all entries) error {
	text, err := json.Marshal(storedTable{Format: tableFormat, Entries: all})
	if err == nil {
		err = t.dir.Write(tableFile, text)
	}
	if err != nil {
		return fmt.Errorf("store gateway addresses: %w", err)
	}
	t.unsaved = false
	return nil
}
