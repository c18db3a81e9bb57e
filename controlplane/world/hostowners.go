package world

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// limit keeps a tenant's ServiceEntry from the clients for which another namespace decides its host.
func (f *folding) limit(entry *mesh.Service) {
	o, home, host, table := entry.Outside, entry.Home(), entry.Name.Name, f.state.Mesh.Owners()
	pinned, authorizer := f.state.Mesh.AuthorizerAt(mesh.Host(host))
	private := o.OnLoopback() || table.DeniesAny(home, host) != ""
	switch {
	case o.Root || pinned == home && !o.OnLoopback():
	case private && o.Sees(home):
		o.Namespaces = []string{home}
	case private:
		o.Namespaces = []string{"~"}
	case !authorizer:
		for _, wildcard := range wildcardsAbove(host) {
			for _, wider := range f.state.EntriesFor(wildcard) {
				if wider.Home() != home && !(wider.Outside.Root && table.Lists(home, host)) {
					o.Wider = append(o.Wider, wider)
				}
			}
		}
	}
}

// redefineCovered marks the ServiceEntry hosts below the wildcard entries that have changed.
func (f *folding) redefineCovered() {
	changed := map[string]bool{}
	for claim := range f.lists.entries {
		if mesh.IsPattern(mesh.Host(claim)) {
			changed[claim] = true
		}
	}
	if len(changed) == 0 {
		return
	}
	for claim, entries := range f.state.Entries.All() {
		if slices.ContainsFunc(wildcardsAbove(claim), func(wildcard string) bool { return changed[wildcard] }) {
			f.redefined[(*entries)[0].Name] = true
		}
	}
}

func wildcardsAbove(host string) (out []string) {
	for _, rest, ok := strings.Cut(strings.TrimPrefix(host, "*."), "."); ok; _, rest, ok = strings.Cut(rest, ".") {
		out = append(out, "*."+rest)
	}
	return out
}
