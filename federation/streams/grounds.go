package streams

import (
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/mesh"
)

// grounds are all that the verification of a member's catalogue takes from the federation document. Most documents change
// the grounds of one member at most, and only that member's catalogue is verified again.
type grounds struct {
	// known is false if the rest may not be what was used. Such grounds equal no others.
	known       bool
	roots       []mesh.RootID
	keys        [][32]byte
	incarnation uint64
	namespaces  []string
}

func (g grounds) equal(o grounds) bool {
	return g.known && o.known && g.incarnation == o.incarnation &&
		slices.Equal(g.roots, o.roots) && slices.Equal(g.keys, o.keys) && slices.Equal(g.namespaces, o.namespaces)
}

// directory holds what a subscriber derives from the document once for all members.
type directory struct {
	members mesh.MemberIndex

	mu   sync.Mutex // guards the fields below
	of   *mesh.Trust
	keys map[mesh.TrustDomain][][32]byte
}

// exporter is what the document says of another member.
func (s *Subscriber) exporter(name mesh.ClusterName) (catalog.Exporter, grounds, bool) {
	t := s.config.Trust()
	if t == nil || name == t.Self {
		return catalog.Exporter{}, grounds{}, false
	}
	m, ok := s.directory.members.Member(t, name)
	from := catalog.Exporter{Federation: t.Federation, Member: m, Verifier: s.config.Verifier(), Producer: s.config.Producer}
	if !ok || s.config.Keys == nil {
		return from, grounds{}, ok
	}
	d := &s.directory
	d.mu.Lock()
	defer d.mu.Unlock()
	keys := d.keys
	if d.of != t {
		keys = s.config.Keys()
	}
	if s.config.Trust() != t {
		return from, grounds{}, true // the verifier or the keys may be those of a later document
	}
	d.of, d.keys = t, keys
	return from, grounds{
		known: true, roots: t.Roots, keys: keys[mesh.TrustDomainOf(name, t.Federation)], incarnation: m.Incarnation, namespaces: m.Namespaces,
	}, true
}

// verdict records on which grounds the catalogue that a subscription holds was verified.
type verdict struct {
	// pending are the grounds of the last call of exporter, and held those of the catalogue.
	pending, held grounds
	// expires is when the first of its certificates does. It is zero until it is needed.
	expires time.Time
}

// accept records that the catalogue has been verified on the pending grounds.
func (v *verdict) accept() { v.held, v.expires = v.pending, time.Time{} }

// stands reports whether verifying h on the pending grounds would have the same result again.
func (v *verdict) stands(h *catalog.Holding) bool {
	if !v.held.equal(v.pending) {
		return false
	}
	if v.expires.IsZero() {
		for _, der := range h.Manifest.GetChain() {
			if c, err := x509.ParseCertificate(der); err == nil && (v.expires.IsZero() || c.NotAfter.Before(v.expires)) {
				v.expires = c.NotAfter
			}
		}
	}
	return time.Now().Before(v.expires)
}
