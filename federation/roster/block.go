package roster

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// blockedFile has the names of the clusters that this one alone has nothing to do with, one a line. Without it there are
// none.
const blockedFile = "blocked"

// maxBlocked bounds the file, in bytes: every member of the largest federation, with the longest name.
const maxBlocked = document.MaxMembers * 64

// readBlocked reads the file. Damage is an error: a cluster that is blocked must not come back because of it.
func (r *Roster) readBlocked() ([]mesh.ClusterName, error) {
	data, err := r.dir.Read(blockedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && len(data) > maxBlocked {
		err = fmt.Errorf("%d bytes (limit %d)", len(data), maxBlocked)
	}
	var names []mesh.ClusterName
	for line := range strings.Lines(string(data)) {
		name := mesh.ClusterName(strings.TrimSuffix(line, "\n"))
		if err == nil {
			err = name.Validate()
		}
		names = append(names, name)
	}
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("read blocked clusters from %s: %w", r.dir.Path(blockedFile), err),
			"list the clusters to block in the file, one per line, or remove the file to block none")
	}
	return names, nil
}

// Blocked are the clusters that this one alone has nothing to do with, sorted, members or not.
func (r *Roster) Blocked() []mesh.ClusterName {
	if names := r.blocked.Load(); names != nil {
		return *names
	}
	return nil
}

// SetBlocked blocks a cluster, or no longer does, whatever the document says of it. It lasts until it is undone, or until
// this cluster leaves the federation.
func (r *Roster) SetBlocked(name mesh.ClusterName, blocked bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.setBlocked(name, blocked)
}

// setBlocked is SetBlocked. Callers hold r.mu.
func (r *Roster) setBlocked(name mesh.ClusterName, blocked bool) error {
	names := slices.Clone(r.Blocked())
	at, found := slices.BinarySearch(names, name)
	switch {
	case found == blocked:
		return nil
	case blocked:
		names = slices.Insert(names, at, name)
	default:
		names = slices.Delete(names, at, at+1)
	}
	var text strings.Builder
	for _, n := range names {
		text.WriteString(string(n) + "\n")
	}
	if err := r.dir.Write(blockedFile, []byte(text.String())); err != nil {
		return err
	}
	r.blocked.Store(&names)
	r.changed.Ring()
	return nil
}

// deals are the hosts of the members that this cluster deals with: what its anchors permit.
func deals(d *document.Sealed, blocked []mesh.ClusterName) []mesh.TrustDomain {
	return slices.DeleteFunc(d.Hosts(), func(host mesh.TrustDomain) bool {
		return slices.ContainsFunc(blocked, func(c mesh.ClusterName) bool { return host == mesh.TrustDomainOf(c, d.Federation) })
	})
}

// trust is the document as this cluster has it: who is blocked is no member to it.
func trust(d *document.Sealed, self mesh.ClusterName, blocked []mesh.ClusterName, anchorPEM []byte) *mesh.Trust {
	t := d.Trust(self, anchorPEM)
	t.Members = slices.DeleteFunc(t.Members, func(m mesh.Member) bool { return slices.Contains(blocked, m.Name) })
	t.Refused = slices.Compact(slices.Sorted(slices.Values(append(t.Refused, blocked...))))
	return t
}
