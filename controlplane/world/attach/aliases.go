package attach

import (
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// This file indexes the ExternalName Services of a cluster. It is pure.

// maxChain limits the aliases that lead to each other. It also ends loops.
const maxChain = 8

// Aliases is immutable. The zero value is empty.
type Aliases struct {
	// ByName has each ExternalName Service under its cluster.local name.
	ByName immutable.Map[mesh.Host, mesh.Bypassed]
	// ByTarget has those names under their externalName.
	ByTarget immutable.Map[mesh.Host, immutable.Map[mesh.Host, struct{}]]
}

// With returns the table after a Service has changed. value is that of a [mesh.SetObject].
func (t Aliases) With(name mesh.Host, value any) Aliases {
	if old := t.ByName.At(name); old != nil {
		t.ByName = t.ByName.With(nil, name)
		t.setAliases(old.ExternalName, t.direct(old.ExternalName).With(nil, name))
	}
	if b, ok := value.(*mesh.Bypassed); ok && b.ExternalName != "" {
		t.ByName = t.ByName.With(map[mesh.Host]*mesh.Bypassed{name: b})
		t.setAliases(b.ExternalName, t.direct(b.ExternalName).With(map[mesh.Host]*struct{}{name: {}}))
	}
	return t
}

func (t Aliases) direct(target mesh.Host) (names immutable.Map[mesh.Host, struct{}]) {
	if found := t.ByTarget.At(target); found != nil {
		return *found
	}
	return names
}

func (t *Aliases) setAliases(target mesh.Host, names immutable.Map[mesh.Host, struct{}]) {
	if names.Len() == 0 {
		t.ByTarget = t.ByTarget.With(nil, target)
		return
	}
	t.ByTarget = t.ByTarget.With(map[mesh.Host]*immutable.Map[mesh.Host, struct{}]{target: &names})
}

// Resolve returns the host at the end of an alias's chain, and any other host unchanged. After a loop the result is an alias.
func (t Aliases) Resolve(host mesh.Host) mesh.Host {
	for range maxChain {
		b := t.ByName.At(host)
		if b == nil {
			break
		}
		host = b.ExternalName
	}
	return host
}

// Of returns the aliases that lead to a host, directly or not, sorted.
func (t Aliases) Of(host mesh.Host) []mesh.Host {
	if t.ByTarget.At(host) == nil {
		return nil
	}
	var all []mesh.Host
	level := []mesh.Host{host}
	for range maxChain {
		start := len(all)
		for _, target := range level {
			all = slices.AppendSeq(all, t.direct(target).Keys())
		}
		level = all[start:]
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ChangedAliases returns the names that may resolve differently in two tables, some of them twice.
func ChangedAliases(old, now Aliases) (names []mesh.Host) {
	for name := range immutable.Diff(old.ByName, now.ByName) {
		names = append(append(names, name), now.Of(name)...)
	}
	return names
}
