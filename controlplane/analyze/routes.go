package analyze

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// traffic finds what is wrong with the routing of hosts: each is linked as it is for a caller of the object's namespace.
func (a *analysis) traffic(t *rule.Traffic) {
	if len(t.Hosts) == 0 && a.snapshot.Delegators.At(t.Object) == nil {
		a.warn(mesh.CodeNobody, t.Origin, "set hosts, or delegate to it from another VirtualService", "the VirtualService has no hosts and no other VirtualService delegates to it, so it has no effect")
	}
	t, lost := config.Delegated(t, a.snapshot.Delegate)
	a.out = append(a.out, lost...)
	a.unreachable(t)
	a.secondRouting(t)
	missing := map[string]bool{} // each is said once, whatever host and port it shows on
	for i, name := range t.Hosts {
		at := rule.Origin{Object: t.Object, Path: fmt.Sprintf("spec.hosts[%d]", i), File: t.File, Line: t.Line}
		hosts := a.governed(name)
		if len(hosts) == 0 {
			if !a.unknowable(name) {
				a.warn(mesh.CodeNoHost, at, a.meant(name), "service %s does not exist, so this host has no effect", name)
			}
			continue
		}
		a.protocols(t, name, hosts)
		for _, h := range hosts {
			a.targets(t, h, name, missing)
		}
	}
}

// governed are the hosts that a rule written for a name governs: a local name's are two.
func (a *analysis) governed(name mesh.Host) []*translate.Host {
	var out []*translate.Host
	names := []mesh.Host{name}
	if service, set, ok := mesh.ParseHost(name); ok && !set {
		names = append(names, service.ClusterSetHost())
	}
	for _, n := range names {
		if h := a.host(n); h != nil {
			out = append(out, h)
		}
	}
	return out
}

// protocols finds rules for a protocol that none of the hosts' ports speaks, and matches of ports that no host has.
func (a *analysis) protocols(t *rule.Traffic, name mesh.Host, hosts []*translate.Host) {
	has := map[bool]bool{} // by whether requests are routed one by one
	numbers := map[uint32]bool{}
	var ports []string
	for _, h := range hosts {
		for _, p := range h.Ports {
			has[p.Protocol.IsHTTP()], numbers[p.Number] = true, true
			ports = append(ports, fmt.Sprintf("%d (%q) is %s", p.Number, p.Name, strings.ToUpper(string(p.Protocol))))
		}
	}
	slices.Sort(ports)
	said := strings.Join(slices.Compact(ports), ", ")
	if len(t.HTTP) > 0 && !has[true] {
		a.warn(mesh.CodeNoProtocol, t.HTTP[0].Origin, "name the port http, http-… or grpc-…, or set appProtocol; or use tcp routes",
			"no port of %s is HTTP, so its http routes have no effect: port %s", name, said)
	}
	if len(t.TCP) > 0 && !has[false] {
		a.warn(mesh.CodeNoProtocol, t.TCP[0].Origin, "use http routes, or name the port tcp or tcp-…",
			"no port of %s is TCP, so its tcp routes have no effect: port %s", name, said)
	}
	if len(t.TLS) > 0 && !slices.ContainsFunc(hosts, func(h *translate.Host) bool {
		return slices.ContainsFunc(h.Ports, func(p mesh.Port) bool {
			return !p.Protocol.IsHTTP() && (translate.Encrypted(p) || slices.ContainsFunc(t.TLS, func(r rule.TCP) bool { return r.Port == p.Number }))
		})
	}) {
		a.warn(mesh.CodeNoProtocol, t.TLS[0].Origin, "name the port tls, tls-… or https-…, or set its number in the match",
			"no port of %s is TLS, so its tls routes have no effect: port %s", name, said)
	}
	none := func(port uint32, at rule.Origin) {
		if port != 0 && !numbers[port] {
			a.warn(mesh.CodeNoPort, at, "use a port of the Service: "+said, "%s has no port %d, so no request matches", name, port)
		}
	}
	for i := range t.HTTP {
		for _, m := range t.HTTP[i].Matches {
			none(m.Port, m.Origin)
		}
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		none(r.Port, r.Origin)
		if len(r.To) > 0 && !slices.ContainsFunc(hosts, func(h *translate.Host) bool { return r.For(rule.Caller{Anybody: true}, h.VIP, r.Port) }) {
			a.warn(mesh.CodeNobody, r.Origin, "remove destinationSubnets: the host already identifies the destination", "destinationSubnets never matches: the virtual IP of %s is %s", name, hosts[0].VIP)
		}
	}
}

