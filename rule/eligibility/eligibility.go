// Package eligibility decides whether an exporter may take a client's traffic. The ranking of endpoints, retries, EndpointSlices,
// drain previews and explanations all read its verdicts. It is pure.
package eligibility

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/admission"
)

// Exporter is one cluster that serves a destination.
type Exporter struct {
	*mesh.Exporter
	// Backends are the pods of the client's own cluster, and nil for another one.
	Backends   *mesh.Backends
	HasGateway bool
	Policies   *admission.Summary
	// Distance orders the exporters while none is drained, lowest first.
	Distance int
	// Port is the number under which the pods serve the query's port. It differs for a service that a backend falls back on.
	Port uint32
	// Meshed is set if a DestinationRule demands mTLS up to the pod. It reports whether a local pod has that.
	Meshed func(*mesh.Workload) bool
	// HasBridge is set if the client can use Istio's east-west gateway in that cluster.
	HasBridge bool
}

// Subset reports whether a destination selects an endpoint. The nil Subset selects all.
type Subset func(cluster mesh.ClusterName, at mesh.Locality, labels map[string]string) bool

// Query describes a client and its destination.
type Query struct {
	// Client is a SPIFFE ID without the scheme.
	Client string
	// Edge is set for clients without a sidecar, and Plaintext if a DestinationRule turns mTLS off.
	Edge, Plaintext bool
	Port            uint32
	Subset          Subset
	Limits          mesh.Boundaries
}

// Reason says why an exporter gets no traffic.
type Reason uint8

// The reasons, in the order of their precedence.
const (
	None Reason = iota
	Boundary
	NoGateway
	Withdrawn
	PortNotServed
	NeedsSidecar
	NeedsMTLS
)

// Verdict is the result for one exporter.
type Verdict struct {
	Cluster mesh.ClusterName
	// Ready is the result of [Ready], or 0 if something other than a boundary excludes the exporter.
	Ready    int
	Excluded Reason
	// Lost, Drained and MayDeny each make the exporter a last resort. MayDeny is set if a drain would move the client there,
	// and its policies may deny a request that the drained cluster allows.
	Lost, Drained, MayDeny bool
	// By names the boundary, or else those policies.
	By string
}

// Usable reports whether the exporter can take traffic, if only as a last resort.
func (v Verdict) Usable() bool { return v.Excluded == None && v.Ready > 0 }

// LastResort reports whether the exporter takes traffic only when no preferred one responds.
func (v Verdict) LastResort() bool { return v.Lost || v.Drained || v.MayDeny }

// Preferred reports whether the exporter takes traffic before a drained one.
func (v Verdict) Preferred() bool { return v.Usable() && !v.LastResort() }

// Judge returns a verdict for each exporter, in order. It needs all of them, because a drained one affects the others.
func Judge(all []Exporter, q Query) []Verdict {
	out := make([]Verdict, len(all))
	for i, e := range all {
		v := Verdict{Cluster: e.Cluster, Excluded: q.excludes(e), Lost: e.Lost, Drained: e.Drained}
		if v.Excluded == None {
			v.Ready = Ready(e, q.Subset)
		}
		for k := 0; k < len(all) && e.Policies != nil && !v.MayDeny; k++ {
			if from := all[k]; from.Drained && k != i && from.Distance <= e.Distance {
				v.By = admission.Denies(from.Policies, e.Policies, q.Client)
				v.MayDeny = v.By != ""
			}
		}
		if by := q.Limits.Excludes(string(e.Cluster), e.Region); by != "" {
			v.Excluded, v.By = Boundary, by
		}
		out[i] = v
	}
	return out
}

func (q Query) excludes(e Exporter) Reason {
	switch remote := e.Local == nil; {
	case remote && !e.HasGateway:
		return NoGateway
	case remote && e.Withdrawn:
		return Withdrawn
	case !slices.Contains(e.Ports, q.Port):
		return PortNotServed
	case remote && q.Edge && !e.Remote.AcceptsEdge():
		return NeedsSidecar
	case remote && q.Plaintext:
		return NeedsMTLS
	}
	return None
}

// Several is the result of [Ready] for two or more endpoints.
const Several = 2

// Ready counts the pods or slots of a subset that serve the exporter's port, up to [Several].
func Ready(e Exporter, subset Subset) (n int) {
	count := func(serves bool, zone string, labels map[string]string) {
		if serves && (subset == nil || subset(e.Cluster, mesh.Locality{Region: e.Region, Zone: zone}, labels)) {
			n++
		}
	}
	for i := 0; e.Remote != nil && i < len(e.Remote.Slots) && n < Several; i++ {
		slot := &e.Remote.Slots[i]
		count(slot.Healthy > 0 && !slices.Contains(slot.Down, e.Port) && Reaches(*slot, e.HasBridge, e.Meshed != nil), slot.Zone, slot.Labels)
	}
	if e.Local == nil || e.Backends == nil {
		return n
	}
	port, ok := e.Local.Port(e.Port)
	for i := 0; ok && i < len(e.Backends.Instances) && n < Several; i++ {
		w := e.Backends.Instances[i]
		target := w.TargetPort(port)
		count(target != 0 && w.Serves(target) && w.Address.IsValid() && (e.Meshed == nil || e.Meshed(w)), w.Zone, w.Labels)
	}
	return n
}

// Reaches reports whether a client has a path to a slot. onlyMeshed demands mTLS up to the pod.
func Reaches(slot mesh.Slot, hasBridge, onlyMeshed bool) bool {
	if admission.IstioBridged(slot) {
		return hasBridge
	}
	return !onlyMeshed || !slot.Edge
}

// SpansZones reports whether a cluster has ready pods in several zones. b may be nil.
func SpansZones(b *mesh.Backends) bool {
	if b == nil {
		return false
	}
	first := slices.IndexFunc(b.Instances, func(w *mesh.Workload) bool { return w.Ready })
	return slices.ContainsFunc(b.Instances, func(w *mesh.Workload) bool { return w.Ready && w.Zone != b.Instances[first].Zone })
}
