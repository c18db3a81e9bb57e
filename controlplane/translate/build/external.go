package build

import (
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/net/publicsuffix"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/hostload"
)

const kubernetesAPI mesh.Host = "kubernetes.default.svc.cluster.local"

// outsideMesh reports whether a host's servers are outside the mesh, so that its first use must not need the control plane.
func outsideMesh(h *translate.Host) bool {
	if h.Outside != nil {
		return h.Plain() || slices.ContainsFunc(h.Rivals, (*translate.Host).Plain)
	}
	if h.ClusterSet || h.Global && h.Exporters[0].Local == nil {
		return false
	}
	// A Service without a selector and without sidecars stands for an external server, such as a managed database.
	local := &h.Exporters[0]
	return h.Name == kubernetesAPI || len(local.Local.Selector) == 0 && h.Bare() &&
		!slices.ContainsFunc(local.Backends.Instances, func(w *mesh.Workload) bool { return !w.Bare })
}

// externalIndex is what agents need to handle external names themselves.
type externalIndex struct {
	// entryVIPs counts the virtual IPs of ServiceEntries, including those that deleted entries retain.
	entryVIPs int
	// reserved are the hosts whose virtual IP is in hostload.AliasRange. Only earlier releases assign those.
	reserved immutable.Map[mesh.Host, netip.Addr]
	// ambiguous are the hosts of hostload.ShortNames, and shortNames encodes them when an agent asks.
	ambiguous  hostSet
	shortNames func() resource
}

// trackVIPs reports whether reserved has changed.
func (x *externalIndex) trackVIPs(old, new *world.Snapshot) (changed bool) {
	reserved := x.reserved.Edit()
	for host := range immutable.Diff(old.VIPs, new.VIPs) {
		was, is := old.VIPs.At(host), new.VIPs.At(host)
		if is != nil && hostload.AliasRange.Contains(*is) {
			reserved.Put(host, is)
			changed = true
		} else if x.reserved.At(host) != nil {
			reserved.Drop(host)
			changed = true
		}
		_, _, isService := mesh.ParseHost(host)
		_, isPod := mesh.ServiceOfPodHost(host)
		switch {
		case isService || isPod:
		case was == nil:
			x.entryVIPs++
		case is == nil:
			x.entryVIPs--
		}
	}
	x.reserved = reserved.Map()
	return changed
}

func (x *externalIndex) reservedAddresses() (out []string) {
	for _, address := range x.reserved.All() {
		out = append(out, address.String())
	}
	slices.Sort(out)
	return out
}

func (x *externalIndex) trackShortNames(hosts immutable.Map[mesh.Host, built], changed map[mesh.Host]bool) {
	edit, outdated := x.ambiguous.Edit(), x.shortNames == nil
	for name := range changed {
		b := hosts.At(name)
		ambiguous := b.namedOnDemand() && !b.host.ClusterSet && isTopLevelDomain(b.host.Service.Namespace)
		if ambiguous == (x.ambiguous.At(name) != nil) {
			continue
		}
		outdated = true
		if ambiguous {
			edit.Put(name, present)
		} else {
			edit.Drop(name)
		}
	}
	if !outdated {
		return
	}
	all := edit.Map()
	x.ambiguous = all
	x.shortNames = sync.OnceValue(func() resource {
		set := hostload.ShortNames{}
		for _, name := range slices.Sorted(all.Keys()) {
			set = set.With(string(name))
		}
		return onDemandResource(hostload.ShortNamesKey, &workloadpb.OnDemand{ShortNames: set})
	})
}

func isTopLevelDomain(label string) bool {
	_, public := publicsuffix.PublicSuffix("example." + label)
	return public
}

// shortNamesChanged reports whether the sidecar subscribes to the short names, and they differ from those that it has.
func (s *Selection) shortNamesChanged(had Selection) bool {
	return s.from.demand.Keys[hostload.ShortNamesKey] && !s.index.external.ambiguous.Same(had.index.external.ambiguous)
}

// answerExternal adds the answers that an agent needs before it uses an external destination.
func (s *Selection) answerExternal(answers map[string]resource) {
	if s.from.demand.Keys[hostload.ShortNamesKey] {
		answers[hostload.ShortNamesKey] = s.index.external.shortNames()
	}
	// The agent must also know that the sidecar does not see such a Service, and will get no listener for it.
	for name := range s.index.eager.Keys() {
		part := s.parts[name]
		if h := part.built.host; part.answer == nil && h.Outside == nil && h.VIP.IsValid() {
			for _, at := range h.AtEachAddress() {
				key := at.VIP.String()
				if _, requested := answers[key]; !requested && at.VIP != h.ClusterSetIP {
					answers[key] = resource{Name: key, Version: noHost.Version, Body: noHost.Body}
				}
			}
		}
	}
}
