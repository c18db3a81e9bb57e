package roster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/store"
)

func fileName(v document.Version) string { return fmt.Sprintf("%020d-%020d%s", v.Term, v.Seq, suffix) }

func documentFiles(dir *store.Dir) ([]string, error) {
	names, err := dir.List()
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) }), err
}

// load reads the documents folder. It checks the signature and the hash link of every file, but decodes only the first
// document of each era.
func (r *Roster) load() ([]entry, error) {
	names, err := documentFiles(r.docs)
	if err != nil {
		return nil, err
	}
	var chain []entry
	for _, name := range names {
		data, err := r.docs.Read(name)
		if err != nil {
			return nil, err
		}
		prev := lastOf(chain)
		e, err := check(name, data, prev)
		if err == nil && prev != nil && !e.follows(*prev) {
			err = fmt.Errorf("document %s does not follow document %s", e.version, prev.version)
		}
		if err != nil {
			err = fmt.Errorf("federation document in %s is damaged: %w", r.docs.Path(name), err)
			return nil, hint.Wrap(err,
				"restore the file from a backup of this cluster's data; or move the whole data directory aside and join again with a new token")
		}
		if prev != nil {
			prev.wire = nil
		}
		chain = append(chain, e)
	}
	return chain, nil
}

// check finds damage in a file whose document was verified before it was stored.
func check(name string, data []byte, prev *entry) (entry, error) {
	wire, err := document.Unmarshal(data)
	if err != nil {
		return entry{}, err
	}
	e := outline(wire)
	var s *document.Sealed
	if prev == nil || prev.era.key != e.era.key || !document.Intact(wire, prev.era.roots) {
		if s, err = document.Stored(wire); err != nil {
			return entry{}, err
		}
	}
	if fileName(e.version) != name {
		return entry{}, fmt.Errorf("it contains document %s", e.version)
	}
	return e.describe(prev, s), nil
}

// read returns the signed form of an entry. It needs no lock, and fails if the document was dropped meanwhile.
func (r *Roster) read(e entry) (*documentpb.Signed, error) {
	if e.wire != nil {
		return e.wire, nil
	}
	// A document becomes a landmark before it leaves the documents folder.
	dir := r.docs
	data, err := dir.Read(fileName(e.version))
	if errors.Is(err, fs.ErrNotExist) {
		dir = r.landmarks
		data, err = dir.Read(fileName(e.version))
	}
	if err != nil {
		return nil, fmt.Errorf("federation document %s: %w", e.version, err)
	}
	wire, err := document.Unmarshal(data)
	if err != nil || sha256.Sum256(wire.GetPayload()) != e.hash {
		return nil, fmt.Errorf("federation document in %s has changed since it was stored", dir.Path(fileName(e.version)))
	}
	return wire, nil
}

// decode returns the document of an entry.
func (r *Roster) decode(e entry) (*document.Sealed, error) {
	for _, s := range []*document.Sealed{r.Current(), r.decoded.Load()} {
		if s != nil && s.Hash == e.hash {
			return s, nil
		}
	}
	wire, err := r.read(e)
	if err != nil {
		return nil, err
	}
	s, err := document.Claimed(wire) // verified before it became an entry
	if err == nil {
		r.decoded.Store(s)
	}
	return s, err
}

// write stores the document of an entry in a folder.
func (r *Roster) write(dir *store.Dir, e entry) error {
	wire, err := r.read(e)
	if err != nil {
		return err
	}
	data, err := proto.Marshal(wire)
	if err != nil {
		return fmt.Errorf("store federation document %s: %w", e.version, err)
	}
	return dir.Write(fileName(e.version), data)
}

// removeDocuments empties a folder, oldest first.
func removeDocuments(dir *store.Dir) error {
	names, err := documentFiles(dir)
	for _, name := range names {
		if err == nil {
			err = dir.Remove(name)
		}
	}
	return err
}
