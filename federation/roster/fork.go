package roster

import (
	"bytes"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/federation/document"
)

// A chain forks when an authority is restored on a member that did not have the newest document: the old authority, or
// another one that was restored at the same time, goes on beside it. Which branch counts is the same everywhere: that of the
// higher term, and of one term that whose first document has the smaller hash.

// droppedFolder keeps the documents that do not count any more, for people: an eviction may be among them.
const droppedFolder = "dropped"

// Origin is the hash of the first document of the present term; zero in the first one, and where it is not kept any more.
func (r *Roster) Origin() (hash [32]byte) {
	if s := r.state.Load(); s != nil {
		return s.origin
	}
	return hash
}

func origin(chain []entry) (hash [32]byte) {
	term := chain[len(chain)-1].version.Term
	if i := slices.IndexFunc(chain, func(e entry) bool { return e.version.Term == term }); i > 0 {
		return chain[i].hash
	}
	return hash
}

// branch are documents that follow one held, beside those that do; the last is the one just read.
type branch struct {
	after     int // index of the one held
	documents []entry
}

// aside is a verified document that is not in the chain: its branch does not count, or it falls into a gap.
type aside struct {
	entry
	parent [32]byte // the document against which it was verified
}

// apart finds out whether a document that is not held belongs to another branch than the one held, as far as its parents are
// known. ok is false where it does not, or where nobody knows. Callers hold r.mu.
func (r *Roster) apart(chain []entry, e entry, skip bool) (b branch, ok bool) {
	b.documents = []entry{e}
	parent := e.prev
	if _, beside := r.beside[parent]; skip && !beside && indexOf(chain, parent) < 0 {
		parent = r.skipBase(chain, e)
	}
	for len(b.documents) <= maxBeside {
		if b.after = indexOf(chain, parent); b.after >= 0 {
			return b, b.after < len(chain)-1
		}
		next, known := r.beside[parent]
		if !known {
			break
		}
		b.documents, parent = slices.Insert(b.documents, 0, next.entry), next.parent
	}
	return b, false
}

// skipBase is the hash of the newest known document before e in its era, if a skip leads from there to e. Callers hold r.mu.
func (r *Roster) skipBase(chain []entry, e entry) (hash [32]byte) {
	var base entry
	consider := func(c entry) {
		if c.era.key == e.era.key && c.version.Seq < e.version.Seq && c.version.Seq > base.version.Seq {
			base = c
		}
	}
	for _, c := range chain {
		consider(c)
	}
	for _, c := range r.beside {
		consider(c.entry)
	}
	if base.era == nil || !e.skipsFrom(base) {
		return hash
	}
	return base.hash
}

// weigh takes a document of another branch: the branch replaces what is held after the fork if it counts for more, and is
// remembered if not, for its next document may change that. Two branches of one authority are an alarm. Callers hold r.mu.
func (r *Roster) weigh(held *state, b branch, skip bool) error {
	n, chain, last := len(b.documents)-1, held.chain, held.current
	parent := chain[b.after]
	if n > 0 {
		parent = b.documents[n-1]
	}
	prev, err := r.decode(parent)
	if err != nil {
		return err
	}
	s, err := verify(prev, b.documents[n].wire, skip)
	if err != nil {
		return err
	}
	e := b.documents[n].describe(&parent, s)
	b.documents[n] = e
	ours, theirs := held.origin, origin(slices.Concat(chain[:b.after+1], b.documents))
	switch sameTerm := s.Version.Term == last.Version.Term; {
	case sameTerm && ours == theirs && !inGap(chain, s.Version):
		return r.older(chain, e)
	case s.Version.Term < last.Version.Term, sameTerm && bytes.Compare(ours[:], theirs[:]) <= 0:
		if len(r.beside) >= maxBeside || r.beside == nil {
			r.beside = map[[32]byte]aside{}
		}
		r.beside[s.Hash] = aside{e, parent.hash}
		return nil // who sent it will hear of ours
	}
	begins, err := r.decode(b.documents[slices.IndexFunc(b.documents, func(d entry) bool { return d.version.Term == s.Version.Term })])
	if err != nil {
		return err
	}
	if !document.Vouches(last, begins) {
		return fmt.Errorf("federation document %s has a different authority from %s, and the first document of its term is not signed by a trusted root CA", s.Version, last.Version)
	}
	if err := r.blockAllRevived(held, b, s); err != nil {
		return err
	}
	return r.replace(chain, b, s)
}

// maxBeside bounds the documents that are remembered of branches that do not count.
const maxBeside = 100

// blockAllRevived runs blockRevived for each document at which the branches may part: the one held, and the last one of
// its term in b, which may fall into a gap. Callers hold r.mu.
func (r *Roster) blockAllRevived(held *state, b branch, next *document.Sealed) error {
	forks := []entry{held.chain[b.after]}
	if i := slices.IndexFunc(b.documents, func(e entry) bool { return e.version.Term != forks[0].version.Term }); i > 0 {
		forks = append(forks, b.documents[i-1])
	}
	for _, e := range forks {
		fork, err := r.decode(e)
		if err == nil {
			err = r.blockRevived(fork, held.current, next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replace puts a branch that ends with s in the place of what is held after the fork. Callers hold r.mu.
func (r *Roster) replace(chain []entry, b branch, s *document.Sealed) error {
	lost, next := chain[b.after+1:], slices.Concat(chain[:b.after+1], b.documents)
	for _, e := range lost {
		if err := r.write(r.dropped, e); err != nil {
			return err
		}
	}
	if chain[b.after].landmark || unbroken(next) <= len(b.documents) {
		for _, e := range lost {
			if !e.landmark {
				break
			}
			if err := r.landmarks.Remove(fileName(e.version)); err != nil {
				return err
			}
		}
		return r.leap(next, s)
	}
	// Newest first: after a crash in between, what is on disk still is a chain, and the rest is sent again.
	for i, e := range slices.Backward(lost) {
		if err := r.docs.Remove(fileName(e.version)); err != nil {
			return r.publishPart(chain[:b.after+2+i], err)
		}
	}
	for i, e := range b.documents {
		if err := r.write(r.docs, e); err != nil {
			return r.publishPart(next[:b.after+1+i], err)
		}
	}
	r.publish(r.compact(next), s)
	return nil
}

// publishPart publishes what is on disk after a change of branches has failed, and returns the cause. Callers hold r.mu.
func (r *Roster) publishPart(chain []entry, cause error) error {
	if s, err := r.decode(chain[len(chain)-1]); err == nil {
		r.publish(slices.Clone(chain), s)
	}
	return cause
}

// Dropped are the documents that another authority's have replaced, oldest first.
func (r *Roster) Dropped() ([]*document.Sealed, error) {
	names, err := r.dropped.List()
	if err != nil {
		return nil, err
	}
	var out []*document.Sealed
	for _, name := range names {
		data, err := r.dropped.Read(name)
		if err != nil {
			return nil, err
		}
		wire, err := document.Unmarshal(data)
		if err != nil {
			return nil, fmt.Errorf("dropped document in %s: %w", r.dropped.Path(name), err)
		}
		s, err := document.Stored(wire)
		if err != nil {
			return nil, fmt.Errorf("dropped document in %s: %w", r.dropped.Path(name), err)
		}
		out = append(out, s)
	}
	return out, nil
}
