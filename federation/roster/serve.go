package roster

import (
	"math"
	"slices"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
)

// shortcutBytes is how much a peer may lack before it gets a shortcut.
const shortcutBytes = 4 << 20

// Marks are hashes of documents held, newest first, each twice as far back as the one before, and the oldest one: enough for
// a peer to find where its chain and this one part. The first document of the present era is always among them.
func (r *Roster) Marks() (out [][32]byte) {
	chain := r.entries()
	if chain == nil {
		return nil
	}
	start := len(chain) - 1
	for start > 0 && chain[start-1].era.key == chain[start].era.key {
		start--
	}
	marked := []int{0, start}
	for back := 1; back < min(len(chain), keep); back *= 2 { // peers read 12 marks
		marked = append(marked, len(chain)-back)
	}
	slices.Sort(marked)
	for _, i := range slices.Backward(slices.Compact(marked)) {
		out = append(out, chain[i].hash)
	}
	return out
}

// Since gives the documents that a peer lacks whose present one has version v and whose marks are given, at most max bytes of
// them and at least one: those after the newest mark that is held here, be they newer than what the peer has or others.
// The result has gaps where documents are no longer retained.
func (r *Roster) Since(v document.Version, marks [][32]byte, max int) []*documentpb.Signed {
	chain := r.entries()
	from, marked := afterMarks(chain, marks)
	if !marked {
		from = after(chain, v)
		if from > 0 && from < len(chain) && chain[from].version.Seq <= v.Seq {
			from-- // the peer is on a branch that this term replaced, and needs the document at which they part
		}
	}
	return r.fit(chain[from:], max)
}

// Shortcut is Since without a limit, for a peer that uses [Roster.Advance]. If the peer lacks many documents, it omits
// those that can be skipped.
func (r *Roster) Shortcut(v document.Version, marks [][32]byte) []*documentpb.Signed {
	chain := r.entries()
	from, marked := afterMarks(chain, marks)
	if !marked {
		from = after(chain, v)
		// The peer may follow another authority in its own term.
		for i := 1; i <= from && i < len(chain); i++ {
			if term := chain[i].version.Term; term >= v.Term && term != chain[i-1].version.Term {
				from = i - 1
			}
		}
	}
	lacks := chain[from:]
	if fitting(lacks, shortcutBytes) == len(lacks) && unbroken(lacks) == len(lacks) {
		return r.fit(lacks, math.MaxInt)
	}
	var needed []entry
	for i := from; i < len(chain); i++ {
		// A document of the peer's own version is here only if it differs, which the peer has to learn.
		if i == len(chain)-1 || borders(chain, i) || chain[i].version == v {
			needed = append(needed, chain[i])
		}
	}
	return r.fit(needed, math.MaxInt)
}

// afterMarks is the index after the first mark that is in the chain.
func afterMarks(chain []entry, marks [][32]byte) (int, bool) {
	for _, mark := range marks {
		if i := indexOf(chain, mark); i >= 0 {
			return i + 1, true
		}
	}
	return 0, false
}

// after is the index of the first document that is newer than v, or the length of the chain.
func after(chain []entry, v document.Version) int {
	i, found := search(chain, v)
	if found {
		i++
	}
	return i
}

// ChainAfter gives the documents after version v, oldest first, at most max bytes of them and at least one: what a peer
// that lags needs. If v is from before what is kept, it begins with the oldest document there is.
func (r *Roster) ChainAfter(v document.Version, max int) []*documentpb.Signed {
	chain := r.entries()
	return r.fit(chain[after(chain, v):], max)
}

// fit gives the first documents that have max bytes together, and at least one if there is one. It omits a document that
// was dropped meanwhile.
func (r *Roster) fit(chain []entry, max int) (out []*documentpb.Signed) {
	size := 0
	for _, e := range chain {
		if size += e.size; size > max && len(out) > 0 {
			break
		}
		if wire, err := r.read(e); err == nil {
			out = append(out, wire)
		}
	}
	return out
}

// Tail gives the newest documents, oldest first, as many as fit into max bytes and at least the present one: what a
// joiner starts from. It has no gap.
func (r *Roster) Tail(max int) (out []*documentpb.Signed) {
	chain := r.entries()
	for _, e := range slices.Backward(chain[len(chain)-min(fitting(chain, max), unbroken(chain)):]) {
		wire, err := r.read(e)
		if err != nil {
			break
		}
		out = append(out, wire)
	}
	slices.Reverse(out)
	return out
}

// fitting is how many of the newest documents fit into max bytes. The newest always does.
func fitting(chain []entry, max int) (n int) {
	for _, e := range slices.Backward(chain) {
		if max -= e.size; max < 0 && n > 0 {
			break
		}
		n++
	}
	return n
}

// unbroken is how many of the newest documents have no gap between them.
func unbroken(chain []entry) int {
	for i := len(chain) - 1; i > 0; i-- {
		if !chain[i].follows(chain[i-1]) {
			return len(chain) - i
		}
	}
	return len(chain)
}
