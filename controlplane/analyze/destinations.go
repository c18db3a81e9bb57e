package analyze

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// The effects of a destination that cannot be resolved.
const (
	failsRequests = "requests to this destination get 503"
	failsMirror   = "no requests are mirrored"
	failsLater    = "requests to this destination will get 503 once it has a weight"
)

// destinations checks the destinations of one VirtualService. It reports each problem once, whatever host and port it shows on.
type destinations struct {
	*analysis
	done map[destinationCheck]bool
	// absentHosts are hosts of the VirtualService that have a finding of their own.
	absentHosts map[mesh.Host]bool
	// failure replaces failsRequests and failsLater, for routes that do not respond with 503.
	failure string
}

type destinationCheck struct {
	at   rule.Origin
	what string
}

// resolvedOnce marks a destination that the linker has resolved.
const resolvedOnce = "resolved"

func (a *analysis) destinations() *destinations {
	return &destinations{analysis: a, done: map[destinationCheck]bool{}, absentHosts: map[mesh.Host]bool{}}
}

// first reports whether a check of a destination is made for the first time.
func (d *destinations) first(t *rule.Target, what string) bool {
	key := destinationCheck{t.Origin, what}
	done := d.done[key]
	d.done[key] = true
	return !done
}

// linked checks the destinations as the linker resolves them from each port of a host, for clients in a namespace.
func (d *destinations) linked(t *rule.Traffic, h *translate.Host, under mesh.Host, namespace string) {
	rules, find := d.rulesFor(h, namespace), d.lookup(namespace)
	rules.Traffic, rules.Under, rules.Producer, rules.Caller.Anybody = t, under, "", true
	if h.Name == "" { // a gateway, which may use credentials that sidecars may not
		find = func(name mesh.Host) (*translate.Host, rule.Effective) {
			to, of := d.lookup(namespace)(name)
			of.Caller.View = translate.GatewayView(namespace)
			return to, of
		}
	}
	for _, p := range h.Ports {
		if p.CarriesHTTP() {
			var last *rule.HTTP
			for _, l := range translate.Link(h, p.ForRequests(), rules, find) {
				if l.Rule == last || l.Rule.Object.Kind == "" { // another match of the same route, or the default route
					continue
				}
				last = l.Rule
				d.check(l.Targets, h, namespace, failsRequests)
				d.check(l.Mirrors, h, namespace, failsMirror)
			}
		}
		if p.CarriesTCP() {
			for _, r := range slices.Concat(translate.TLSRules(h, p, rules), t.TCP) {
				if r.For(rules.Caller, h.VIP, p.Number) {
					d.check(translate.ResolveAll(h, p, r.Targets, rules, find), h, namespace, failsRequests)
				}
			}
		}
	}
}

func (d *destinations) check(all []translate.Resolved, from *translate.Host, namespace, effect string) {
	for _, r := range all {
		if r.Target == nil {
			continue
		}
		d.first(r.Target, resolvedOnce)
		if r.Host != nil && r.Host.Name != from.Name {
			d.unexported(r.Target, r.Host, namespace)
		}
		switch {
		case r.Missing != "":
			d.missing(r, namespace, effect)
		case effect == failsRequests && d.first(r.Target, string(r.Host.Name)):
			d.away(r)
			d.grpcWithoutSidecar(r)
		}
	}
}

// grpcWithoutSidecar reports a GRPCRoute's backend that can get HTTP/1.1, because no sidecar chooses the version.
func (d *destinations) grpcWithoutSidecar(r translate.Resolved) {
	port, _ := r.Host.Port(r.Target.Port)
	setByRule := r.Said.Pool != nil && (r.Said.Pool.Speech == rule.HTTP2 || r.Said.Pool.Speech == rule.AsCalled)
	if r.Target.Object.Kind != config.KindGRPCRoute || !r.Host.Bare() || port.Protocol == mesh.GRPC || setByRule {
		return
	}
	d.warn(mesh.CodeNoProtocol, r.Target.Origin, "set the port's appProtocol to kubernetes.io/h2c, or inject sidecars",
		"port %d of service %s does not declare HTTP/2, so gRPC requests to its pods without a sidecar can fail",
		port.Number, r.Host.Name)
}

// unlinked checks the destinations that the linker has not resolved: those without weight, and those of routes whose host or
// Gateway is unknown. The port that clients use is then unknown too.
func (d *destinations) unlinked(t *rule.Traffic, namespace string, atGateway bool) {
	check := func(to *rule.Target, effect string) {
		if !d.first(to, resolvedOnce) {
			return
		}
		h, rules := d.lookup(namespace)(d.snapshot.Aliases.Resolve(to.Host))
		from := mesh.Port{Number: to.Port}
		if h != nil && to.Port == 0 && len(h.Ports) > 0 {
			from.Number = h.Ports[0].Number
			if atGateway && len(h.Ports) > 1 && !slices.ContainsFunc(h.Ports, func(p mesh.Port) bool { return p.Number == 80 || p.Number == 443 }) {
				d.warn(mesh.CodeNoPort, to.Origin, portFix(to, h), "service %s has several ports and the destination sets none, so it works only if the Gateway listens on one of them", h.Name)
			}
		}
		r := translate.Resolve(&translate.Host{}, from, to, rules, d.lookup(namespace))
		if r.Missing == translate.MissingProtocol || r.Missing == translate.MissingName { // both depend on the client's port
			if r.Missing = ""; !hasSubset(rules, to.Subset) {
				r.Missing, r.Problem = translate.MissingSubset, fmt.Sprintf("service %s has no subset %q", h.Name, to.Subset)
			}
		}
		if r.Missing != "" {
			d.missing(r, namespace, effect)
		}
	}
	each := func(targets []rule.Target) {
		for i := range targets {
			if targets[i].Weight == 0 && len(targets) > 1 {
				check(&targets[i], failsLater)
			} else {
				check(&targets[i], failsRequests)
			}
		}
	}
	for i := range t.HTTP {
		each(t.HTTP[i].Targets)
		for j := range t.HTTP[i].Mirrors {
			check(&t.HTTP[i].Mirrors[j].Target, failsMirror)
		}
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		each(r.Targets)
	}
}

