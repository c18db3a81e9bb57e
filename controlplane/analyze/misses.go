package analyze

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/rule/guard"
)

// assembled is what a running gateway serves.
type assembled struct {
	// ports maps those on which it listens to those of its Service.
	ports map[uint32]uint32
	// hosts has those with routes. The wildcards that only cover one of them are there too, with the value false.
	hosts map[mesh.Host]bool
	// strict and lax count where each patch applies, with and without strictGuards.
	strict, lax map[envoyfilter.Patch]int
}

// served are the running gateways of a selection.
type served struct {
	gateways []*assembled
	// sidecars is set if the selection has other workloads too, which a guard may be meant for.
	sidecars bool
}

// asGateway returns a workload if it is a gateway, or else nil. Read from an API server, Istio's are as after their move.
func (z *Analyzer) asGateway(w *mesh.Workload) *mesh.Workload {
	if w.Ingress {
		return w
	}
	moved := *w
	moved.Ingress, moved.SecretReader = true, w.Name
	selects := func(f *rule.Front) bool {
		return (f.Listen.Dedicated || len(f.Listen.Labels) > 0) && f.Listen.Configures(&moved)
	}
	if z.coverage.kubernetes && slices.ContainsFunc(z.gatewaySelectors().matching(w.LabelSets(), math.MaxInt), selects) {
		return &moved
	}
	return nil
}

// servedBy has no gateways where the snapshot may lack some of their routes.
func (z *Analyzer) servedBy(s *selection) *served {
	return s.served.get(func() *served {
		out := &served{}
		if z.assumesWorkloads() || z.coverage.partial {
			return out
		}
		for _, w := range s.workloads {
			if w = z.asGateway(w); w == nil {
				out.sidecars = true
			} else if g := z.assembled.get(z.groupKey(w), func() *assembled { return z.assembleFor(w) }); !slices.Contains(out.gateways, g) {
				out.gateways = append(out.gateways, g)
			}
		}
		return out
	})
}

func (z *Analyzer) assembleFor(w *mesh.Workload) *assembled {
	s, out := z.snapshot, &assembled{ports: map[uint32]uint32{}, hosts: map[mesh.Host]bool{}}
	ways, _ := translate.Ways(build.FrontsOf(s, w))
	for _, way := range ways {
		way.Namespace, out.ports[way.Port] = w.Name.Namespace, way.ExposedPort()
		for _, site := range way.Sites {
			out.hosts[site.Host] = true
			for _, wildcard := range wildcardsOver(site.Host) {
				if !out.hosts[wildcard] {
					out.hosts[wildcard] = false
				}
			}
		}
	}
	labels := w.Labels
	if s.Identity != nil {
		labels = mesh.TopologyOf(s.Identity, w)
	}
	// Lua that is not enabled counts too: it has its own finding.
	g := rule.GuardFor(z.labelSets(w), rule.LevelsOf(w.Name.Namespace, s.Mesh, s.Access.At), s.Mesh)
	count := func(lax bool) map[envoyfilter.Patch]int {
		counts := map[envoyfilter.Patch]int{}
		g.Lax = lax
		translate.Extend(ways, g)
		for _, way := range ways {
			way.CountPatches(labels, counts)
		}
		return counts
	}
	if out.strict = count(false); !s.StrictGuards() {
		out.lax = count(true)
	}
	return out
}

// hasHost reports whether a policy's host, with or without a port, can match a routed request.
func (g *assembled) hasHost(pattern string) bool {
	pattern, _, _ = strings.Cut(strings.ToLower(pattern), ":")
	host := mesh.Host(strings.TrimSuffix(pattern, "."))
	if _, has := g.hosts[host]; has || slices.ContainsFunc(wildcardsOver(host), func(h mesh.Host) bool { return g.hosts[h] }) {
		return true
	}
	if strings.Contains(strings.TrimPrefix(pattern, "*."), "*") { // a prefix, or a suffix within a label
		for h, routed := range g.hosts {
			if routed && (rule.IsWildcard(h) || rule.Like(pattern, string(h))) {
				return true
			}
		}
	}
	return false
}

