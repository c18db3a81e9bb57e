package membership

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// allNamespaces is what stands for every one.
const allNamespaces = "*"

// Grant lets a member export from more namespaces, or from fewer where they are taken back; "*" is all. It gives those that the member has
// then. Nothing is written where nothing changes.
func (m *Membership) Grant(name mesh.ClusterName, namespaces []string, back bool) ([]string, error) {
	return m.GrantAs(audit.User{}, name, namespaces, back)
}

// GrantAs is Grant, recorded in the audit log as requested by user.
func (m *Membership) GrantAs(user audit.User, name mesh.ClusterName, namespaces []string, back bool) ([]string, error) {
	d := m.roster.Current()
	if d == nil {
		return nil, Alone()
	}
	verb := "grant"
	if back {
		verb = "ungrant"
	}
	a := m.AuthorityAs(user)
	if a == nil {
		err := fmt.Errorf("%s namespaces to cluster %q: this cluster is not the authority of federation %q", verb, name, d.Federation)
		return nil, hint.Code(hint.Wrapf(err, "run the command on the authority cluster: isthmus --cluster %s cluster %s %s %s", d.Authority().Name, verb, name, strings.Join(namespaces, " ")), "not_the_authority")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	member, ok := m.roster.Current().Member(name)
	if !ok {
		return nil, noMember(fmt.Errorf("%s namespaces to cluster %q: %w", verb, name, document.ErrUnknown))
	}
	next, err := granted(member.Namespaces, namespaces, back)
	if err != nil || slices.Equal(next, member.Namespaces) {
		return next, err
	}
	entry := audit.Entry{Action: audit.Granted, Object: string(name), Detail: map[string]string{"namespaces": strings.Join(next, ",")}}
	return next, a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.Grant(prev, key, name, next, m.now())
	})
}

// granted are the namespaces that a member has after a change, sorted.
func granted(had, change []string, back bool) ([]string, error) {
	if err := document.CheckNamespaces(change); err != nil {
		return nil, hint.Code(err, "invalid_name")
	}
	all := slices.Contains(change, allNamespaces)
	switch {
	case all && back:
		return nil, nil
	case all:
		return []string{allNamespaces}, nil
	case !back && slices.Contains(had, allNamespaces):
		return had, nil
	case !back:
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(had, change)))), nil
	case slices.Contains(had, allNamespaces):
		return nil, hint.Wrap(hint.Code(fmt.Errorf("the cluster is granted all namespaces, so %s cannot be removed individually", strings.Join(change, ", ")), "all_granted"),
			`remove the wildcard, then grant the namespaces that the cluster needs: isthmus cluster ungrant NAME "*"`)
	}
	return slices.DeleteFunc(slices.Clone(had), func(n string) bool { return slices.Contains(change, n) }), nil
}
