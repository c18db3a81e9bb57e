package build

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// index is what a plan needs to serve sidecars that load hosts on demand.
type index struct {
	// owners has the host of each assigned address.
	owners owners.Table
	// ranges contain those addresses.
	ranges []netip.Prefix
	// domains counts the hosts in each domain for which the agent's DNS must ask.
	domains immutable.Map[string, int]
	// state has ranges and domains as a resource.
	state xds.State
	// eager are the hosts that every sidecar loads: those of ServiceEntries that list addresses or ranges, because these are not
	// in ranges, and the Services outside the mesh. outside adds the other ServiceEntries outside the mesh; see Selection.eager.
	eager, outside hostSet
	// tooManyHosts is set if sidecars get no reserve.
	tooManyHosts bool
	external     externalIndex
	byHost       byHostIndex
	// entryNames are the DNS names of all ServiceEntries. Every sidecar has them, because any name can be one.
	entryNames layers
	entries    immutable.Map[mesh.Host, placed]
	// base is the part of the common layer that belongs to no host and no member.
	base xds.State
	// catchAlls has the *catchAlls of each catchAll.
	catchAlls *sync.Map
}

// reindex follows the snapshot and the rebuilt hosts. before is the plan at the start of the step.
func (st *step) reindex(before Plan) {
	x := &st.index
	st.trackEntryNames()
	x.tooManyHosts = st.new.Services.Len()+st.new.Imports.Len() > hostload.MaxReserveHosts
	rangesChanged := x.trackOwners(st.new) || before.index.catchAlls == nil
	if rangesChanged {
		ranges := coverRanges(x.owners.VIPs.Keys())
		rangesChanged, x.ranges = !slices.Equal(ranges, x.ranges), ranges
	}
	reservedChanged := x.external.trackVIPs(st.old, st.new)
	x.external.trackShortNames(st.hosts, st.done)
	if domainsChanged := x.trackHosts(before.hosts, st.hosts, st.done); domainsChanged || rangesChanged || reservedChanged {
		x.state = indexState(x.ranges, slices.Sorted(x.domains.Keys()), x.external.reservedAddresses())
	}
	catchAllChanged := st.old.Identity != st.new.Identity || catchAllOf(st.old) != catchAllOf(st.new) ||
		!maps.Equal(st.old.Owners.Dialled, st.new.Owners.Dialled)
	if st.old.Identity != st.new.Identity || (st.old.Dialled == nil) != (st.new.Dialled == nil) {
		c, id := newChange(), st.new.Identity
		c.putBase(id)
		if st.new.Dialled != nil {
			c.put(xds.ClusterType, translate.DialledCluster(mesh.TrustDomainOf(id.Self, id.Federation)))
		}
		x.base = c.apply(xds.State{})
	}
	portsChanged := st.trackByHost(before.hosts)
	if catchAllChanged || portsChanged || rangesChanged || before.ranged != st.ranged || st.everyHost {
		x.catchAlls = &sync.Map{}
	}
}

// trackOwners reports whether the ranges may have changed.
func (x *index) trackOwners(s *world.Snapshot) (recompute bool) {
	before := x.owners
	x.owners = s.Owners
	for address := range immutable.Diff(before.VIPs, x.owners.VIPs) {
		released := x.owners.Host(address) == "" && !mesh.Virtual.Contains(address)
		if released || !slices.ContainsFunc(x.ranges, func(r netip.Prefix) bool { return r.Contains(address) }) {
			return true
		}
	}
	return false
}

// coverRanges returns the range of virtual IPs, and for each /16 or IPv6 /64 the smallest network that contains its cluster IPs.
// Kubernetes allocates those at random, so the result soon equals the Service CIDR and then stops changing.
func coverRanges(addresses iter.Seq[netip.Addr]) []netip.Prefix {
	covers := map[netip.Prefix]netip.Prefix{}
	for address := range addresses {
		if mesh.Virtual.Contains(address) {
			continue
		}
		half := netip.PrefixFrom(address, address.BitLen()/2).Masked()
		cover, found := covers[half]
		if !found {
			cover = netip.PrefixFrom(address, address.BitLen())
		}
		for !cover.Contains(address) {
			cover = netip.PrefixFrom(cover.Addr(), cover.Bits()-1).Masked()
		}
		covers[half] = cover
	}
	return append(slices.SortedFunc(maps.Values(covers), netip.Prefix.Compare), mesh.Virtual)
}

// trackHosts reports whether a domain has appeared or disappeared.
func (x *index) trackHosts(before, after immutable.Map[mesh.Host, built], changed map[mesh.Host]bool) (domainsChanged bool) {
	eager, outside, moved := x.eager.Edit(), x.outside.Edit(), map[string]int{}
	for name := range changed {
		was, is := before.At(name), after.At(name)
		_, domain, _ := strings.Cut(string(name), ".")
		if was.namedOnDemand() {
			moved[domain]--
		}
		if is.namedOnDemand() {
			moved[domain]++
		}
		addressed := is != nil && (len(is.host.Addresses()) > 0 || is.host.HasRanges())
		external := is != nil && outsideMesh(is.host)
		if !addressed && (!external || is.host.Outside != nil) {
			eager.Drop(name)
		} else if x.eager.At(name) == nil {
			eager.Put(name, present)
		}
		if !addressed && !external {
			outside.Drop(name)
		} else if x.outside.At(name) == nil {
			outside.Put(name, present)
		}
	}
	x.eager, x.outside = eager.Map(), outside.Map()
	return addCounts(&x.domains, moved)
}

// namedOnDemand reports whether the agent learns the host's name by loading it. b may be nil.
func (b *built) namedOnDemand() bool { return b != nil && b.host.Outside == nil && b.host.Named() }

func indexState(ranges []netip.Prefix, domains, reserved []string) xds.State {
	x := &workloadpb.OnDemandIndex{Domains: domains, Reserved: reserved}
	for _, r := range ranges {
		x.Ranges = append(x.Ranges, r.String())
	}
	return xds.State{}.Apply(xds.OnDemandType, []resource{onDemandResource(xds.OnDemandIndex, &workloadpb.OnDemand{Index: x})}, nil)
}

func onDemandResource(name string, m *workloadpb.OnDemand) resource {
	r, err := xds.New(name, m)
	if err != nil {
		panic(err) // its strings are names from a snapshot, which are valid UTF-8
	}
	return r
}

// trackEntryNames translates the DNS names of the rebuilt hosts of ServiceEntries.
func (st *step) trackEntryNames() {
	x, changes := &st.index, newEdits(nil)
	entries := x.entries.Edit()
	for name := range st.rebuilt {
		if old := x.entries.At(name); old != nil {
			changes.drop(old)
			entries.Drop(name)
		}
		b := st.hosts.At(name)
		if b == nil || b.host.Outside == nil {
			continue
		}
		seenFrom := func(view string) map[string][]resource {
			if h := b.host.In(view); h.Sees(view) {
				return map[string][]resource{xds.NameTableType: nameTable(h, h.For(view))}
			}
			return nil
		}
		m := &made{common: seenFrom(""), namespaces: map[string]madeVariant{}}
		for _, view := range st.namespacesOf(b.host) {
			if differs := cover(seenFrom(view), m.common); len(differs) > 0 {
				m.namespaces[view] = madeVariant{common: differs}
			}
		}
		changes.put(m)
		entries.Put(name, &placed{common: namesByType(m.common), namespaces: variants(m)})
	}
	x.entries, x.entryNames = entries.Map(), changes.apply(x.entryNames, nil)
}
