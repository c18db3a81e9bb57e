package analyze

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world/owners"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// gatewayIndex has the servers of all Gateways, assembled once for each kind of gateway proxy.
type gatewayIndex struct {
	selectors lazy[*selectorIndex[*rule.Front]]
	groups    lazy[[]*gatewayGroup]
	byLabels  map[string]*gatewayGroup            // by groupKey
	byGateway map[mesh.ObjectName][]*gatewayGroup // the groups that a Gateway selects
	refused   lazy[map[mesh.ObjectName][]translate.Refused]
	shadowed  map[mesh.ObjectName][]translate.Shadowed
	servers   cache[mesh.ObjectName, *serverIndex]
}

// gatewayGroup is the gateway proxies that have the same namespace, labels and target ports, and so the same servers.
type gatewayGroup struct {
	// running are the proxies, by name. There are none in the group that stands in for a selector that matches no proxy.
	running []*mesh.Workload
	// proxy is the first of running, or a stand-in with the selector's labels.
	proxy  *mesh.Workload
	fronts []*rule.Front // oldest first
	ports  lazy[map[uint32]*rule.Server]
}

// gatewaySelectors indexes all Gateways, oldest first.
func (z *Analyzer) gatewaySelectors() *selectorIndex[*rule.Front] {
	return z.gateways.selectors.get(func() *selectorIndex[*rule.Front] {
		var fronts []*rule.Front
		for _, front := range z.snapshot.Fronts.All() {
			if front.Listen != nil {
				fronts = append(fronts, front)
			}
		}
		build.SortFronts(fronts)
		x := &selectorIndex[*rule.Front]{}
		for _, front := range fronts {
			x.add(front, front.Listen.Labels)
		}
		return x
	})
}

func (z *Analyzer) gatewayGroups() []*gatewayGroup {
	return z.gateways.groups.get(func() (groups []*gatewayGroup) {
		x, selectors := &z.gateways, z.gatewaySelectors()
		x.byLabels, x.byGateway = map[string]*gatewayGroup{}, map[mesh.ObjectName][]*gatewayGroup{}
		groupOf := func(proxy *mesh.Workload) *gatewayGroup {
			key := z.groupKey(proxy)
			if x.byLabels[key] == nil {
				fronts := slices.DeleteFunc(slices.Clone(selectors.matching(proxy.LabelSets(), math.MaxInt)), func(f *rule.Front) bool {
					return !f.Listen.Configures(proxy)
				})
				g := &gatewayGroup{proxy: proxy, fronts: rule.WithoutUnbindable(rule.AtTargetPorts(fronts, build.TargetPorts(z.snapshot, proxy)), proxy)}
				for _, front := range g.fronts {
					x.byGateway[front.Listen.Object] = append(x.byGateway[front.Listen.Object], g)
				}
				x.byLabels[key], groups = g, append(groups, g)
			}
			return x.byLabels[key]
		}
		var proxies []*mesh.Workload
		for _, w := range z.snapshot.Gateways.All() {
			proxies = append(proxies, w)
		}
		slices.SortFunc(proxies, func(a, b *mesh.Workload) int { return a.Name.Compare(b.Name) })
		for _, w := range proxies {
			g := groupOf(w)
			g.running = append(g.running, w)
		}
		for _, front := range selectors.items {
			if of := x.byGateway[front.Listen.Object]; !front.Listen.Dedicated && (len(of) == 0 || len(of[0].running) == 0) {
				groupOf(&mesh.Workload{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace}, Ingress: true, Labels: front.Listen.Labels})
			}
		}
		return groups
	})
}

// groupOf returns the group of a gateway proxy or of its stand-in.
func (z *Analyzer) groupOf(proxy *mesh.Workload) *gatewayGroup {
	z.gatewayGroups()
	return z.gateways.byLabels[z.groupKey(proxy)]
}

func (z *Analyzer) groupKey(proxy *mesh.Workload) string {
	return fmt.Sprint(proxy.Name.Namespace, " ", selectorKey(proxy.Labels), build.TargetPorts(z.snapshot, proxy)) // fmt sorts the keys of maps
}

// proxiesOf returns the running proxies that a Gateway selects.
func (z *Analyzer) proxiesOf(gateway mesh.ObjectName) (out []*mesh.Workload) {
	z.gatewayGroups()
	for _, g := range z.gateways.byGateway[gateway] {
		out = append(out, g.running...)
	}
	return out
}

