package quarantine

import (
	"bytes"
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// Object names an object of this cluster, or one that another cluster exports.
type Object struct {
	Name     mesh.ObjectName
	Exporter mesh.ClusterName
}

// suspect is an object that may contribute to a rejected resource.
type suspect struct {
	Object
	// content is the compiled object, which shows when it is edited.
	content any
	// effect describes what disabling the object does.
	effect string
	// defines is set if the resource is the object's own port or Envoy cluster. The object then gets a finding even if
	// disabling it does not help.
	defines bool
}

// fronts returns the Gateways whose routes can be in a resource.
func (src Source) fronts(r xds.Resource) []*rule.Front {
	s := src.Plan.Snapshot()
	w := s.Workloads.At(src.Proxy.Workload())
	if src.Proxy.Kind != mesh.Ingress || w == nil || r.Body.TypeUrl == xds.ClusterType {
		return nil
	}
	return build.FrontsOf(s, w)
}

// hostsIn returns the hosts whose rules can be in a resource, sorted. It may return too many.
func (src Source) hostsIn(r xds.Resource) []mesh.Host {
	hosts := map[mesh.Host]bool{}
	if fronts := src.fronts(r); len(fronts) > 0 { // a gateway's resources are too large to search for every host
		for _, front := range fronts {
			for _, route := range front.Routes {
				route.AddTargets(hosts)
			}
		}
		return slices.Sorted(maps.Keys(hosts))
	}
	// A host is part of the names of its routes, filter chains and Envoy clusters.
	addIfNamed := func(host mesh.Host) {
		if bytes.Contains(r.Body.Value, []byte(host)) {
			hosts[host] = true
		}
	}
	s := src.Plan.Snapshot()
	for host := range s.Rules.Keys() {
		addIfNamed(host)
	}
	for name := range s.Imports.Keys() {
		addIfNamed(name.ClusterSetHost())
	}
	return slices.Sorted(maps.Keys(hosts))
}

// suspects returns the objects that can be in a resource. If Envoy rejects only a combination of objects, the last of
// them is disabled, so policies precede routes.
func (src Source) suspects(r xds.Resource, hosts []mesh.Host) []suspect {
	s, fronts := src.Plan.Snapshot(), src.fronts(r)
	list := suspectList{seen: map[Object]bool{}}
	if r.Body.TypeUrl == xds.ListenerType {
		for _, front := range fronts {
			defines := slices.ContainsFunc(front.Listen.Servers, func(server rule.Server) bool {
				return translate.DoorName(server.Bind, server.Port) == r.Name
			})
			list.add(suspect{Object{Name: front.Listen.Object}, front.Listen, effectGateway, defines})
		}
	}
	if w := s.Workloads.At(src.Proxy.Workload()); w != nil {
		for _, a := range build.Guard(s, w).Said {
			_, effect := failClosed(a)
			list.add(suspect{Object: Object{Name: a.Object}, content: a, effect: effect})
		}
	}
	for _, front := range fronts {
		for _, route := range front.Routes {
			list.addRoutes(&route.Traffic, "")
		}
	}
	_, _, clusterHost, _ := translate.ClusterParts(r.Name)
	for _, name := range hosts {
		if h := build.AnyHost(s, name); h != nil {
			list.addHost(h, name == clusterHost)
		}
	}
	return list.all
}

// suspectList has each object once.
type suspectList struct {
	all  []suspect
	seen map[Object]bool
}

func (l *suspectList) add(s suspect) {
	if !l.seen[s.Object] {
		l.seen[s.Object] = true
		l.all = append(l.all, s)
	}
}

// addRoutes adds the object of some routes, and its delegates.
func (l *suspectList) addRoutes(t *rule.Traffic, exporter mesh.ClusterName) {
	for _, name := range slices.Concat([]mesh.ObjectName{t.Object}, t.Delegates) {
		l.add(suspect{Object: Object{name, exporter}, content: t, effect: effectRoutes})
	}
}

// addHost adds the rules of a host. ownCluster is set if the resource is one of its Envoy clusters.
func (l *suspectList) addHost(h *translate.Host, ownCluster bool) {
	if h.Rules != nil {
		for _, w := range h.Rules.Traffic {
			l.addRoutes(w.Rule, "")
		}
		for _, w := range h.Rules.Policies {
			l.add(suspect{Object{Name: w.Rule.Object}, w.Rule, effectPolicy, ownCluster})
		}
	}
	for _, p := range h.Producers {
		for _, t := range p.Traffic {
			l.addRoutes(t, p.Cluster)
		}
		for _, policy := range p.Policies {
			l.add(suspect{Object{policy.Object, p.Cluster}, policy, effectPolicy, ownCluster})
		}
	}
}
