package streamplan

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
)

const (
	// noticesEvery is the least time between two batches of notices.
	noticesEvery = time.Second
	// maxNotices in a message; a federation has at most 1,000 members.
	maxNotices = 2000
	maxName    = 63
)

// notice is what is known about the version in which a member's listing last changed.
type notice struct {
	// listed is forwarded to other members. It never exceeds the catalogue that is held, so a forged notice goes no
	// further than one stream.
	listed mesh.CatalogueVersion
	// serial orders the changes of listed among all members. It is 0 before the first.
	serial uint64
	// claimed is the highest version in a notice since the last dial, if that exceeds the catalogue that is held.
	claimed mesh.CatalogueVersion
}

func (m *member) version() mesh.CatalogueVersion {
	if m.catalogue == nil {
		return mesh.CatalogueVersion{}
	}
	return m.catalogue.Version
}

// Notice records that the listing of a member is said to have changed in a version.
func (p *Plan) Notice(name mesh.ClusterName, v mesh.CatalogueVersion) {
	p.with(name, func(m *member) { p.note(m, v) })
}

// note needs mu.
func (p *Plan) note(m *member, v mesh.CatalogueVersion) {
	switch {
	case v.Compare(m.listed) <= 0:
	case v.Compare(m.version()) <= 0:
		p.serial++
		m.listed, m.serial = v, p.serial
		poke(p.listed)
	case v.Compare(m.claimed) > 0:
		if m.claimed = v; m.failed {
			p.resume(m) // another member has reached it
		} else {
			p.fetchSoon(m)
		}
	}
}

// confirm accepts a claim that the catalogue has caught up with. It needs mu.
func (p *Plan) confirm(m *member) {
	if v := m.claimed; v.Compare(m.version()) <= 0 {
		m.claimed = mesh.CatalogueVersion{}
		p.note(m, v)
	}
}

// TakeNotices reads the notices that a member sent. Those about unknown members are ignored: every new member is fetched.
func (p *Plan) TakeNotices(raw []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	r := untrusted.New("notices", raw)
	for n := 0; r.Left() > 0; n++ {
		if n == maxNotices {
			r.Fail("more than %d notices", maxNotices)
		}
		name := r.Bytes("name", int(min(r.Uvarint("length of a name"), maxName+1)), maxName)
		v := mesh.CatalogueVersion{Incarnation: r.Uvarint("incarnation"), Revision: r.Uvarint("revision"), Sequence: r.Uvarint("sequence")}
		if m := p.members[mesh.ClusterName(name)]; m != nil && r.Err() == nil {
			p.note(m, v)
		}
	}
	return r.Err()
}

// NoticesSince returns the notices after a cursor, and the next cursor. A new stream starts at 0 and gets all of them,
// which repairs whatever its subscriber has missed.
func (p *Plan) NoticesSince(cursor uint64) (raw []byte, next uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if cursor == p.serial {
		return nil, cursor
	}
	for name, m := range p.members {
		if m.serial > cursor {
			raw = append(binary.AppendUvarint(raw, uint64(len(name))), name...)
			for _, n := range [...]uint64{m.listed.Incarnation, m.listed.Revision, m.listed.Sequence} {
				raw = binary.AppendUvarint(raw, n)
			}
		}
	}
	return raw, p.serial
}

// WatchNotices signals at the start, and when there are new notices or [Plan.Listed] has changed, until ctx ends.
func (p *Plan) WatchNotices(ctx context.Context) <-chan struct{} { return p.news.Watch(ctx) }

func (p *Plan) batchNotices(ctx context.Context) {
	for {
		select {
		case <-p.listed:
			p.news.Ring()
		case <-ctx.Done():
		}
		if !backoff.Sleep(ctx, noticesEvery) {
			return
		}
	}
}

// listing is the part of this cluster's catalogue that all members keep current.
type listing struct {
	version  mesh.CatalogueVersion // in which it last changed
	signer   []byte
	drained  bool
	services []*mesh.ExportedService
	// signerSince is when the signer last changed.
	signerSince time.Time
}

// Published records this cluster's catalogue and the certificate that signed it. One goroutine calls it.
func (p *Plan) Published(v mesh.CatalogueVersion, signer []byte, drained bool, services []*mesh.ExportedService) {
	p.mu.Lock()
	last := p.own
	p.mu.Unlock()
	if last.drained == drained && bytes.Equal(last.signer, signer) && slices.EqualFunc(last.services, services, sameListing) {
		v = last.version
	}
	if !bytes.Equal(last.signer, signer) {
		last.signerSince = time.Now()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.own = (listing{v, signer, drained, services, last.signerSince}); v != last.version {
		poke(p.listed)
	}
}

// Listed returns the version in which the listing of this cluster last changed, given its current catalogue.
func (p *Plan) Listed(current mesh.CatalogueVersion) mesh.CatalogueVersion {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v := p.own.version; v.Incarnation == current.Incarnation && v.Revision == current.Revision {
		return v
	}
	current.Sequence = min(current.Sequence, 1)
	return current
}

// sameListing ignores which pods serve a service. Its gateway forwards an outdated slot to ready pods of the same kind, so an
// idle importer needs to hear only when a kind gets its first ready pod or loses its last.
//
// A pod's kind consists of its subset labels and whether it has a sidecar. The zone counts too if a subset selects by it. In a
// service with several service accounts, each slot is its own kind.
//
// The price is a gap after the last pod of a kind has gone, until the next fetch. A first request can fail in that gap, if the
// importer knows no other kind. The sidecar's wait of 400 ms covers it for a near exporter.
func sameListing(a, b *mesh.ExportedService) bool {
	if a == b {
		return true
	}
	x, y := *a, *b
	x.Slots, x.Pods, y.Slots, y.Pods = nil, nil, nil, nil
	return reflect.DeepEqual(x, y) && maps.Equal(readyKinds(a), readyKinds(b))
}

// podKind is what the pods that can stand in for each other at a port have in common; see [mesh.SlotClaim].
type podKind struct {
	port, index  uint32
	labels, zone string
	edge         bool
}

func readyKinds(s *mesh.ExportedService) map[podKind]bool {
	zonal := slices.ContainsFunc(s.DestinationRules, func(rule []byte) bool { return bytes.Contains(rule, []byte(mesh.LabelZone)) })
	kinds := map[podKind]bool{}
	for i := range s.Slots {
		slot := &s.Slots[i]
		if slot.Healthy == 0 {
			continue
		}
		kind := podKind{labels: fmt.Sprintf("%q", slot.Labels), edge: slot.Edge} // fmt sorts the keys
		if zonal {
			kind.zone = slot.Zone
		}
		if len(s.Identities) > 1 { // a slot does not name its service account, so any two may differ
			kind.index = slot.Index
		}
		for _, p := range s.Ports {
			if kind.port = p.Number; !slices.Contains(slot.Down, p.Number) {
				kinds[kind] = true
			}
		}
	}
	return kinds
}
