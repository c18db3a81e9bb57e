package world

import (
	"iter"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Covered returns, sorted, the existing hosts that a wildcard covers (see [rule.Covers]). It checks every host.
func (s *Snapshot) Covered(wildcard mesh.Host) []mesh.Host {
	var out []mesh.Host
	for host := range s.hosts() {
		if rule.Covers(wildcard, host) {
			out = append(out, host)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// hosts yields every host for which [Snapshot.exists] holds, some of them twice.
func (s *Snapshot) hosts() iter.Seq[mesh.Host] {
	return func(yield func(mesh.Host) bool) {
		for name, service := range s.Services.All() {
			if !yield(name.LocalHost()) || service.Export != nil && !yield(name.ClusterSetHost()) {
				return
			}
		}
		for name := range s.Imports.Keys() {
			if !yield(name.ClusterSetHost()) {
				return
			}
		}
	}
}

// exists reports whether a host belongs to a Service, a ServiceEntry, an export or an import.
func (s *Snapshot) exists(host mesh.Host) bool {
	name, set := mesh.ServiceOf(host)
	service := s.Services.At(name)
	if set {
		return s.Imports.At(name) != nil || service != nil && service.Export != nil
	}
	return service != nil
}

// joinRules brings Rules up to date for the hosts whose rules or services have changed. It runs before backends are
// joined, because the labels that an export carries depend on its subsets.
func (f *folding) joinRules() {
	s := &f.state
	s.written = f.rules.Map()
	due, changed := map[mesh.Host]bool{}, map[string]bool{}
	wildcards := s.wildcards.Edit()
	for host := range immutable.Diff(f.old.written, s.written) {
		if due[host] = true; !rule.IsWildcard(host) {
			continue
		}
		suffix := string(host[1:])
		changed[suffix] = true
		if rules := s.written.At(host); rules != nil {
			wildcards.Put(suffix, rules)
		} else {
			wildcards.Drop(suffix)
		}
	}
	s.wildcards = wildcards.Map()
	if len(changed) > 0 {
		for host := range s.hosts() {
			for suffix := range suffixes(host) {
				if changed[suffix] {
					due[host] = true
					break
				}
			}
		}
	}
	if s.wildcards.Len() > 0 || len(changed) > 0 {
		for name := range f.redefined {
			if due[name.LocalHost()] = true; name.Namespace != "" && !name.IsRival() {
				due[name.ClusterSetHost()] = true
			}
		}
	}
	for _, host := range f.publishRules(due) {
		if name, _, ok := mesh.ParseHost(host); ok {
			f.touched[name] = true
		}
	}
}

// joinImportRules applies wildcards to the imports that have appeared or gone.
func (f *folding) joinImportRules() {
	s := &f.state
	if s.wildcards.Len() == 0 {
		return
	}
	due := map[mesh.Host]bool{}
	for name := range immutable.Diff(f.old.Imports, s.Imports) {
		if f.old.Imports.At(name) == nil || s.Imports.At(name) == nil {
			due[name.ClusterSetHost()] = true
		}
	}
	f.publishRules(due)
}

// publishRules recomputes the Rules of some hosts, and returns the hosts whose rules differ.
func (f *folding) publishRules(hosts map[mesh.Host]bool) (changed []mesh.Host) {
	s := &f.state
	rules := s.Rules.Edit()
	for host := range hosts {
		next := s.rulesFor(host)
		if next.Same(s.Rules.At(host)) {
			continue
		}
		if changed = append(changed, host); next == nil {
			rules.Drop(host)
		} else {
			rules.Put(host, next)
		}
	}
	s.Rules = rules.Map()
	return changed
}

// rulesFor returns the rules that name a host and, if it exists, those of the wildcards that cover it; nil if there are none.
func (s *state) rulesFor(host mesh.Host) *rule.Set {
	var sets []*rule.Set
	add := func(rules *rule.Set) {
		if rules != nil && !slices.Contains(sets, rules) {
			sets = append(sets, rules)
		}
	}
	add(s.written.At(host))
	if s.wildcards.Len() > 0 && s.exists(host) {
		for suffix := range suffixes(host) {
			add(s.wildcards.At(suffix))
		}
	}
	return rule.Union(sets...)
}

// suffixes yields what can follow the "*" of a wildcard that covers a host.
func suffixes(host mesh.Host) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, name := range rule.NamesOf(host) {
			for i := range len(name) + 1 {
				if !yield(string(name[i:])) {
					return
				}
			}
		}
	}
}
