package document

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
)

// maxCrossSource limits the name of an automatic issuer, in bytes.
const maxCrossSource = 256

// decodeCross ignores a chain that it cannot use. The mesh does not depend on it, and members of releases that do not
// know the field accept the document too.
func (r *Root) decodeCross(w *documentpb.Root) {
	if n := len(w.GetCrossChain()); n == 0 || n > crosscert.MaxChain || len(w.GetCrossSource()) > maxCrossSource {
		return
	}
	chain, err := crosscert.Parse(w.GetCrossChain())
	if err == nil && bytes.Equal(chain[0].RawSubjectPublicKeyInfo, r.Certificate.RawSubjectPublicKeyInfo) {
		r.CrossChain, r.CrossSource = new(crosscert.Chain(chain)), w.GetCrossSource()
	}
}

// CrossCertify stores the cross-certificate of a root. From then on, every root is to have one.
func CrossCertify(prev *Sealed, key Key, id mesh.RootID, chain crosscert.Chain, source string, now time.Time) (*Sealed, error) {
	d := next(prev, now)
	i := slices.IndexFunc(d.Roots, func(r Root) bool { return r.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("root CA %s is no longer in use", id)
	}
	if len(source) > maxCrossSource {
		return nil, fmt.Errorf("the name of issuer %.40q has %d bytes (limit %d)", source, len(source), maxCrossSource)
	}
	d.Roots[i].CrossChain, d.Roots[i].CrossSource, d.CrossRequired = &chain, source, true
	return sign(d, []Key{key})
}

// RemoveCross removes all cross-certificates, and the requirement to have them.
func RemoveCross(prev *Sealed, key Key, now time.Time) (*Sealed, error) {
	d := next(prev, now)
	for i := range d.Roots {
		d.Roots[i].CrossChain, d.Roots[i].CrossSource = nil, ""
	}
	d.CrossRequired = false
	return sign(d, []Key{key})
}

// crossChanged reports whether a root of both documents has another cross-certificate in next.
func crossChanged(prev, next *Document) bool {
	return slices.ContainsFunc(next.Roots, func(r Root) bool {
		before, ok := prev.Root(r.ID[:])
		return ok && !slices.EqualFunc(crosscert.DER(before.Cross()), crosscert.DER(r.Cross()), bytes.Equal)
	})
}

// Cross returns the root's certificate from a corporate CA and the CAs above it, or nil.
func (r Root) Cross() crosscert.Chain {
	if r.CrossChain == nil {
		return nil
	}
	return *r.CrossChain
}
