package analyze

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// policy finds what is wrong with what is said of connections to a host.
func (a *analysis) policy(p *rule.Policy) {
	at := rule.Origin{Object: p.Object, Path: "spec.host", File: p.File, Line: p.Line}
	a.doubled(p)
	a.regions(p)
	a.selecting(p)
	hosts := a.governed(p.Host)
	a.unmetTLS(p, hosts)
	if len(hosts) == 0 {
		a.absentHost(p.Host, at)
		if rule.IsWildcard(p.Host) {
			a.strictServersOfWildcard(p)
		} else if a.hostAbsence(p.Host) != mesh.LevelWarning {
			a.strictServers(p, a.assumedHost(p.Host))
		}
		return
	}
	for i := range p.Subsets {
		a.selects(&p.Subsets[i], hosts)
	}
	a.forWhom(p, at)
	a.sharedSlots(p, hosts)
	a.encrypted(p, hosts[0])
	if !hosts[0].Plain() {
		a.strictServers(p, hosts[0])
	}
}

// selecting finds workloads and secrets that a policy for some callers asks for and there are not.
func (a *analysis) selecting(p *rule.Policy) {
	if p.Selector == nil {
		a.gatewayCredentials(p)
		return
	}
	switch {
	case a.snapshot.Trust == nil:
	case a.onKubernetes():
		a.clientSecrets(p)
	default:
		for _, name := range p.Credentials() {
			if build.Shows(a.snapshot, p.Object.Namespace)(name) == nil {
				a.warn(mesh.CodeNothingToShow, rule.Origin{Object: p.Object, Path: "spec.trafficPolicy.tls.credentialName", File: p.File, Line: p.Line},
					fmt.Sprintf("isthmus secret create tls %s --cert FILE --key FILE -n %s", name, p.Object.Namespace), "secret %s does not exist in namespace %s: the selected workloads cannot reach %s", name, p.Object.Namespace, p.Host)
			}
		}
	}
	if len(a.selected(p.Object.Namespace, p.Selector).gateways) == 0 {
		a.selectsSidecars(at(p.Origin, "spec.workloadSelector"), "DestinationRule", p.Selector)
	}
}

// encrypted finds a form of TLS that the servers of a host do not have.
func (a *analysis) encrypted(p *rule.Policy, h *translate.Host) {
	all := p.All()
	for i := range p.Subsets {
		all = append(all, p.Subsets[i].All()...)
	}
	for _, s := range all {
		a.sniAsName(s.TLS, h)
		if s.Header != nil && !h.SkipsMTLS(s) {
			a.warn(mesh.CodeOutsideOnly, s.Header.Origin, "remove proxyProtocol, or set tls.mode: DISABLE", "proxyProtocol has no effect: clients use mTLS for %s", h.Name)
		}
		if s.Pool != nil && s.Pool.Speech == rule.AsCalled && !h.SkipsMTLS(s) && !h.Bare() {
			a.warn(mesh.CodeOutsideOnly, s.Pool.Origin, "remove useClientProtocol", "useClientProtocol has no effect: the endpoints of %s have sidecars, so the port determines the protocol", h.Name)
		}
		if s.Tunnel != nil && !slices.ContainsFunc(h.Ports, mesh.Port.CarriesTCP) {
			a.warn(mesh.CodeNoProtocol, s.Tunnel.Origin, "name the port tcp or tcp-…", "tunnel applies only to TCP ports, and %s has none", h.Name)
		}
		if s.TLS != nil && h.ClusterSet && s.TLS.Mode != rule.SidecarTLS {
			a.warn(mesh.CodeOtherTLS, s.TLS.Origin, "remove tls, or use the cluster.local name", "the TLS mode has no effect on %s: east-west gateways accept only mTLS", h.Name)
		}
	}
}

// forWhom says whose calls a policy of a namespace that is neither the service's nor the root's governs.
func (a *analysis) forWhom(p *rule.Policy, at rule.Origin) {
	service, _, ok := mesh.ParseHost(p.Host)
	switch ns := p.Object.Namespace; {
	case !ok || ns == service.Namespace || a.snapshot.IsRoot(ns):
	case ns == mesh.IstioNamespace:
		a.notRoot(at)
	default:
		a.add(mesh.LevelInfo, mesh.CodeOwnCallersOnly, at, "to apply it to all clients, move it to namespace "+service.Namespace+" or "+a.snapshot.Root(),
			"the DestinationRule applies only to clients in namespace %s", ns)
	}
}

