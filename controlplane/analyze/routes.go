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

// virtualService checks the routes of a VirtualService for sidecars and for gateways.
func (a *analysis) virtualService(o *rule.Object) {
	o = a.delegated(o)
	d, t := a.destinations(), o.Traffic
	if t != nil {
		a.traffic(t, o.Gated, d)
		a.foreignRouting(t)
	}
	if o.Gated != nil {
		a.gated(o.Gated, d)
		a.contestedAtGateways(o.Gated)
		d.unlinked(&o.Gated.Traffic, a.gatewayNamespace(o.Gated), true)
	}
	if t != nil && a.snapshot.Delegators.At(o.Name) == nil { // a delegate's destinations are checked with its delegators
		d.unlinked(t, o.Name.Namespace, false)
	}
	a.unreachable(t, o.Gated)
}

// delegated returns a VirtualService with the routes of its delegates in place.
func (a *analysis) delegated(o *rule.Object) *rule.Object {
	t := o.Routes()
	if len(t.Hosts) == 0 && o.Gated == nil && a.snapshot.Delegators.At(t.Object) == nil && !a.coverage.partial {
		a.warn(mesh.CodeNobody, t.Origin, "set hosts, or delegate to it from another VirtualService", "the VirtualService has no hosts and no other VirtualService delegates to it, so it has no effect")
	}
	out, lost := config.WithDelegates(o, a.snapshot.Delegate)
	for _, f := range lost {
		i := slices.IndexFunc(t.Delegates, func(name mesh.ObjectName) bool {
			return a.snapshot.Objects.At(name) == nil && strings.HasPrefix(f.Message, name.String()+" ")
		})
		if i < 0 || a.objectAbsence(t.Delegates[i]) == mesh.LevelWarning {
			a.out = append(a.out, f)
		}
	}
	return out
}

// traffic finds what is wrong with the routing of hosts: each is linked as it is for a caller of the object's namespace.
func (a *analysis) traffic(t *rule.Traffic, gated *rule.Gated, d *destinations) {
	a.secondRouting(t)
	a.overriddenByRoutes(t)
	for i, name := range t.Hosts {
		hosts := a.governed(name)
		if len(hosts) == 0 {
			if h := a.routedByHost(t, name); h != nil {
				d.linked(t, h, name, a.object.Namespace)
				continue
			}
			if gated == nil || inMesh(name) { // other hosts may be meant only for the gateways
				a.absentHost(name, at(t.Origin, fmt.Sprintf("spec.hosts[%d]", i)))
				d.absentHosts[name] = true
			}
			continue
		}
		a.protocols(t, name, hosts)
		a.shortNameBypass(t, name, at(t.Origin, fmt.Sprintf("spec.hosts[%d]", i)),
			"use the Service's short name in hosts, in the destinations and in the DestinationRule: it covers both names")
		for _, h := range hosts {
			d.linked(t, h, name, a.object.Namespace)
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
	http, tcp := false, false
	numbers := map[uint32]bool{}
	var ports []string
	for _, h := range hosts {
		for _, p := range h.Ports {
			http, tcp, numbers[p.Number] = http || p.CarriesHTTP(), tcp || p.CarriesTCP(), true
			ports = append(ports, fmt.Sprintf("%d (%q) is %s", p.Number, p.Name, strings.ToUpper(protocolOf(p))))
		}
	}
	slices.Sort(ports)
	said := strings.Join(slices.Compact(ports), ", ")
	if len(t.HTTP) > 0 && !http {
		a.warn(mesh.CodeNoProtocol, t.HTTP[0].Origin, "name the port http, http-… or grpc-…, or set appProtocol; or use tcp routes",
			"no port of %s is HTTP, so its http routes have no effect: port %s", name, said)
	}
	if len(t.TCP) > 0 && !tcp {
		a.warn(mesh.CodeNoProtocol, t.TCP[0].Origin, "use http routes, or name the port tcp or tcp-…",
			"no port of %s is TCP, so its tcp routes have no effect: port %s", name, said)
	}
	if len(t.TLS) > 0 && !slices.ContainsFunc(hosts, func(h *translate.Host) bool {
		return slices.ContainsFunc(h.Ports, func(p mesh.Port) bool {
			return p.CarriesTCP() && (p.Detect || translate.Encrypted(p) || slices.ContainsFunc(t.TLS, func(r rule.TCP) bool { return r.Port == p.Number }))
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
		if len(r.To) > 0 && hosts[0].VIP.IsValid() && !slices.ContainsFunc(hosts, func(h *translate.Host) bool { return r.For(rule.Caller{Anybody: true}, h.VIP, r.Port) }) {
			a.warn(mesh.CodeNobody, r.Origin, "remove destinationSubnets: the host already identifies the destination", "destinationSubnets never matches: the virtual IP of %s is %s", name, hosts[0].VIP)
		}
	}
}

// protocolOf names a port's protocol in a finding.
func protocolOf(p mesh.Port) string {
	if p.Detect {
		return "undeclared"
	}
	return string(p.Protocol)
}

func numbersOf(ports []mesh.Port) string {
	var out []string
	for _, p := range ports {
		out = append(out, fmt.Sprintf("%d (%s)", p.Number, protocolOf(p)))
	}
	return strings.Join(out, ", ")
}
