package proxies

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

// inheritance is what a control plane has to reckon with whose ledger began as a copy that may be behind: each sidecar that ran at its start
// may hold a certificate that a predecessor issued a moment before. It counts as a holder of one until its agent says which it uses, and
// those are recorded. It is pure.
type inheritance struct {
	until    time.Time // when the last of them ends
	sidecars map[mesh.ProxyID]bool
}

// inherit is that of the first complete state.
func inherit(s *world.Snapshot, now time.Time) *inheritance {
	in := &inheritance{until: now.Add(ca.WorkloadLeafLife), sidecars: map[mesh.ProxyID]bool{}}
	for name, w := range s.Workloads.All() {
		if !w.Bare && w.Address.IsValid() && (!w.Machine || w.UID != "") { // an unregistered machine has no certificate
			in.sidecars[mesh.ProxyID{Kind: w.Kind(), Namespace: name.Namespace, Instance: name.Name}] = true
		}
	}
	return in
}

// beside gives l with a certificate more for each sidecar that is still in doubt. Of nil it is l.
func (in *inheritance) beside(l *leaves, s *world.Snapshot, all map[mesh.WorkloadName]said, now time.Time) *leaves {
	if in == nil || len(in.sidecars) == 0 {
		return l
	}
	out, edit := *l, l.of.Edit()
	for id := range in.sidecars {
		if name := id.Workload(); now.After(in.until) || s.Workloads.At(name) == nil || l.records(name, all[name].secrets()) {
			delete(in.sidecars, id)
			continue
		}
		of := []Leaf{{Issued: identity.Issued{Serial: "unknown", Record: identity.Record{ProxyID: id}, NotAfter: in.until}}}
		if known := l.of.At(id); known != nil {
			of = append(of, *known...)
			slices.SortFunc(of, func(a, b Leaf) int { return a.NotAfter.Compare(b.NotAfter) })
		}
		edit.Put(id, &of)
	}
	out.of = edit.Map()
	return &out
}

// withConnected returns l with a certificate for each connected proxy that would not count otherwise. An east-west gateway is not
// a workload of the state, so no inheritance covers it.
func withConnected(l *leaves, all map[mesh.WorkloadName]said, now time.Time) *leaves {
	until := now.Truncate(time.Minute).Add(time.Minute + ca.WorkloadLeafLife) // rounded, or each look would signal a change
	out, edit := *l, l.of.Edit()
	for name, s := range all {
		id := mesh.ProxyID{Kind: s.kind, Namespace: name.Namespace, Instance: name.Name}
		if of := l.of.At(id); of == nil || now.After((*of)[len(*of)-1].NotAfter) && !l.records(name, s.secrets()) {
			edit.Put(id, &[]Leaf{{Issued: identity.Issued{Serial: "unknown", Record: identity.Record{ProxyID: id}, NotAfter: until}}})
		}
	}
	out.of = edit.Map()
	return &out
}

// records tells whether all certificates are known that an agent says are in use; not if it says nothing.
func (l leaves) records(name mesh.WorkloadName, s *Secrets) bool {
	var known []Leaf
	for _, kind := range []mesh.ProxyKind{mesh.Sidecar, mesh.EastWest, mesh.Ingress, mesh.Edge} {
		if of := l.of.At(mesh.ProxyID{Kind: kind, Namespace: name.Namespace, Instance: name.Name}); of != nil {
			known = append(known, *of...)
		}
	}
	unknown := func(serial string) bool {
		return !slices.ContainsFunc(known, func(e Leaf) bool { return e.Serial == serial })
	}
	return s != nil && !unknown(s.Serial) && !slices.ContainsFunc(s.Application, unknown)
}

// Records is for [Config].Recorded.
func (l *Ledger) Records(name mesh.WorkloadName, s *Secrets) bool {
	return l.present.Load().records(name, s)
}

// Has reports whether a certificate is recorded.
func (l *Ledger) Has(e identity.Issued) bool {
	of := l.present.Load().of.At(e.ProxyID)
	return of != nil && slices.ContainsFunc(*of, func(o Leaf) bool { return o.Serial == e.Serial })
}