// selects finds a subset that no endpoint is in, where there are endpoints at all.
func (a *analysis) selects(s *rule.Subset, hosts []*translate.Host) {
	if a.snapshot.Trust == nil && slices.ContainsFunc(slices.Collect(maps.Keys(s.Labels)), func(key string) bool { return strings.HasPrefix(key, "topology.") }) {
		return // only a control plane knows the cluster's name and region
	}
	endpoints := 0
	carried := map[string]map[string]bool{} // values of the labels that the subset asks for
	for _, h := range hosts {
		for i := range h.Exporters {
			for at, labels := range placesOf(&h.Exporters[i]) {
				endpoints++
				if s.Selects(h.Exporters[i].Cluster, at, labels) {
					return
				}
				for key := range s.Labels {
					if v, ok := labelOf(key, h.Exporters[i].Cluster, at, labels); ok {
						if carried[key] == nil {
							carried[key] = map[string]bool{}
						}
						carried[key][v] = true
					}
				}
			}
		}
	}
	if endpoints == 0 {
		return
	}
	var want, have []string
	for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
		want = append(want, key+"="+s.Labels[key])
		if values := slices.Sorted(maps.Keys(carried[key])); len(values) > 0 {
			have = append(have, key+"="+strings.Join(values[:min(len(values), mostListed)], "|"))
		}
	}
	fix := "correct the labels: no endpoint has these label keys"
	if len(have) > 0 {
		fix = "correct the labels: endpoints have " + strings.Join(have, ", ")
	}
	a.warn(mesh.CodeSelectsNothing, s.Origin, fix, "subset %q selects none of %d endpoints (%s)", s.Name, endpoints, strings.Join(want, ", "))
}

// labelOf returns the value that a subset's label is compared with. An endpoint's location takes precedence over its labels.
func labelOf(key string, cluster mesh.ClusterName, at mesh.Locality, labels map[string]string) (string, bool) {
	switch key {
	case mesh.LabelCluster, mesh.LabelNetwork:
		return string(cluster), cluster != ""
	case mesh.LabelRegion:
		return at.Region, at.Region != ""
	case mesh.LabelZone:
		return at.Zone, at.Zone != ""
	}
	value, ok := labels[key]
	return value, ok
}

// placesOf are the endpoints of an exporter: where each is, and what it carries.
func placesOf(e *translate.Exporter) func(func(mesh.Locality, map[string]string) bool) {
	return func(yield func(mesh.Locality, map[string]string) bool) {
		if e.Backends != nil {
			for _, w := range e.Backends.Instances {
				if !yield(mesh.Locality{Region: e.Region, Zone: w.Zone}, w.Labels) {
					return
				}
			}
		}
		if e.Remote != nil {
			for i := range e.Remote.Slots {
				if k := &e.Remote.Slots[i]; !yield(mesh.Locality{Region: e.Region, Zone: k.Zone}, k.Labels) {
					return
				}
			}
		}
	}
}

// regions finds fail-over between regions that no member of the federation is in.
func (a *analysis) regions(p *rule.Policy) {
	settings := p.All()
	for i := range p.Subsets {
		settings = append(settings, p.Subsets[i].All()...)
	}
	a.unknownRegions(settings...)
}

// unknownRegions reports the regions in localityLbSettings that no member of the federation is in.
func (a *analysis) unknownRegions(settings ...rule.Settings) {
	if a.snapshot.Trust == nil {
		return
	}
	var known []string
	for _, m := range a.snapshot.Trust.Members {
		if m.Region != "" {
			known = append(known, m.Region)
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	for _, s := range settings {
		if s.Locality == nil {
			continue
		}
		named := map[string]bool{}
		for from, to := range s.Locality.Failover {
			named[from], named[to] = true, true
		}
		for _, d := range s.Locality.Distribute {
			named[d.From.Region] = true
			for _, to := range d.To {
				named[to.Region] = true
			}
		}
		delete(named, "")
		for _, region := range slices.Sorted(maps.Keys(named)) {
			if slices.Contains(known, region) {
				continue
			}
			fix := "known regions: " + strings.Join(known, ", ")
			if like := hint.Nearest(region, known, 1); len(like) > 0 {
				fix = "did you mean " + like[0] + "? " + fix
			}
			a.warn(mesh.CodeNoRegion, s.Locality.Origin, fix, "no cluster of the federation is in region %q", region)
		}
	}
}
