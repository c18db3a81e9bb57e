package build

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// ranged holds the hosts whose ServiceEntries list address ranges, and the headless Services that may have a TLS gap.
// It is replaced when one of them changes, and is nil if there are none.
type ranged struct {
	hosts hostSet
	// selecting are those with a DestinationRule that selects its clients, and demanding the entries with one that sets TLS.
	selecting, demanding []*translate.Host
	// byView caches a *translate.Ranges for each view, so that sidecars can compare them by pointer.
	byView sync.Map
}

// trackRanges updates the set of hosts with ranges.
func (st *step) trackRanges(rebuilt map[mesh.Host]bool) {
	var hosts immutable.Map[mesh.Host, struct{}]
	if st.ranged != nil {
		hosts = st.ranged.hosts
	}
	changed := st.ranged != nil && slices.ContainsFunc(st.ranged.demanding, st.ownerChanged)
	for name := range rebuilt {
		if b := st.hosts.At(name); b != nil && (b.host.HasRanges() || isHeadless(b.host) && b.host.Bare() && setsTLS(b.host)) {
			hosts, changed = hosts.With(map[mesh.Host]*struct{}{name: present}), true
		} else if hosts.At(name) != nil {
			hosts, changed = hosts.With(nil, name), true
		}
	}
	switch {
	case hosts.Len() == 0:
		st.ranged = nil
	case changed:
		st.ranged = &ranged{hosts: hosts}
		for name := range hosts.Keys() {
			h := st.hosts.At(name).host
			if h.Selects() {
				st.ranged.selecting = append(st.ranged.selecting, h)
			}
			if h.Outside != nil && setsTLS(h) {
				st.ranged.demanding = append(append(st.ranged.demanding, h), h.Rivals...)
			}
		}
	}
}

func isHeadless(h *translate.Host) bool {
	return !h.ClusterSet && h.Exporters[0].Local != nil && h.Exporters[0].Local.Headless
}

func setsTLS(h *translate.Host) bool {
	return h.Rules != nil && slices.ContainsFunc(h.Rules.Policies, func(w rule.Written[rule.Policy]) bool {
		return slices.ContainsFunc(w.Rule.All(), func(s rule.Settings) bool { return s.TLS != nil })
	})
}

// ownerChanged reports whether the claims to one of an entry's addresses have changed.
func (st *step) ownerChanged(h *translate.Host) bool {
	was, is := st.old.Owners, st.new.Owners
	return slices.ContainsFunc(h.Outside.Ranges, func(r netip.Prefix) bool {
		return was.Others.At(r.Addr()) != is.Others.At(r.Addr()) || was.VIPs.At(r.Addr()) != is.VIPs.At(r.Addr())
	})
}

// rangesFor returns the ranges for a client with a view, or nil. w may be nil.
func (p Plan) rangesFor(view string, w *mesh.Workload) *translate.Ranges {
	if p.ranged == nil {
		return nil
	}
	var labels map[string]string
	if w != nil && len(p.ranged.selecting) > 0 {
		labels = mesh.TopologyOf(p.seen.Identity, p.seen.Injected(w))
	}
	key := view
	for _, h := range p.ranged.selecting {
		rules := h.In(view).ForWorkload(view, labels)
		key += "|" + rules.Selected()
	}
	made, known := p.ranged.byView.Load(key)
	if !known {
		var hosts []*translate.Host
		closed := map[mesh.Host][]translate.TLSGap{}
		for _, name := range slices.Sorted(p.ranged.hosts.Keys()) {
			h := p.hosts.At(name).host
			hosts, closed[name] = append(hosts, h), p.closedGaps(h.In(view), view, labels)
		}
		made, _ = p.ranged.byView.LoadOrStore(key, translate.RangesWith(hosts, view, finder(p.hosts, view, nil), closed))
	}
	return made.(*translate.Ranges)
}

// closedGaps returns the addresses to which a client must not connect without TLS. Another namespace's host closes only its
// own pods and single addresses that have no other owner. Otherwise any tenant could cut off everyone's egress.
func (p Plan) closedGaps(h *translate.Host, view string, labels map[string]string) []translate.TLSGap {
	if h.Self.Lax || !h.Sees(view) {
		return nil
	}
	namespace, _, _ := strings.Cut(view, "/")
	home := h.Service.Namespace
	return slices.DeleteFunc(h.TLSGaps(h.ForWorkload(view, labels)), func(g translate.TLSGap) bool {
		switch {
		case home == namespace || p.seen.IsRoot(home):
			return false
		case g.Shared || !g.Prefix.IsValid():
			return true
		case h.Outside != nil:
			return owners.Beats(p.owner(g.Prefix.Addr(), g.Port, view), h.Outside.Claim(), namespace)
		}
		for row := range p.seen.Owners.Rows(g.Prefix.Addr()) {
			if row.Kind == owners.Pod && row.Object.Namespace == home {
				return false
			}
		}
		return true
	})
}
