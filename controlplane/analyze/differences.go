package analyze

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const codeDifference = "ISM0148"

// sharedAddress is the row for a host that Istio selects by Host or SNI at an address that a ServiceEntry has for another host.
const sharedAddress = "host-at-entry-address"

// Differences finds the objects that work as their authors may intend, but not as in Istio. A finding needs no message. Its Reason
// names the row of docs/reference/istio-differences.md.
func Differences(updates []mesh.Update) []mesh.Finding {
	d := &differences{
		analysis: analysis{Analyzer: New(world.Folded{}.Apply(updates...).Snapshot())},
		routers:  map[mesh.Host]map[string]bool{}, routed: map[mesh.Host]bool{}, listing: map[string]int{}, providers: map[string]string{},
	}
	d.registryOnly = d.snapshot.Mesh != nil && d.snapshot.Mesh.Closed
	objects := maps.Collect(d.snapshot.Objects.All())
	names := slices.SortedFunc(maps.Keys(objects), func(a, b mesh.ObjectName) int { return cmp.Compare(a.String(), b.String()) })
	for _, name := range names {
		switch v := (*objects[name]).(type) {
		case *rule.Object:
			d.index(d.snapshot.Mesh.Defaults().Apply(v))
		case []*mesh.Service:
			if len(v) > 0 && v[0].Outside != nil && len(v[0].Outside.Addresses) > 0 &&
				slices.ContainsFunc(v[0].Ports, func(p mesh.Port) bool { return p.Number == 80 && p.Protocol.IsHTTP() }) {
				d.addressed = cmp.Or(d.addressed, v[0].Outside)
			}
		}
	}
	for _, d.object = range names {
		switch v := (*objects[d.object]).(type) {
		case *rule.Object:
			d.inRules(d.snapshot.Mesh.Defaults().Apply(v))
		case []*mesh.Service:
			d.inEntry(v)
		}
	}
	return slices.Compact(d.out)
}

// differences holds what [Differences] must know of the other objects.
type differences struct {
	analysis
	// routers has the namespaces whose VirtualServices route a host for other namespaces. routed has the hosts with any route.
	routers map[mesh.Host]map[string]bool
	routed  map[mesh.Host]bool
	// scopes counts the Sidecars that omit some namespaces, and listing those of them that list a namespace.
	scopes       int
	listing      map[string]int
	registryOnly bool
	// providers has the first external authorizer of each namespace.
	providers map[string]string
	// addressed is the first ServiceEntry that lists addresses for HTTP on port 80, where Istio routes hosts that nothing defines.
	addressed *mesh.Outside
	// namedEntry is set once a ServiceEntry that clients select by Host or SNI is reported.
	namedEntry bool
}

func (d *differences) found(applies bool, reason string, origin rule.Origin) {
	if applies {
		d.add(mesh.LevelInfo, codeDifference, at(origin, ""), "", "")
		d.because(reason)
	}
}

// because gives the latest finding its [mesh.Finding.Reason].
func (a *analysis) because(reason string) { a.out[len(a.out)-1].Reason = reason }

// meshRoutes returns an object's routes for sidecars, in either API.
func meshRoutes(o *rule.Object) []*rule.Traffic {
	switch {
	case o.Traffic != nil:
		return []*rule.Traffic{o.Traffic}
	case o.Route != nil:
		return o.Route.InMesh
	}
	return nil
}

// named returns the hosts that a rule's name stands for.
func (z *Analyzer) named(name mesh.Host) []mesh.Host {
	if rule.IsWildcard(name) {
		return z.covered(name)
	}
	return []mesh.Host{name}
}

// serviceAt returns the Service that has a cluster.local name, or nil.
func (z *Analyzer) serviceAt(host mesh.Host) *mesh.Service {
	if name, set, ok := mesh.ParseHost(host); ok && !set {
		return z.snapshot.Services.At(name)
	}
	return nil
}

func (z *Analyzer) isHeadless(host mesh.Host) bool {
	s := z.serviceAt(host)
	return s != nil && s.Headless
}

// headlessRoutes warns of routes that name a headless Service. A wildcard has an effect on other hosts, and is left to [Differences].
func (a *analysis) headlessRoutes(o *rule.Object) {
	for _, t := range meshRoutes(o) {
		for i, host := range t.Hosts {
			if !a.isHeadless(host) {
				continue
			}
			path := fmt.Sprintf("spec.hosts[%d]", i)
			if t.Attached {
				path = "spec.parentRefs"
			}
			a.warn(mesh.CodeNoEffect, at(t.Origin, path), "route a Service that has a cluster IP",
				"%s is a headless Service, so sidecars apply no routes to it", host)
			a.because("headless-routes")
		}
	}
}

func onlyFor(namespace string, audience []string) bool {
	return slices.Equal(audience, []string{namespace})
}

