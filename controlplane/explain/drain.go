package explain

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// maxClientKinds limits the proxies whose configuration [Receivers] reads.
const maxClientKinds = 256

// Drain returns the update that drains a member's export of a service or, for the zero name, the whole member.
func Drain(s *world.Snapshot, member mesh.ClusterName, service mesh.ServiceName) []mesh.Update {
	whole := service == mesh.ServiceName{}
	if s.Trust != nil && member == s.Trust.Self {
		if whole {
			return []mesh.Update{mesh.SetDrained{Drained: true}}
		}
		local := s.Services.At(service)
		if local == nil || local.Export == nil {
			return nil
		}
		export := *local.Export
		export.Drained = true
		name := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: service.Namespace, Name: service.Name}
		return []mesh.Update{mesh.SetObject{Name: name, Value: &export}}
	}
	remote := s.Remote.At(member)
	if remote == nil {
		return nil
	}
	next := *remote
	next.Drained = next.Drained || whole
	if exported := remote.Services[service]; exported != nil {
		drained := *exported
		drained.Drained = true
		next.Services = maps.Clone(remote.Services)
		next.Services[service] = &drained
	}
	return []mesh.Update{mesh.SetRemote{Cluster: member, Catalogue: &next}}
}

// Receivers returns, for each host that has endpoints in a cluster, the clusters that get traffic from the routes that can
// reach those endpoints. Unlike [Explain], it covers every route of every kind of client, whatever the route matches.
// Unless service is zero, the result is complete only for its hosts.
func Receivers(m Mesh, cluster mesh.ClusterName, service mesh.ServiceName) (map[mesh.Host][]mesh.ClusterName, error) {
	out, named := map[mesh.Host][]mesh.ClusterName{}, map[string][]string{}
	if service == (mesh.ServiceName{}) {
		m.Plan = m.Plan.WithAllHosts(true).Step(m.Snapshot)
	} else {
		m.Plan = m.Plan.Around(service.LocalHost(), service.ClusterSetHost())
	}
	read := map[[3]string]bool{} // most proxies have the same clusters and endpoints
	for _, id := range clientKinds(m) {
		q := &question{Mesh: m}
		if id.Kind == mesh.Sidecar {
			q.state = m.Plan.Outbound(id.Workload())
		} else {
			q.state, _ = m.Plan.For(id, build.Own{})
		}
		clusters, endpoints := q.state.Version(xds.ClusterType), q.state.Version(xds.EndpointType)
		targets, err := routedClusters(q.state, named)
		if err != nil {
			return nil, err
		}
		for name := range targets {
			key := [3]string{clusters, endpoints, name}
			if read[key] {
				continue
			}
			read[key] = true
			_, _, host, _ := translate.ClusterParts(name)
			if !m.hasEndpoints(host, cluster) {
				continue
			}
			loads, err := q.loadByCluster(name)
			if err != nil {
				return nil, err
			}
			if _, reaches := loads[cluster]; !reaches {
				continue
			}
			for to, load := range loads {
				if at, found := slices.BinarySearch(out[host], to); load > 0 && !found {
					out[host] = slices.Insert(out[host], at, to)
				}
			}
		}
	}
	return out, nil
}

// hasEndpoints reports whether a host is a name of a service that a cluster may serve.
func (m Mesh) hasEndpoints(host mesh.Host, cluster mesh.ClusterName) bool {
	name, _, ok := mesh.ParseHost(host)
	if !ok {
		return false
	}
	if cluster == m.Snapshot.Identity.Self {
		return m.Snapshot.Services.At(name) != nil
	}
	imported := m.Snapshot.Imports.At(name)
	return imported != nil && imported.Exporter(cluster) != nil
}

// clientKinds returns one proxy for each role, namespace, zone and application, the ingress gateways first.
func clientKinds(m Mesh) []mesh.ProxyID {
	first := map[string]mesh.ProxyID{}
	for name, w := range m.Snapshot.Workloads.All() {
		if w.Bare || w.Edge {
			continue
		}
		kind := fmt.Sprint(!w.Ingress, name.Namespace, "/", w.Zone, "/", w.ServiceAccount, "/", w.Labels["app"], "/", w.Labels["version"])
		if had, ok := first[kind]; !ok || name.Name < had.Instance {
			first[kind] = mesh.ProxyID{Kind: w.Kind(), Namespace: name.Namespace, Instance: name.Name}
		}
	}
	var out []mesh.ProxyID
	for _, kind := range slices.Sorted(maps.Keys(first))[:min(len(first), maxClientKinds)] {
		out = append(out, first[kind])
	}
	return out
}

// routedClusters returns the Envoy clusters to which a proxy's routes and listeners send traffic. named caches those of each
// resource by its version, because proxies share most resources.
func routedClusters(state xds.State, named map[string][]string) (map[string]bool, error) {
	out := map[string]bool{}
	for typeURL, read := range map[string]func(xds.Resource) ([]string, error){xds.RouteType: httpClusters, xds.ListenerType: tcpClusters} {
		for r := range state.All(typeURL) {
			names, cached := named[r.Version]
			if !cached {
				var err error
				if names, err = read(r); err != nil {
					return nil, err
				}
				named[r.Version] = names
			}
			for _, name := range names {
				out[name] = true
			}
		}
	}
	return out, nil
}

func httpClusters(r xds.Resource) (names []string, err error) {
	config, err := decode[*routev3.RouteConfiguration](r.Body)
	for _, host := range config.GetVirtualHosts() {
		safe, safeErr := translate.RoutesFor(host, "GET")
		unsafe, unsafeErr := translate.RoutesFor(host, "POST")
		if err := errors.Join(safeErr, unsafeErr); err != nil {
			return nil, err
		}
		for _, route := range slices.Concat(safe, unsafe) {
			action := route.GetRoute()
			names = append(names, action.GetCluster())
			for _, w := range action.GetWeightedClusters().GetClusters() {
				if w.GetWeight().GetValue() > 0 {
					names = append(names, w.GetName())
				}
			}
			for _, mirror := range action.GetRequestMirrorPolicies() {
				names = append(names, mirrorTarget(mirror))
			}
		}
	}
	return names, err
}

func tcpClusters(r xds.Resource) (names []string, err error) {
	l, err := decode[*listenerv3.Listener](r.Body)
	for _, chain := range append(l.GetFilterChains(), l.GetDefaultFilterChain()) {
		for _, f := range chain.GetFilters() {
			proxy := &tcpproxyv3.TcpProxy{}
			if f.GetTypedConfig().UnmarshalTo(proxy) != nil {
				continue // another filter
			}
			names = append(names, proxy.GetCluster())
			for _, w := range proxy.GetWeightedClusters().GetClusters() {
				if w.GetWeight() > 0 {
					names = append(names, w.GetName())
				}
			}
		}
	}
	return names, err
}

// loadByCluster returns the share of an Envoy cluster's traffic that each cluster with an endpoint in it gets.
func (q *question) loadByCluster(name string) (map[mesh.ClusterName]float64, error) {
	c, ok, err := resource[*clusterv3.Cluster](q.state, xds.ClusterType, name)
	if err != nil || !ok {
		return nil, err
	}
	_, assignment, err := q.assignmentOf(c)
	if err != nil {
		return nil, err
	}
	all, _, err := spread(c, assignment)
	out := map[mesh.ClusterName]float64{}
	for _, p := range all {
		out[cmp.Or(mesh.ClusterName(p.group.GetLocality().GetSubZone()), q.Snapshot.Identity.Self)] += p.load
	}
	return out, err
}
