package roster

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
)

// Landmarks are the documents that a member cannot skip: the last one of an era and the first of the next. They outlive
// the documents around them. The oldest document is one too, so that each gap has a document before it.
//
// They have their own folder, because 0.3.0 does not start if the documents folder has a gap.
//
// An era ends with a change of the term, the authority cluster or the root CAs. Members retain 4 MiB of landmarks, and at least 16.
const (
	landmarksFolder = "landmarks"
	// Beyond the newest leastLandmarks, landmarks stay while all fit in landmarkBytes. A rotation leaves up to 12.
	leastLandmarks, mostLandmarks, landmarkBytes = 16, 256, 4 << 20
)

// borders reports whether a document begins or ends an era.
func borders(chain []entry, i int) bool {
	return i > 0 && chain[i-1].era.key != chain[i].era.key || i+1 < len(chain) && chain[i+1].era.key != chain[i].era.key
}

// firstRecent is the index of the first entry in the documents folder.
func firstRecent(chain []entry) int {
	return slices.IndexFunc(chain, func(e entry) bool { return !e.landmark })
}

// loadLandmarks puts the landmarks that lead to recent before it. It removes the others, which a crash or 0.3.0 has left.
func (r *Roster) loadLandmarks(recent []entry) ([]entry, error) {
	names, err := documentFiles(r.landmarks)
	if err != nil {
		return nil, err
	}
	var stored []entry
	for _, name := range names {
		data, err := r.landmarks.Read(name)
		if err != nil {
			return nil, err
		}
		e, err := check(name, data, lastOf(stored))
		if err != nil {
			return nil, hint.Wrap(fmt.Errorf("federation document in %s is damaged: %w", r.landmarks.Path(name), err),
				"remove the file; only members that were offline for long need it, and they can get it from other members")
		}
		e.wire, e.landmark = nil, true
		stored = append(stored, e)
	}
	chain := recent
	for _, e := range slices.Backward(stored) {
		if len(chain) > 0 && (chain[0].follows(e) || chain[0].skipsFrom(e)) {
			chain = slices.Insert(chain, 0, e)
		} else if err := r.landmarks.Remove(fileName(e.version)); err != nil {
			return nil, err
		}
	}
	return chain, nil
}

// retire takes the entries before index end out of the recent documents, and returns the chain with only the landmarks
// among them. gone runs for each entry after it is safe to delete. After an error the result is still a valid chain.
func (r *Roster) retire(chain []entry, end int, gone func(entry) error) ([]entry, error) {
	first := firstRecent(chain)
	out := slices.Clone(chain[:first])
	for i := first; i < end; i++ {
		e, stays := chain[i], i == 0 || borders(chain, i)
		var err error
		if stays {
			err = r.write(r.landmarks, e)
		}
		if err == nil {
			err = gone(e)
		}
		if err != nil {
			return append(out, chain[i:]...), err
		}
		if stays {
			e.landmark, e.moved = true, nil
			out = append(out, e)
		}
	}
	return r.trimLandmarks(append(out, chain[end:]...)), nil
}

// trimLandmarks drops the oldest landmarks where there are too many. A file that cannot be deleted is tried again later.
func (r *Roster) trimLandmarks(chain []entry) []entry {
	landmarks := chain[:firstRecent(chain)]
	drop := len(landmarks) - min(mostLandmarks, max(leastLandmarks, fitting(landmarks, landmarkBytes)))
	for ; drop > 0 && r.landmarks.Remove(fileName(chain[0].version)) == nil; drop-- {
		chain = chain[1:]
	}
	return chain
}

// leap publishes a chain with a new gap. Only its last document, s, is a recent one afterwards. A crash leaves the old
// recent documents or the new one. Callers hold r.mu.
func (r *Roster) leap(chain []entry, s *document.Sealed) error {
	chain, err := r.retire(chain, len(chain)-1, func(entry) error { return nil })
	if err == nil {
		err = r.restartWith([]*document.Sealed{s})
	}
	if err == nil {
		r.publish(chain, s)
	}
	return err
}
