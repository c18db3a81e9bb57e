package analyze

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// addressOwner returns the owner of an address and port for the clients of a namespace, or nil.
func (z *Analyzer) addressOwner(address netip.Addr, port uint32, namespace string) *mesh.Claim {
	roots := z.snapshot.Roots()
	scope := z.snapshot.Scopes.For(namespace, roots[0], roots[len(roots)-1])
	return z.snapshot.Owners.Owner(address, port, owners.Client{Namespace: namespace, Scope: scope})
}

// ownerAgainst returns an owner that keeps a ServiceEntry from using an address, and the view in which it does.
func (a *analysis) ownerAgainst(entry *translate.Host, address netip.Addr, ports []mesh.Port) (*mesh.Claim, string) {
	for _, view := range slices.Concat([]string{a.object.Namespace, ""}, entry.Outside.Namespaces) {
		for _, p := range ports {
			owner := a.addressOwner(address, p.Number, view)
			if entry.Sees(view) && owners.Beats(owner, entry.Outside.Claim(), view) {
				return owner, view
			}
		}
	}
	return nil, ""
}

// displacedBy returns the claim that beats a WorkloadEntry's to its address, or nil. On plain machines, the workloads
// of several namespaces share their machine's address without a conflict.
func (z *Analyzer) displacedBy(w *mesh.Workload) *mesh.Claim {
	claim := owners.OfWorkload(w)
	if claim.Service || w.Ingress {
		return nil
	}
	if w.Machine {
		if owner := z.snapshot.Owners.Owner(w.Address, 0, owners.Client{}); owners.Beats(owner, claim, "") {
			return owner
		}
	}
	if w.Bare {
		return nil // a ServiceEntry may describe the same external server
	}
	for _, entry := range z.snapshot.EntriesFor(w.Address.String()) {
		if rival := entry.Outside.Claim(); owners.Beats(&rival, claim, "") {
			return &rival
		}
	}
	return nil
}

// displacedEntries yields the WorkloadEntries whose address has another owner.
func (z *Analyzer) displacedEntries(yield func(mesh.ObjectName) bool) {
	for _, w := range z.snapshot.Workloads.All() {
		if z.displacedBy(w) != nil && !yield(owners.OfWorkload(w).Object) {
			return
		}
	}
}

// entryAddress reports a WorkloadEntry whose address has another owner.
func (a *analysis) entryAddress(w *mesh.Workload) {
	if owner := a.displacedBy(w); owner != nil {
		a.warn(mesh.CodeAddressOwned, rule.Origin{Path: "spec.address"}, "correct the address, or remove one of the two objects",
			"%s is the address of %s, which takes precedence for clients that connect to it", w.Address, owner.Object)
	}
}

// foreignEndpoints reports the endpoints that an export omits because their addresses have other owners.
func (a *analysis) foreignEndpoints(service *mesh.Service) {
	foreign := a.snapshot.Backends.At(service.Name).Foreign
	var omitted []string
	for _, address := range slices.SortedFunc(maps.Keys(foreign), netip.Addr.Compare) {
		omitted = append(omitted, fmt.Sprintf("%s (%s)", address, foreign[address]))
	}
	if len(omitted) > 0 {
		a.warn(mesh.CodeAddressOwned, rule.Origin{Path: "metadata.name"}, "export the servers from their own namespace",
			"endpoints of Service %s have the addresses of other objects, so they are not exported: %s",
			service.Name, hint.Several(omitted, mostListed))
	}
}
