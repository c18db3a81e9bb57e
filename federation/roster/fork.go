package roster

import (
	"bytes"
	"fmt"
	"slices"

	pb "isthmus.dev/isthmus/api/document"
	"isthmus.dev/isthmus/federation/document"
)

// A chain forks when an authority is restored on a member that did not have the newest document: the old authority, or
// another one that was restored at the same time, goes on beside it. Which branch counts is the same everywhere: that of the
// higher term, and of one term that whose first document has the smaller hash.

// droppedFolder keeps the documents that do not count any more, for people: an eviction may be among them.
const droppedFolder = "dropped"

// Origin is the hash of the first document of the present term; zero in the first one, and where it is not kept any more.
func (r *Roster) Origin() (hash [32]byte) {
	chain := r.chain.Load()
	if chain == nil {
		return hash
	}
	return origin(*chain)
}

func origin(chain []*document.Sealed) (hash [32]byte) {
	term := chain[len(chain)-1].Version.Term
	if i := slices.IndexFunc(chain, func(s *document.Sealed) bool { return s.Version.Term == term }); i > 0 {
		return chain[i].Hash
	}
	return hash
}

// branch are documents that follow one held, beside those that do; the last is the one just read.
type branch struct {
	after     int // index of the one held
	documents []*document.Sealed
}

// apart finds out whether a document belongs to another branch than the one held, as far as its parents are known. ok is false
// where it does not, or where nobody knows. Callers hold r.mu.
func (r *Roster) apart(chain []*document.Sealed, s *document.Sealed) (b branch, ok bool) {
	b.documents = []*document.Sealed{s}
	for len(b.documents) <= maxBeside {
		prev := b.documents[0].PrevHash
		at := slices.IndexFunc(chain, func(held *document.Sealed) bool { return bytes.Equal(held.Hash[:], prev) })
		if at >= 0 {
			b.after = at
			return b, at < len(chain)-1 && b.documents[0].Hash != chain[at+1].Hash
		}
		if len(prev) != 32 || r.beside[[32]byte(prev)] == nil {
			return b, false
		}
		b.documents = slices.Insert(b.documents, 0, r.beside[[32]byte(prev)])
	}
	return b, false
}

// weigh takes a document of another branch: the branch replaces what is held after the fork if it counts for more, and is
// remembered if not, for its next document may change that. Two branches of one authority are an alarm. Callers hold r.mu.
func (r *Roster) weigh(chain []*document.Sealed, b branch) error {
	n, last := len(b.documents)-1, chain[len(chain)-1]
	parent := chain[b.after]
	if n > 0 {
		parent = b.documents[n-1]
	}
	s, err := document.Next(parent, b.documents[n].Wire())
	if err != nil {
		return err
	}
	b.documents[n] = s
	ours, theirs := origin(chain), origin(append(slices.Clone(chain[:b.after+1]), b.documents...))
	switch {
	case s.Version.Term == last.Version.Term && ours == theirs:
		return older(chain, s.Version, s.Wire())
	case s.Version.Term < last.Version.Term, s.Version.Term == last.Version.Term && bytes.Compare(ours[:], theirs[:]) < 0:
		if len(r.beside) >= maxBeside || r.beside == nil {
			r.beside = map[[32]byte]*document.Sealed{}
		}
		r.beside[s.Hash] = s
		return nil // who sent it will hear of ours
	}
	begins := slices.IndexFunc(b.documents, func(d *document.Sealed) bool { return d.Version.Term == s.Version.Term })
	if begins < 0 || !document.Vouches(last, b.documents[begins]) {
		return fmt.Errorf("federation document %s has a different authority from %s, and the first document of its term is not signed by a trusted root CA", s.Version, last.Version)
	}
	return r.replace(chain, b)
}

// maxBeside bounds the documents that are remembered of branches that do not count.
const maxBeside = 100

// replace puts a branch in the place of what is held after the fork. Callers hold r.mu.
func (r *Roster) replace(chain []*document.Sealed, b branch) error {
	aside, err := r.dir.Sub(droppedFolder)
	if err == nil {
		err = r.blockRevived(chain[b.after], chain[len(chain)-1], b.documents[len(b.documents)-1])
	}
	if err != nil {
		return err
	}
	// Newest first: after a crash in between, what is on disk still is a chain, and the rest is sent again.
	for i, d := range slices.Backward(chain[b.after+1:]) {
		data, err := r.docs.Read(fileName(d.Version))
		if err == nil {
			err = aside.Write(fileName(d.Version), data)
		}
		if err == nil {
			err = r.docs.Remove(fileName(d.Version))
		}
		if err != nil {
			r.publish(slices.Clone(chain[:b.after+2+i]))
			return err
		}
	}
	chain = slices.Clone(chain[:b.after+1])
	for _, d := range b.documents {
		if err := r.write(d); err != nil {
			r.publish(chain)
			return err
		}
		chain = append(chain, d)
	}
	r.publish(r.compact(chain))
	return nil
}

// Marks are hashes of documents held, newest first, each twice as far back as the one before, and the oldest one: enough for
// a peer to find where its chain and this one part.
func (r *Roster) Marks() (out [][32]byte) {
	chain := r.chain.Load()
	if chain == nil {
		return nil
	}
	for back := 1; back < len(*chain); back *= 2 {
		out = append(out, (*chain)[len(*chain)-back].Hash)
	}
	return append(out, (*chain)[0].Hash)
}

// Since gives the documents that a peer lacks whose present one has version v and whose marks are given, at most max bytes of
// them and at least one: those after the newest mark that is held here, be they newer than what the peer has or others.
func (r *Roster) Since(v document.Version, marks [][32]byte, max int) []*pb.Signed {
	chain := r.chain.Load()
	if chain == nil {
		return nil
	}
	for _, mark := range marks {
		if i := slices.IndexFunc(*chain, func(s *document.Sealed) bool { return s.Hash == mark }); i >= 0 {
			return fit((*chain)[i+1:], max)
		}
	}
	return r.ChainAfter(v, max)
}

// Dropped are the documents that another authority's have replaced, oldest first.
func (r *Roster) Dropped() ([]*document.Sealed, error) {
	aside, err := r.dir.Sub(droppedFolder)
	if err != nil {
		return nil, err
	}
	names, err := aside.List()
	if err != nil {
		return nil, err
	}
	var out []*document.Sealed
	for _, name := range names {
		data, err := aside.Read(name)
		if err != nil {
			return nil, err
		}
		wire, err := document.Unmarshal(data)
		if err != nil {
			return nil, fmt.Errorf("dropped document in %s: %w", aside.Path(name), err)
		}
		s, err := document.Stored(wire)
		if err != nil {
			return nil, fmt.Errorf("dropped document in %s: %w", aside.Path(name), err)
		}
		out = append(out, s)
	}
	return out, nil
}
