// Package owners decides which object gets an address, a host or a gateway port that several objects claim.
//
// An address that the platform assigned always wins. Anything that a user wrote is only a claim: the client's own
// namespace comes first, then the older object ([mesh.CompareClaims]). [Table] holds the claims to a cluster's
// addresses, and [Gateway] those to the ports and hosts of one gateway proxy. Neither distinguishes between APIs.
// The package is pure.
package owners

import (
	"cmp"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// Kind is how an object came to an address.
type Kind uint8

const (
	// VIP is a cluster IP, clusterset IP or virtual IP, which was assigned to Claim.Host.
	VIP Kind = iota
	// Bypassed is the cluster IP of a Service that is outside the mesh.
	Bypassed
	// Pod is an address that was assigned to a pod.
	Pod
	// Machine is the address in a WorkloadEntry that declares a sidecar.
	Machine
	// Headless is an endpoint of the headless Service Claim.Host, other than a pod IP of its namespace.
	Headless
	// Exported is such an endpoint of the exported Service Claim.Host. Clients do not dial it, so it displaces nothing.
	Exported
	// Range is an address range of Claim.Entry.
	Range
)

// Claim is one row of a [Table]. Its Service field is set if the platform assigned the address.
type Claim struct {
	mesh.Claim
	Kind Kind
	// Port limits the claim to one port; 0 means all.
	Port  uint32
	Host  mesh.Host
	Entry *mesh.Service
}

// OfWorkload returns a workload's claim to its address: assigned for a pod, written for a WorkloadEntry. That includes
// the entries that machines register, because a machine reports its own address.
func OfWorkload(w *mesh.Workload) mesh.Claim {
	name := mesh.ObjectName{Kind: mesh.KindWorkload, Namespace: w.Name.Namespace, Name: w.Name.Name}
	if !w.Entry && !w.Machine {
		return mesh.Claim{Object: name, Service: true}
	}
	name.Kind = config.KindWorkloadEntry
	return mesh.Claim{Object: name, Since: w.Since}
}

// Row is a claim with its address or range.
type Row struct {
	Prefix netip.Prefix
	Claim
}

// At returns the row of a claim to a single address.
func (c Claim) At(address netip.Addr) Row { return Row{netip.PrefixFrom(address, address.BitLen()), c} }

// Table has the claims to a cluster's addresses, strongest first. It is immutable, and the zero value is empty.
//
// Which ServiceEntry for a single address a client sees depends on the contest for the entry's host, so those claims
// are arguments of [Beats] instead of rows.
type Table struct {
	// VIPs is apart from Others, so that the churn of pods costs nothing in sidecars that load hosts on demand.
	VIPs, Others immutable.Map[netip.Addr, []Claim]
	Ranges       immutable.Map[netip.Prefix, []Claim]
	// Dialled replaces the cluster's headless endpoints for the namespaces in which one of them has another owner.
	Dialled map[string]*mesh.Dialled
}

// Changes counts the rows to add to a table, or if negative to remove.
type Changes map[Row]int

// Swap replaces the rows of one object.
func (c Changes) Swap(before, after []Row) {
	if slices.Equal(before, after) {
		return
	}
	for _, row := range before {
		c[row]--
	}
	for _, row := range after {
		c[row]++
	}
}

// With returns the changed table. It ignores rows without an address.
func (t Table) With(changes Changes) Table {
	vips, others, ranges := counts[netip.Addr]{}, counts[netip.Addr]{}, counts[netip.Prefix]{}
	for row, n := range changes {
		switch {
		case n == 0 || !row.Prefix.IsValid():
		case row.Kind == VIP:
			vips.add(row.Prefix.Addr(), row.Claim, n)
		case row.Kind == Range:
			ranges.add(row.Prefix, row.Claim, n)
		default:
			others.add(row.Prefix.Addr(), row.Claim, n)
		}
	}
	t.VIPs, t.Others, t.Ranges = vips.apply(t.VIPs), others.apply(t.Others), ranges.apply(t.Ranges)
	return t
}

// counts groups changes by key, so that each list of claims is copied once.
type counts[K comparable] map[K][]counted

type counted struct {
	claim Claim
	n     int
}

func (c counts[K]) add(key K, claim Claim, n int) { c[key] = append(c[key], counted{claim, n}) }

func (c counts[K]) apply(m immutable.Map[K, []Claim]) immutable.Map[K, []Claim] {
	if len(c) == 0 {
		return m
	}
	edit, removed := m.Edit(), map[Claim]int{}
	drop := func(claim Claim) bool {
		if removed[claim] == 0 {
			return false
		}
		removed[claim]--
		return true
	}
	for key, changes := range c {
		var added []Claim
		for _, change := range changes {
			if change.n < 0 {
				removed[change.claim] = -change.n
			}
			for range change.n {
				added = append(added, change.claim)
			}
		}
		if next := immutable.ReplaceSorted(claimsAt(m, key), drop, added, compare); next == nil {
			edit.Drop(key)
		} else {
			edit.Put(key, &next)
		}
	}
	return edit.Map()
}

func compare(a, b Claim) int {
	return cmp.Or(mesh.CompareClaims("", a.Claim, b.Claim),
		cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
}

func claimsAt[K comparable](m immutable.Map[K, []Claim], key K) []Claim {
	if claims := m.At(key); claims != nil {
		return *claims
	}
	return nil
}
