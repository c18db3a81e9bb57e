package roster

import "isthmus.dev/isthmus/federation/document"

// Inherited tells whether the rotation that is under way was begun by another authority than the present one, or may have
// been: where documents of its beginning are not kept any more, nobody knows.
func (r *Roster) Inherited() bool {
	held := r.state.Load()
	if held == nil {
		return false
	}
	last := held.current
	if last.Rotation == nil {
		return false
	}
	for _, e := range held.chain {
		if rotation := e.era.order.Rotation; rotation != nil && rotation.ID == last.Rotation.ID {
			return e.version.Term != last.Version.Term
		}
	}
	return true
}

// Roots are all that a document held lists, those that are retired among them.
func (r *Roster) Roots() (out []document.Root) {
	seen := map[[32]byte]bool{}
	for _, e := range r.entries() {
		for _, root := range e.era.roots {
			if !seen[root.ID] {
				seen[root.ID] = true
				out = append(out, root)
			}
		}
	}
	return out
}

// Held is the document of that hash; nil if it is not kept, or does not count.
func (r *Roster) Held(hash []byte) *document.Sealed {
	if len(hash) != 32 {
		return nil
	}
	chain := r.entries()
	i := indexOf(chain, [32]byte(hash))
	if i < 0 {
		return nil
	}
	s, _ := r.decode(chain[i]) // nil if the file was dropped just now
	return s
}
