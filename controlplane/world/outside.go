package world

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// claims are what a service outside wants to be known by: its host and its addresses.
func claims(s *mesh.Service) []string {
	out := []string{s.Name.Name}
	for _, a := range s.Outside.Addresses {
		out = append(out, a.String())
	}
	return out
}

// definedHosts returns the hosts that a ServiceEntry defines, and nil for any other value. Only a Service defines a Service's name.
func definedHosts(value any) []*mesh.Service {
	listed, _ := value.([]*mesh.Service)
	return slices.DeleteFunc(slices.Clone(listed), func(s *mesh.Service) bool {
		_, _, ofService := mesh.ParseHost(mesh.Host(s.Name.Name))
		return ofService
	})
}

// setEntry files the services outside that an object enters in the place of those that it did. Whoever claims the same is joined anew.
func (f *folding) setEntry(was, is any) {
	before, after := definedHosts(was), definedHosts(is)
	for _, s := range before {
		for _, claim := range claims(s) {
			f.lists.entries.set(claim, entryKey(s), nil)
		}
	}
	for _, s := range after {
		filed, outside := *s, *s.Outside
		if outside.Since == 0 && len(before) > 0 { // what would be: it is as old as it was
			outside.Since = before[0].Outside.Since
		}
		if outside.DefaultNamespaces {
			outside.Namespaces = f.state.Mesh.Defaults().Services.For(s.Home())
		}
		outside.Root = f.state.IsRoot(s.Home())
		filed.Outside, s = &outside, &filed
		for _, claim := range claims(s) {
			f.lists.entries.set(claim, entryKey(s), s)
		}
	}
}

// olderEntry orders by claim, then by host.
func olderEntry(a, b *mesh.Service) int {
	return cmp.Or(mesh.CompareClaims("", a.Outside.Claim(), b.Outside.Claim()), cmp.Compare(a.Name.Name, b.Name.Name))
}