// targets finds destinations that there are not, as seen from each port of a host.
func (a *analysis) targets(t *rule.Traffic, h *translate.Host, under mesh.Host, missing map[string]bool) {
	rules := h.For(a.object.Namespace)
	rules.Traffic, rules.Under, rules.Caller.Anybody = t, under, true
	for _, p := range h.Ports {
		var all, copies []translate.Resolved
		if p.Protocol.IsHTTP() {
			for _, l := range translate.Link(h, p, rules, a.find) {
				if l.Rule.Object.Kind != "" { // not the default
					all, copies = append(all, l.Targets...), append(copies, l.Mirrors...)
				}
			}
		} else {
			for _, r := range slices.Concat(translate.TLSRules(h, p, rules), t.TCP) {
				if r.For(rules.Caller, h.VIP, p.Number) {
					all = append(all, translate.ResolveAll(h, p, r.Targets, rules, a.find)...)
				}
			}
		}
		for _, r := range slices.Concat(all, copies) {
			a.unexported(r, h, missing)
		}
		report := func(r translate.Resolved, effect string) {
			if r.Target != nil && r.Missing != "" && !missing[r.Target.Path+string(r.Missing)] && !(r.Host == nil && a.unknowable(r.Target.Host)) {
				missing[r.Target.Path+string(r.Missing)] = true
				a.missing(r, effect)
			}
		}
		for _, r := range all {
			report(r, "requests to this destination get 503")
			if r.Missing == "" && r.Target != nil && !missing[r.Target.Path+string(r.Host.Name)] {
				missing[r.Target.Path+string(r.Host.Name)] = true
				a.away(r)
			}
		}
		for _, r := range copies {
			report(r, "no requests are mirrored")
		}
	}
}

// away finds a subset whose endpoints are all in other clusters, for a target that never leaves this one.
func (a *analysis) away(r translate.Resolved) {
	service, set, ok := mesh.ParseHost(r.Host.Name)
	everywhere := a.host(service.ClusterSetHost())
	if !ok || set || everywhere == nil || r.Target.Subset == "" {
		return
	}
	rules := r.Host.For(a.object.Namespace)
	s, _ := rules.Subset(r.Target.Subset)
	if there := clustersWith(s, everywhere); len(clustersWith(s, r.Host)) == 0 && len(there) > 0 {
		a.warn(mesh.CodeSubsetAway, r.Target.Origin, "have clients call "+string(everywhere.Name)+"; this VirtualService applies to that name too",
			"subset %q of %s has no endpoints in this cluster, only in %s: requests to the cluster.local name that are routed to this subset get 503", s.Name, r.Host.Name, strings.Join(there, ", "))
	}
}

// clustersWith are the clusters in which endpoints of a host are in a subset.
func clustersWith(s *rule.Subset, h *translate.Host) (out []string) {
	for i := range h.Exporters {
		e := &h.Exporters[i]
		for at, labels := range placesOf(e) {
			if s.Selects(e.Cluster, at, labels) {
				out = append(out, string(e.Cluster))
				break
			}
		}
	}
	return out
}