func (d *differences) index(o *rule.Object) {
	namespace := o.Name.Namespace
	for _, t := range meshRoutes(o) {
		for _, name := range t.Hosts {
			for _, host := range d.named(name) {
				d.routed[host] = true
			}
			if !t.Attached && !onlyFor(namespace, t.Audience) {
				if d.routers[name] == nil {
					d.routers[name] = map[string]bool{}
				}
				d.routers[name][namespace] = true
			}
		}
	}
	if o.Access != nil {
		d.providers[namespace] = cmp.Or(d.providers[namespace], o.Access.Provider)
	}
	if s := o.Scope; s != nil {
		d.registryOnly = d.registryOnly || s.Closed != nil && *s.Closed
		listed := map[string]bool{}
		for _, p := range s.Shown {
			listed[strings.Replace(p.Namespace, rule.OwnNamespace, namespace, 1)] = true
		}
		if !s.Everything && !listed[""] {
			d.scopes++
			for name := range listed {
				d.listing[name]++
			}
		}
	}
}

func (d *differences) inRules(o *rule.Object) {
	namespace := o.Name.Namespace
	for _, t := range meshRoutes(o) {
		public := !t.Attached && !onlyFor(namespace, t.Audience)
		for _, name := range t.Hosts {
			wildcard, target := rule.IsWildcard(name), d.snapshot.Aliases.Resolve(name)
			foreign := !strings.Contains(string(name), "."+namespace+".svc.")
			overServices := wildcard && strings.HasSuffix(string(name), ".local") && !d.snapshot.IsRoot(namespace)
			d.found(wildcard && slices.ContainsFunc(d.covered(name), d.isHeadless), "headless-routes", t.Origin)
			if d.addressed != nil && len(t.HTTP) > 0 && !wildcard && !inMesh(name) && d.definitionsOf(name).oldest == nil {
				d.add(mesh.LevelInfo, codeDifference, at(t.Origin, ""), "",
					"only the Host header selects %s, and sidecars ignore it at the addresses of %s", name, d.addressed.Object)
				d.because(sharedAddress)
			}
			d.found(target != name && d.routed[target], "routed-alias", t.Origin)
			d.found(public && (len(d.routers[name]) > 1 || overServices && foreign), "routes-between-namespaces", t.Origin)
			d.found(public && d.listing[namespace] < d.scopes && slices.ContainsFunc(d.named(name), func(host mesh.Host) bool {
				s := d.serviceAt(host)
				return s != nil && s.Name.Namespace != namespace
			}), "scope-hides-no-routes", t.Origin)
		}
	}
	if p := o.Policy; p != nil {
		d.inSettings(p, p.Settings)
		for _, subset := range p.Subsets {
			d.inSettings(p, subset.Settings)
		}
	}
	if a := o.Access; a != nil {
		d.deniesPlaintext(a)
		decides := a.Effect == rule.Admit || a.Effect == rule.Refuse || a.Effect == rule.Ask
		d.found(decides && a.Respelled.Path != "", "stricter-deny", a.Respelled)
	}
	if a := o.Access; a != nil && a.Provider != "" {
		meshWide := cmp.Or(d.providers[d.snapshot.Root()], a.Provider)
		d.found(a.Provider != d.providers[namespace] || a.Provider != meshWide, "several-authorizers", a.Origin)
	}
}

func (d *differences) inSettings(p *rule.Policy, whole rule.Settings) {
	toServices := strings.Contains(string(p.Host), ".svc.") || slices.ContainsFunc(d.named(p.Host), inMesh)
	for _, s := range whole.All() {
		if s.TLS == nil {
			d.found(whole.TLS != nil && whole.TLS.Mode == rule.ClearText, "mtls-on-listed-port", p.Origin)
			continue
		}
		d.found(len(s.TLS.Names) > 0 && slices.ContainsFunc(d.named(p.Host), d.isHeadless), "headless-server-names", p.Origin)
		d.found(s.TLS.Encrypts() && s.TLS.SNI == "" && toServices, "default-sni", p.Origin)
		d.found(s.TLS.Mode == rule.ClearText && slices.ContainsFunc(d.named(p.Host), d.hasHTTPSidecars), "plaintext-headers", p.Origin)
	}
}

// hasHTTPSidecars reports whether a sidecar can receive HTTP requests for a Service.
func (d *differences) hasHTTPSidecars(host mesh.Host) bool {
	s := d.serviceAt(host)
	if s == nil || !slices.ContainsFunc(s.Ports, func(p mesh.Port) bool { return p.Protocol.IsHTTP() || p.Detect }) {
		return false
	}
	_, endpoints := d.localEndpoints(d.host(host), nil)
	return slices.ContainsFunc(endpoints, func(w *mesh.Workload) bool { return !w.Bare && !w.Ingress })
}

func (d *differences) inEntry(hosts []*mesh.Service) {
	if len(hosts) == 0 || hosts[0].Outside == nil {
		return
	}
	outside, namespace := hosts[0].Outside, d.object.Namespace
	asInIstio := outside.NoResolution
	if d.registryOnly {
		asInIstio = d.snapshot.IsRoot(namespace) || onlyFor(namespace, outside.Namespaces)
	}
	for _, p := range hosts[0].Ports {
		if !p.Protocol.IsHTTP() && !translate.Encrypted(p) {
			d.found(!asInIstio && len(outside.Addresses)+len(outside.Ranges) == 0, "entry-takes-port", rule.Origin{})
		} else if d.registryOnly && !d.namedEntry {
			d.namedEntry = true
			d.found(true, "name-at-listed-host", rule.Origin{})
			d.found(true, "entry-resolves-name", rule.Origin{})
		}
	}
}