// isForeignGateway reports whether a pod is one of Istio's own gateways, judging by its labels. Gateways describe its ports.
func (z *Analyzer) isForeignGateway(labels map[string]string) bool {
	_, selected := z.gatewaySelectors().first(labels)
	return selected || labels["istio"] != "" && mesh.RoleOf(labels) != ""
}

// serversByPort returns one server for each port of the group: one that routes connections, if there is any.
func (g *gatewayGroup) serversByPort() map[uint32]*rule.Server {
	return g.ports.get(func() map[uint32]*rule.Server {
		out := map[uint32]*rule.Server{}
		for _, front := range g.fronts {
			for i := range front.Listen.Servers {
				s := &front.Listen.Servers[i]
				if had := out[s.Port]; had == nil || s.Whole && !had.Whole && s.Form() == had.Form() {
					out[s.Port] = s
				}
			}
		}
		return out
	})
}

// assemble fills in the servers and routes that lose to others at any gateway.
func (z *Analyzer) assemble() map[mesh.ObjectName][]translate.Refused {
	return z.gateways.refused.get(func() map[mesh.ObjectName][]translate.Refused {
		refused, shadowed := map[mesh.ObjectName][]translate.Refused{}, map[mesh.ObjectName][]translate.Shadowed{}
		for _, g := range z.gatewayGroups() {
			ways, lost := translate.Ways(owners.WithTable(g.fronts, z.snapshot.Mesh, g.proxy))
			for _, r := range lost {
				refused[r.At.Object] = append(refused[r.At.Object], r)
			}
			for _, way := range ways {
				if !way.Whole && !hasSeveralNamespaces(way) { // connections can be lost to another server
					continue
				}
				for _, s := range way.Shadowed() {
					shadowed[s.At.Object] = append(shadowed[s.At.Object], s)
				}
			}
		}
		z.gateways.shadowed = shadowed
		return refused
	})
}

func hasSeveralNamespaces(way *translate.Way) bool {
	namespaces := map[string]bool{}
	for i := range way.Sites {
		for _, b := range way.Sites[i].Routes {
			namespaces[b.Rules.Object.Namespace] = true
		}
	}
	return len(namespaces) > 1
}

// serverIndex finds the servers of one Gateway that serve a host.
type serverIndex struct {
	// listed has the servers by each entry of their hosts, and below by each wildcard that covers such an entry.
	listed, below map[rule.Pattern]map[serverKind]bool
	all           map[serverKind]bool
}

// serverKind is what routes need to know about a server.
type serverKind struct {
	port                    uint32
	whole, passes, redirect bool
}

// wildcardsOver returns the wildcards that cover a host, other than the host itself.
func wildcardsOver(host mesh.Host) (out []mesh.Host) {
	if host == "*" {
		return nil
	}
	for rest := strings.TrimPrefix(string(host), "*."); strings.Contains(rest, "."); {
		_, rest, _ = strings.Cut(rest, ".")
		out = append(out, mesh.Host("*."+rest))
	}
	return append(out, "*")
}

func (z *Analyzer) serversOf(l *rule.Listen) *serverIndex {
	return z.gateways.servers.get(l.Object, func() *serverIndex {
		x := &serverIndex{listed: map[rule.Pattern]map[serverKind]bool{}, below: map[rule.Pattern]map[serverKind]bool{}, all: map[serverKind]bool{}}
		put := func(into map[rule.Pattern]map[serverKind]bool, p rule.Pattern, kind serverKind) {
			if into[p] == nil {
				into[p] = map[serverKind]bool{}
			}
			into[p][kind] = true
		}
		for i := range l.Servers {
			s := &l.Servers[i]
			kind := serverKind{s.Port, s.Whole, s.Passes, s.Redirect}
			x.all[kind] = true
			for _, p := range s.Hosts {
				put(x.listed, p, kind)
				for _, wildcard := range wildcardsOver(p.Host) {
					put(x.below, rule.Pattern{Namespace: p.Namespace, Host: wildcard}, kind)
				}
			}
		}
		return x
	})
}

// serving returns the servers that serve a host of a VirtualService in a namespace.
func (x *serverIndex) serving(host mesh.Host, namespace string) map[serverKind]bool {
	out := map[serverKind]bool{}
	for _, scope := range []string{"", namespace} {
		maps.Copy(out, x.below[rule.Pattern{Namespace: scope, Host: host}])
		for _, name := range append(wildcardsOver(host), host) {
			maps.Copy(out, x.listed[rule.Pattern{Namespace: scope, Host: name}])
		}
	}
	return out
}