func hasSubset(rules rule.Effective, name string) bool {
	_, ok := rules.Subset(name)
	return ok
}

// missing reports what a destination lacks.
func (d *destinations) missing(r translate.Resolved, namespace, effect string) {
	to := r.Target
	if !d.first(to, string(r.Missing)) || r.Missing == translate.MissingPermission { // see apiRoute
		return
	}
	if d.failure != "" && effect != failsMirror {
		effect = d.failure
	}
	code, fix := mesh.CodeNoDestination, "route to a Service instead"
	switch r.Missing {
	case translate.MissingService:
		d.missingService(to, namespace, effect)
		return
	case translate.MissingPort:
		code, fix = mesh.CodeNoPort, portFix(to, r.Host)
	case translate.MissingProtocol:
		code, fix = mesh.CodeNoProtocol, "route TCP to a TCP port; for HTTP to a TLS port, set tls.mode in a DestinationRule; available ports: "+numbersOf(r.Host.Ports)
	case translate.MissingName:
		fix = "use an exact host that has its own ServiceEntry"
	case translate.MissingSubset:
		code, fix = mesh.CodeNoSubset, subsetFix(r.Host.Name, d.rulesFor(r.Host, namespace))
	}
	d.warn(code, to.Origin, fix, "%s: %s", r.Problem, effect)
	if code == mesh.CodeNoDestination && r.Host != nil && r.Host.Outside.OnLoopback() {
		d.because("loopback-endpoint")
	}
}

// missingService reports a destination that nothing defines. If it may be defined elsewhere, its subset is still checked
// against the DestinationRules at hand.
func (d *destinations) missingService(to *rule.Target, namespace, effect string) {
	if target := d.snapshot.Aliases.Resolve(to.Host); target != to.Host {
		d.absent(d.hostAbsence(target), mesh.CodeNoDestination, to.Origin, "service "+string(target), func() {
			d.warn(mesh.CodeNoDestination, to.Origin, "create a Service or a ServiceEntry for "+string(target),
				"%s is an ExternalName for %s, which no Service or ServiceEntry defines: %s", to.Host, target, effect)
		})
		return
	}
	level := d.hostAbsence(to.Host)
	if !d.absentHosts[to.Host] {
		d.absent(level, mesh.CodeNoDestination, to.Origin, "service "+string(to.Host), func() {
			d.warn(mesh.CodeNoDestination, to.Origin, d.meant(to.Host), "no service %s: %s", to.Host, effect)
		})
	}
	if level == mesh.LevelWarning || to.Subset == "" {
		return
	}
	if _, _, isService := mesh.ParseHost(to.Host); !isService {
		namespace = to.Object.Namespace // the ServiceEntry's namespace is unknown, and most likely this one
	}
	rules := d.rulesFor(d.assumedHost(to.Host), namespace)
	if slices.ContainsFunc(rules.Own(), func(p *rule.Policy) bool { return len(p.Subsets) > 0 }) && !hasSubset(rules, to.Subset) {
		d.warn(mesh.CodeNoSubset, to.Origin, subsetFix(to.Host, rules), "service %s has no subset %q: %s", to.Host, to.Subset, effect)
	}
}

func portFix(to *rule.Target, h *translate.Host) string {
	if to.Port == 0 {
		return "set destination.port.number; available ports: " + numbersOf(h.Ports)
	}
	return "available ports: " + numbersOf(h.Ports)
}

func subsetFix(host mesh.Host, rules rule.Effective) string {
	fix := "define it in a DestinationRule for " + string(host)
	if names := rules.Subsets()[1:]; len(names) > 0 {
		fix += "; defined subsets: " + hint.Several(names, mostListed)
	}
	return fix
}

// unexported finds a destination that exportTo hides from the clients in a namespace.
func (d *destinations) unexported(t *rule.Target, to *translate.Host, namespace string) {
	if to.Audience.Has(namespace) && to.Outside.Sees(namespace) || !d.first(t, "exportTo") {
		return
	}
	d.warn(mesh.CodeNoDestination, t.Origin, "add "+namespace+" to the ServiceEntry's exportTo, or to the Service's annotation networking.istio.io/exportTo",
		"%s is not exported to namespace %s: requests from there get 503", to.Name, namespace)
}

// away finds a subset whose endpoints are all in other clusters, for a destination that never leaves this one.
func (a *analysis) away(r translate.Resolved) {
	service, set, ok := mesh.ParseHost(r.Host.Name)
	if !ok || set || r.Host.Global || r.Target.Subset == "" {
		return
	}
	everywhere := a.host(service.ClusterSetHost())
	if everywhere == nil {
		return
	}
	rules := a.rulesFor(r.Host, a.object.Namespace)
	s, ok := rules.Subset(r.Target.Subset)
	if !ok {
		return
	}
	if there := clustersWith(s, everywhere); len(clustersWith(s, r.Host)) == 0 && len(there) > 0 {
		a.warn(mesh.CodeSubsetAway, r.Target.Origin, "have clients call "+string(everywhere.Name)+"; this VirtualService applies to that name too",
			"subset %q of %s has no endpoints in this cluster, only in %s: requests to the cluster.local name that are routed to this subset get 503", s.Name, r.Host.Name, strings.Join(there, ", "))
	}
}

// clustersWith returns the clusters in which a subset has endpoints.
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