// missedPatches finds the patches of an EnvoyFilter that take effect at none of its gateways, or wait for strictGuards.
func (a *analysis) missedPatches(said *rule.Access, s *selection) {
	all := a.servedBy(s)
	misses := func(p envoyfilter.Patch, m envoyfilter.Match) bool {
		return m.Gateways && len(all.gateways) > 0 && (!m.Sidecars || !all.sidecars) &&
			!slices.ContainsFunc(all.gateways, func(g *assembled) bool { return g.strict[p] > 0 })
	}
	report := func(p envoyfilter.Patch, m envoyfilter.Match, filter string, kind envoyfilter.Kind) {
		const fix = "name a port, host and route of the gateway, and a filter that is inserted there"
		const format = "the patch matches nothing at the selected gateways, so it does not enable %s"
		if kind == envoyfilter.RateLimit {
			a.warn(envoyfilter.CodeMisses, at(said.Origin, p.Path), fix, format, filter)
		} else if m.Port == 0 || !a.missedPorts(at(said.Origin, p.Path), all, true, m.Port) {
			a.warn(guard.CodeMisses, at(said.Origin, p.Path), fix, format, filter)
		}
	}
	for _, f := range said.Extension.Filters {
		if misses(f.Patch, f.Match) && f.Match != (envoyfilter.Match{Gateways: true, Sidecars: f.Sidecars}) {
			report(f.Patch, f.Match, f.Name, f.Kind)
		}
	}
	for _, r := range said.Extension.Routes {
		if misses(r.Patch, r.Match) {
			for _, name := range r.Enables {
				report(r.Patch, r.Match, name, a.inserted(said.Object.Namespace, name))
			}
		}
		if slices.ContainsFunc(all.gateways, func(g *assembled) bool { return g.strict[r.Patch] != g.lax[r.Patch] }) {
			a.lax(at(said.Origin, r.Path), "the patch applies to other named matches or hosts than in Istio")
		}
	}
}

// missedLists finds the ports and hosts by which a policy for gateways denies nothing.
func (a *analysis) missedLists(said *rule.Access, s *selection) {
	if len(said.Denied) == 0 || said.Effect != rule.Admit && said.Effect != rule.Refuse && said.Effect != rule.Ask {
		return
	}
	all := a.servedBy(s)
	if len(all.gateways) == 0 || all.sidecars || len(said.Labels) == 0 && a.snapshot.IsRoot(said.Object.Namespace) {
		return
	}
	for _, list := range said.Denied {
		if !list.Hosts {
			var ports []uint32
			for _, text := range list.Values {
				n, _ := strconv.ParseUint(text, 10, 16) // package config has checked it
				ports = append(ports, uint32(n))
			}
			a.missedPorts(at(said.Origin, list.Path), all, false, ports...)
		} else if !slices.ContainsFunc(all.gateways, func(g *assembled) bool { return slices.ContainsFunc(list.Values, g.hasHost) }) {
			a.warn(guard.CodeMisses, at(said.Origin, list.Path), "name a host of the gateway's routes",
				"no selected gateway has routes for %s, so the field denies nothing", hint.Several(list.Values, mostListed))
		}
	}
}

// istioctlPorts maps the Service ports of the gateway that istioctl installs to those on which it listens.
var istioctlPorts = map[uint32]uint32{80: 8080, 443: 8443}

// missedPorts reports, and returns true, if no gateway has any of a guard's ports. With exposed, a Service's port counts too.
// A guard may precede its server, so it is an error only if it names a served port by another number.
func (a *analysis) missedPorts(at rule.Origin, all *served, exposed bool, ports ...uint32) bool {
	level, fix := mesh.LevelWarning, "use a port on which the gateway's pods listen"
	for _, g := range all.gateways {
		for _, port := range slices.Sorted(maps.Keys(g.ports)) {
			ofService := slices.Contains(ports, g.ports[port])
			if slices.Contains(ports, port) || exposed && ofService {
				return false
			}
			if ofService || slices.Contains(ports, istioctlPorts[port]) {
				fix = fmt.Sprintf("use port %d, on which the gateway's pods listen; for a new port, apply its Gateway together with this object", port)
				if a.snapshot.Trust != nil && a.snapshot.StrictGuards() { // only a control plane knows the default
					level = mesh.LevelError
				}
			}
		}
	}
	a.add(level, guard.CodeMisses, at, fix, "no selected gateway has the port %d, so the guard protects nothing", ports[0])
	return true
}
