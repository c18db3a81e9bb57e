package owners

import (
	"iter"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Client is the party for which a contest is decided. The zero value is in a namespace that claims nothing.
type Client struct {
	Namespace string
	// Scope is the client's Sidecar resource, or nil.
	Scope *rule.Scope
}

// Rows yields the claims to an address, and to the ranges that contain it.
func (t Table) Rows(address netip.Addr) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, claims := range [][]Claim{claimsAt(t.VIPs, address), claimsAt(t.Others, address)} {
			for _, c := range claims {
				if !yield(c.At(address)) {
					return
				}
			}
		}
		for bits := address.BitLen(); bits >= 0 && t.Ranges.Len() > 0; bits-- {
			prefix := netip.PrefixFrom(address, bits).Masked()
			for _, c := range claimsAt(t.Ranges, prefix) {
				if !yield(Row{prefix, c}) {
					return
				}
			}
		}
	}
}

// appliesTo reports whether a row competes for a client's connections to a port.
func (r Row) appliesTo(client Client, port uint32) bool {
	if r.Kind != Range {
		return r.Kind != Exported && (r.Port == 0 || r.Port == port)
	}
	home, host := r.Object.Namespace, r.Entry.Name.LocalHost()
	if !r.Prefix.IsSingleIP() && home != client.Namespace {
		return false // among other namespaces' claims, the more specific one applies
	}
	_, listed := r.Entry.Port(port)
	return listed && r.Entry.Outside.Sees(client.Namespace) && client.Scope.ShowsTo(client.Namespace, home, host) &&
		client.Scope.ShowsPort(port, client.Namespace, home, host)
}

// strongest returns the claim that wins for a namespace among the rows that compete, or nil.
func (t Table) strongest(address netip.Addr, namespace string, competes func(Row) bool) *mesh.Claim {
	var best *mesh.Claim
	for row := range t.Rows(address) {
		if competes(row) && (best == nil || mesh.CompareClaims(namespace, row.Claim.Claim, *best) < 0) {
			best = new(row.Claim.Claim)
		}
	}
	return best
}

// Owner returns the claim that a ServiceEntry must beat to get a client's connections to an address and port, or nil.
func (t Table) Owner(address netip.Addr, port uint32, client Client) *mesh.Claim {
	return t.strongest(address, client.Namespace, func(r Row) bool { return r.appliesTo(client, port) })
}

// Beats reports whether an owner, which may be nil, keeps a written claim from applying to the clients of a namespace.
// A namespace may describe its own workloads and ranges again, but no object may use the address of a Service.
func Beats(owner *mesh.Claim, written mesh.Claim, namespace string) bool {
	if owner == nil {
		return false
	}
	if owner.Service && owner.Object.Kind != mesh.KindWorkload {
		return true
	}
	return !mesh.InNamespace(owner.Object.Namespace, written.Object.Namespace) &&
		mesh.CompareClaims(namespace, *owner, written) < 0
}

// Dials reports whether the clients of a namespace expect a headless Service's endpoint at a written address.
func (t Table) Dials(to netip.AddrPort, endpoint mesh.Claim, namespace string) bool {
	owner := t.strongest(to.Addr(), namespace, func(r Row) bool {
		// An entry that only allows a network must not take mTLS away from the machines in it.
		allows := r.Kind == Range && r.Entry.Outside.KeepsDestination && !r.Prefix.IsSingleIP()
		return !allows && r.appliesTo(Client{Namespace: namespace}, uint32(to.Port()))
	})
	return !Beats(owner, endpoint, namespace)
}

// ForbidsExport returns the claim that keeps an endpoint with a written address from being exported, or nil. An
// endpoint with a sidecar proves its identity, so only one without can stand in for another namespace's machine.
func (t Table) ForbidsExport(address netip.Addr, endpoint mesh.Claim, sidecar bool) *mesh.Claim {
	// While a pod IP is being reused it has two pods, and that of the endpoint's namespace applies.
	owner := t.strongest(address, endpoint.Object.Namespace, func(r Row) bool {
		return r.Kind == VIP || r.Kind == Bypassed || r.Kind == Pod
	})
	if owner == nil && !sidecar {
		owner = t.strongest(address, "", func(r Row) bool { return r.Kind == Machine })
	}
	if !Beats(owner, endpoint, "") {
		return nil
	}
	return owner
}

// Host returns the host to which an address was assigned, or "".
func (t Table) Host(address netip.Addr) mesh.Host {
	if claims := claimsAt(t.VIPs, address); claims != nil {
		return claims[0].Host // there are several only while the registry changes
	}
	return ""
}

// Namespaces returns those for whose clients an address may have another owner than for the zero [Client], sorted.
func (t Table) Namespaces(address netip.Addr) []string {
	var out []string
	for row := range t.Rows(address) {
		out = append(out, row.Object.Namespace)
		if row.Kind == Range {
			out = append(out, row.Entry.Outside.Namespaces...)
		}
	}
	slices.Sort(out)
	return slices.DeleteFunc(slices.Compact(out), func(namespace string) bool { return namespace == "" })
}

// Changed returns the addresses whose claims differ between two tables. Of those in a changed range, it returns the
// ones among known, which may be nil.
func Changed(a, b Table, known iter.Seq[netip.Addr]) []netip.Addr {
	out := slices.AppendSeq(slices.Collect(immutable.Diff(a.VIPs, b.VIPs)), immutable.Diff(a.Others, b.Others))
	if known == nil || a.Ranges.Same(b.Ranges) {
		return out
	}
	for address := range known {
		if !slices.Equal(slices.Collect(a.Rows(address)), slices.Collect(b.Rows(address))) {
			out = append(out, address)
		}
	}
	return out
}
