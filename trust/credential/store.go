//go:build unix

package credential

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// maxKept bounds how many there are: each is in the memory of the control plane.
const maxKept = 10_000

// Store is the folder in which they are, a file each.
type Store struct{ dir *store.Dir }

// Open opens the folder.
func Open(dir *store.Dir) *Store { return &Store{dir} }

// file is what a file has.
type file struct {
	Namespace, Name string
	Chain, Key, CA  []byte
}

func fileOf(name mesh.CredentialName) string { return name.Namespace + "_" + name.Name + ".json" }

// Load reads all that can be used, by name. One that has expired still is: a gateway that shows it says so to its clients, and one
// that shows nothing does not. What cannot be read is an error beside the others.
func (s *Store) Load() ([]*mesh.Credential, error) {
	names, err := s.dir.List()
	if err != nil {
		return nil, err
	}
	var out []*mesh.Credential
	var damaged []error
	for _, name := range names {
		c, err := s.read(name)
		if err != nil {
			damaged = append(damaged, fmt.Errorf("secret in %s: %w", s.dir.Path(name), err))
			continue
		}
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b *mesh.Credential) int {
		return cmp.Or(cmp.Compare(a.Name.Namespace, b.Name.Namespace), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	return out, errors.Join(damaged...)
}

func (s *Store) read(name string) (*mesh.Credential, error) {
	raw, err := s.dir.Read(name)
	if err != nil {
		return nil, err
	}
	var f file
	if err := json.Unmarshal(raw, &f); err != nil {
		return nil, errors.New("it is damaged") // the decoder may quote the key
	}
	id := mesh.CredentialName{Namespace: f.Namespace, Name: f.Name}
	chain, err := certificates(f.Chain)
	if err != nil || fileOf(id) != name {
		return nil, errors.New("it is damaged")
	}
	return Check(id, Files{f.Chain, f.Key, f.CA}, chain[0].NotAfter.Add(-time.Second))
}

// Put writes one down, in the place of that of its name.
func (s *Store) Put(c *mesh.Credential) error {
	names, err := s.dir.List()
	if err != nil {
		return err
	}
	name := fileOf(c.Name)
	if len(names) >= maxKept && !slices.Contains(names, name) {
		return hint.Wrap(hint.Code(fmt.Errorf("the limit of %d secrets is reached", len(names)), "too_many"), "delete unused secrets: isthmus secret list, isthmus secret delete NAME")
	}
	raw, err := json.Marshal(file{c.Name.Namespace, c.Name.Name, c.Chain, c.Key, c.CA})
	if err != nil {
		return fmt.Errorf("encode secret %s: %w", c.Name, err)
	}
	return s.dir.Write(name, raw)
}

// Delete removes one; known is false if there is none.
func (s *Store) Delete(name mesh.CredentialName) (known bool, err error) {
	names, err := s.dir.List()
	if err != nil || !slices.Contains(names, fileOf(name)) {
		return false, err
	}
	return true, s.dir.Remove(fileOf(name))
}