// missing says what a target lacks, and what comes of it.
func (a *analysis) missing(r translate.Resolved, effect string) {
	code, fix := mesh.CodeNoDestination, ""
	switch r.Missing {
	case translate.MissingService:
		fix = a.meant(r.Target.Host)
	case translate.MissingPort:
		code, fix = mesh.CodeNoPort, "available ports: "+numbersOf(r.Host.Ports)
	case translate.MissingProtocol:
		code, fix = mesh.CodeNoProtocol, "route HTTP to an HTTP port and TCP to a TCP port; available ports: "+numbersOf(r.Host.Ports)
	case translate.MissingName:
		fix = "use an exact host that has its own ServiceEntry"
	case translate.MissingSubset:
		code = mesh.CodeNoSubset
		rules := r.Host.For(a.object.Namespace)
		fix = "define it in a DestinationRule for " + string(r.Host.Name)
		if names := rules.Subsets()[1:]; len(names) > 0 {
			fix += "; defined subsets: " + strings.Join(names, ", ")
		}
	}
	a.warn(code, r.Target.Origin, fix, "%s: %s", r.Problem, effect)
}

func numbersOf(ports []mesh.Port) string {
	var out []string
	for _, p := range ports {
		out = append(out, fmt.Sprintf("%d (%s)", p.Number, p.Protocol))
	}
	return strings.Join(out, ", ")
}

// unreachable finds rules and matches that no request gets to, because one before them takes everything.
func (a *analysis) unreachable(t *rule.Traffic) {
	type key struct {
		port        uint32
		route, from string
	}
	seen := map[key]rule.Origin{}
	all := map[uint32]rule.Origin{} // by port, 0 is every one: where everything is taken
	for i := range t.HTTP {
		r := &t.HTTP[i]
		dead := 0
		var first rule.Origin
		for j := range r.Matches {
			m := &r.Matches[j]
			taken, ok := all[0]
			if !ok && m.Port != 0 {
				taken, ok = all[m.Port]
			}
			for _, from := range []string{"", m.From.String()} {
				if !ok {
					taken, ok = seen[key{m.Port, string(m.Route), from}]
				}
			}
			if ok {
				if dead++; dead == 1 {
					first = taken
				}
				if len(r.Matches) > 1 {
					a.warn(mesh.CodeIneffective, m.Origin, "remove the match, or move it earlier", "the match is never used: %s already matches all of its requests", taken.Path)
				}
				continue
			}
			seen[key{m.Port, string(m.Route), m.From.String()}] = m.Origin
			if m.Always && m.From == nil {
				all[m.Port] = m.Origin
			}
		}
		if dead == len(r.Matches) && dead > 0 {
			a.warn(mesh.CodeUnreachable, r.Origin, "move it before that route, or remove it", "no request reaches this route: %s matches them all first", first.Path)
		}
	}
	ports := map[uint32]rule.Origin{}
	for i := range t.TCP {
		r := &t.TCP[i]
		taken, ok := ports[0]
		if !ok {
			taken, ok = ports[r.Port]
		}
		if ok {
			a.warn(mesh.CodeUnreachable, r.Origin, "move it before that route, or remove it", "no connection reaches this route: %s matches them all first", taken.Path)
			continue
		}
		if r.From == nil && len(r.To) == 0 {
			ports[r.Port] = r.Origin
		}
	}
}

// secondRouting finds other objects of the namespace that route the same host: one of them counts.
func (a *analysis) secondRouting(t *rule.Traffic) {
	for i, name := range t.Hosts {
		rules := a.snapshot.Rules.At(name)
		if rules == nil {
			continue
		}
		var same []string
		for _, w := range rules.Traffic {
			if w.Under == name && w.Rule.Object.Namespace == t.Object.Namespace {
				same = append(same, w.Rule.Object.Name)
			}
		}
		if len(same) < 2 {
			continue
		}
		at := rule.Origin{Object: t.Object, Path: fmt.Sprintf("spec.hosts[%d]", i), File: t.File, Line: t.Line}
		effect := "this one applies"
		if same[0] != t.Object.Name {
			effect = "this one has no effect: " + same[0] + " is the oldest and applies"
		}
		a.warn(mesh.CodeTwoRoutings, at, "merge the routes for the host into one VirtualService",
			"%s is routed by %d VirtualServices of namespace %s (%s); %s", name, len(same), t.Object.Namespace, strings.Join(same, ", "), effect)
	}
}
