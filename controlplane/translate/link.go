package translate

import (
	"cmp"
	"fmt"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Lookup finds another host, and the rules in force for it, as a client of the same namespace sees it; nil if there is none.
type Lookup func(mesh.Host) (*Host, rule.Effective)

// Resolved is a target of a rule, resolved.
type Resolved struct {
	// Target is nil where no rule named it.
	Target  *rule.Target
	Host    *Host
	Cluster string
	Weight  uint32
	// Said is what a rule says of connections there.
	Said rule.Settings
	// Missing is what there is not, and Problem says so in words; empty if there is such a cluster.
	Missing Missing
	Problem string
	// Replaced says why the called service takes the place of a backend that another cluster's route names; empty if it does not.
	Replaced string
	// detected is set if the target's port declares no protocol.
	detected bool
	// opaque is set if the server's proxy does not parse requests on that port.
	opaque bool
	retry  retryTarget
	// variant is set if Cluster is not one of Host.
	variant *Destination
}

// Missing is what a target names and there is not.
type Missing string

// What can be missing.
const (
	MissingService  Missing = "service"
	MissingPort     Missing = "port"
	MissingProtocol Missing = "protocol" // the port speaks another
	MissingSubset   Missing = "subset"
	MissingName     Missing = "name" // it is a pattern, and nobody says which of its hosts is meant
	// MissingPermission is for a [rule.Target.Refused].
	MissingPermission Missing = "permission"
	// missingRoutable is for an endpoint on loopback. A route would open it to a gateway's clients.
	missingRoutable Missing = "routable endpoint"
)

// refusedCluster does not exist, so Envoy fails the traffic that a route sends there.
var refusedCluster = ClusterName(0, "", "refused.invalid")

// clusterOfShare is where a weighted HTTP route sends the target's requests. The Envoy cluster of a service that has gone stays
// for the requests in flight, and its open connections may lead to an evicted member.
func (r *Resolved) clusterOfShare() string {
	if r.Missing == MissingService {
		return refusedCluster
	}
	return r.Cluster
}

func (r *Resolved) lacks(what Missing, format string, args ...any) {
	r.Missing, r.Problem = what, fmt.Sprintf(format, args...)
}

// ResolveAll resolves targets as seen from port p of h. Those with weight 0 beside others get nothing. Of several, one
// that cannot be resolved keeps its share: those requests fail with 503 and the others go on.
func ResolveAll(h *Host, p mesh.Port, targets []rule.Target, rules rule.Effective, find Lookup) []Resolved {
	out := make([]Resolved, 0, len(targets))
	for i := range targets {
		if t := &targets[i]; t.Weight > 0 || len(targets) == 1 {
			out = append(out, Resolve(h, p, t, rules, find))
		}
	}
	failOver(h, out, rules, find)
	for i := range out {
		out[i].useVariant(h, p, standInFor(h, p, &out[i], out, rules, find), rules, find)
	}
	return out
}

// Resolve finds the cluster of a target as seen from port p of h. A local name means the clusterset name only where h spans
// clusters and the rule was written for its local name, so that a rule written for the clusterset name can keep requests in
// this cluster. backend.go has the details for services other than h.
func Resolve(h *Host, p mesh.Port, t *rule.Target, rules rule.Effective, find Lookup) Resolved {
	if t.Refused != "" {
		r := Resolved{Target: t, Weight: t.Weight, Cluster: refusedCluster}
		r.lacks(MissingPermission, "%s", t.Refused)
		return r
	}
	if !h.RoutesOnly && h.isItself(t, rules) {
		return resolveAt(h, p, t, h, rules)
	}
	find = h.backends(rules, find)
	backend, sibling := h.sibling(t.Host)
	if sibling && rules.Producer != "" {
		return resolveForExporter(h, p, t, backend, rules, find)
	}
	to, of := find(t.Host)
	if to != nil && to.RoutesOnly {
		return resolveAlias(h, p, t, to, rules, find)
	}
	if to.Dynamic() && h.Entered && rule.Covers(t.Host, h.Name) { // the name that the wildcard would resolve is h
		to, of = h, rules
	}
	written := resolveAt(h, p, t, to, of)
	if sibling && t.Host == backend.LocalHost() && h.inherits(rules) {
		return acrossClusters(h, p, written, backend, find)
	}
	return written
}

// resolveAt resolves a target at a host, which may be nil, with the rules in force there.
func resolveAt(h *Host, p mesh.Port, t *rule.Target, to *Host, of rule.Effective) Resolved {
	r, port := Resolved{Target: t, Weight: t.Weight, Host: to}, cmp.Or(t.Port, p.Number)
	if to == nil {
		r.Cluster = ClusterName(port, t.Subset, t.Host)
		r.lacks(MissingService, "no service %s", t.Host)
		return r
	}
	q, ok := to.Port(port)
	if !ok {
		if t.Port != 0 || len(to.Ports) != 1 {
			r.Cluster = ClusterName(port, t.Subset, to.Name)
			r.lacks(MissingPort, "service %s has no port %d", to.Name, port)
			return r
		}
		q = to.Ports[0] // Istio: the only port is meant
	}
	r.Cluster, r.detected = ClusterName(q.Number, t.Subset, to.Name), q.Detect
	said := of.Settings(q.Number, t.Subset, to.Self.Cluster)
	r.opaque = !q.CarriesHTTP()
	if to.Outside.OnLoopback() {
		r.Cluster = refusedCluster
		r.lacks(missingRoutable, "destination %s has an endpoint on loopback, which no route can lead to", to.Name)
	} else if to.Dynamic() && to.Name != h.Name && p.Protocol.IsHTTP() {
		r.lacks(MissingName, "destination %s is a wildcard host, so a request for a different host cannot be routed to it", to.Name)
	} else if !to.accepts(p, q, said, of) {
		if said.TLS.Encrypts() && q.TLS {
			r.Cluster = refusedCluster // a weighted route would otherwise send its share in plaintext
		}
		r.lacks(MissingProtocol, "port %d of service %s uses a different protocol than the route", port, to.Name)
	} else if _, ok := of.Subset(t.Subset); !ok {
		r.lacks(MissingSubset, "service %s has no subset %q", to.Name, t.Subset)
	} else {
		r.Said, r.retry = said, Destination{to, q, t.Subset, of}.retryTarget()
	}
	return r
}

// accepts reports whether the host's port to can take the traffic that a route has received on the port from.
func (h *Host) accepts(from, to mesh.Port, said rule.Settings, rules rule.Effective) bool {
	switch {
	case leavesTLSToApplication(to, said, rules):
		return from.TLS
	case to.Detect || to.Protocol.IsHTTP() == from.Protocol.IsHTTP():
		return true
	case !from.Protocol.IsHTTP():
		return false
	case said.TLS.Encrypts() && h.SkipsMTLS(said):
		return true
	}
	// A port that declares TLS must not get plaintext. With ISTIO_MUTUAL it is that of a gateway's server with the same mode.
	return !h.ClusterSet && !h.Global && (!to.TLS || demandsMeshTLS(said) && !h.Plain())
}

func demandsMeshTLS(said rule.Settings) bool {
	return said.TLS != nil && said.TLS.Mode == rule.SidecarTLS
}

// itself is where requests and connections go without a rule.
func itself(h *Host, p mesh.Port, rules rule.Effective) []Resolved {
	return []Resolved{{
		Cluster: ClusterName(p.Number, "", h.Name), Host: h, detected: p.Detect, Said: rules.Settings(p.Number, "", h.Self.Cluster),
		retry: Destination{h, p, "", rules}.retryTarget(),
	}}
}
