package roster

import (
	"errors"
	"fmt"
	"io/fs"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/document"
)

// restartFile has a chain that is about to replace the one held. Once it is on disk the old chain does not count any more.
const restartFile = "restart"

// Restart replaces whatever is held by a chain that the caller has verified: the two need not have anything in common. A
// crash leaves one of them, whole.
func (r *Roster) Restart(chain []*document.Sealed) error {
	if len(chain) == 0 {
		return errors.New("restart federation documents: the chain is empty")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := removeDocuments(r.landmarks); err != nil {
		return err
	}
	if err := r.restartWith(chain); err != nil {
		return err
	}
	r.beside, r.alarmed, r.droppedMoves = nil, false, nil
	r.publish(entriesOf(chain), chain[len(chain)-1])
	return nil
}

// restartWith replaces the files of the documents folder. Callers hold r.mu.
func (r *Roster) restartWith(chain []*document.Sealed) error {
	all := &cataloguepb.Documents{}
	for _, s := range chain {
		all.Chain = append(all.Chain, s.Wire())
	}
	data, err := proto.Marshal(all)
	if err != nil {
		return fmt.Errorf("restart federation documents: %w", err)
	}
	if err := r.dir.Write(restartFile, data); err != nil {
		return err
	}
	return r.finishRestart()
}

// finishRestart does what restartFile says, if there is one; a crash in the middle of it is made good by the next start.
func (r *Roster) finishRestart() error {
	data, err := r.dir.Read(restartFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var all cataloguepb.Documents
	if err := proto.Unmarshal(data, &all); err != nil {
		return fmt.Errorf("federation documents in %s are damaged: %w", r.dir.Path(restartFile), err)
	}
	if err := removeDocuments(r.docs); err != nil {
		return err
	}
	for _, wire := range all.Chain {
		_, err := document.Claimed(wire) // verified before it was written, and again by the next start
		if err != nil {
			return fmt.Errorf("federation documents in %s are damaged: %w", r.dir.Path(restartFile), err)
		}
		if err := r.write(r.docs, outline(wire)); err != nil {
			return err
		}
	}
	return r.dir.Remove(restartFile)
}
