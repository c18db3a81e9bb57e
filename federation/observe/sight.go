// Package observe decides what clusters tell each other of the calls between them: who may see what, how often it is told, and
// how that is written and read. It is pure; package stream carries it.
//
//	sight.go   which services and callers a viewer sees     lease.go  how often, within a budget for all
//	digest.go  what is told, encoded                        read.go   what of it is taken
//	used.go    what clients have seen of services elsewhere, both ends
//	tally.go   what has been counted, since when     pulse.go  how a cluster is, which all are told
package observe

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// Names are the services of a catalogue in its order. Both sides of a stream have them, so a digest says places.
type Names struct {
	list []mesh.ServiceName
	// numbering tells lists apart: a catalogue has another version whenever a pod is ready, and the same names.
	numbering uint32
}

// NamesOf numbers the services of a catalogue, which are sorted.
func NamesOf(services []mesh.ServiceName) Names {
	sum := fnv.New32a()
	for _, s := range services {
		sum.Write(binary.AppendUvarint(nil, uint64(len(s.Namespace))))
		sum.Write([]byte(s.Namespace + "/" + s.Name + "\n"))
	}
	return Names{list: services, numbering: sum.Sum32()}
}

// Same tells whether two lists are the same.
func (n Names) Same(o Names) bool { return n.numbering == o.numbering }

func (n *Names) place(s mesh.ServiceName) (int, bool) {
	return slices.BinarySearchFunc(n.list, s, func(a, b mesh.ServiceName) int {
		switch {
		case a.Less(b):
			return -1
		case b.Less(a):
			return 1
		}
		return 0
	})
}

// Exporter is what says who may see what of a cluster.
type Exporter struct {
	// Self is the cluster as the federation document has it.
	Self *mesh.Member
	// Services are all of the cluster's.
	Services immutable.Map[mesh.ServiceName, mesh.Service]
	// Observers are the grants in force.
	Observers []*mesh.Observers
	// Catalogue is what it exports.
	Catalogue Names
}

// sight is how much a viewer may see of a service.
type sight byte

const (
	hidden  sight = iota
	offered       // all that its servers have counted, and of the callers the viewer alone
	granted       // the same by an ObserverGrant, so also if it is not exported to the viewer
	open          // all callers, too
	named         // and the callers' workloads, which a grant for traces already reveals
)

// CallSight is how much a viewer may see of a single call.
type CallSight byte

// The values of CallSight.
const (
	Hidden  CallSight = iota
	Outline           // between whom, when, how it ended
	Whole             // what was asked for, too
)

// SeesCall tells how much a viewer may see of a call that this cluster's proxies saw, from one cluster to another; namespace is that of the
// end which is here. What its own workloads made or received it may see in outline, and all that an ObserverGrant with traces lets it.
func (e *Exporter) SeesCall(viewer, from, to mesh.ClusterName, namespace string) CallSight {
	for _, o := range e.Observers {
		if o.Traces && o.See(viewer, namespace) {
			return Whole
		}
	}
	if viewer != "" && (from == viewer || to == viewer) {
		return Outline
	}
	return Hidden
}

// sees tells how much a viewer may see of a service. It is the one place that decides it.
func (e *Exporter) sees(viewer mesh.ClusterName, name mesh.ServiceName) sight {
	s := e.Services.At(name)
	if s == nil {
		return hidden // whoever calls says what, and can say anything
	}
	seen := hidden
	if _, listed := e.Catalogue.place(name); listed && e.Self.Exports(s) && mesh.Admits(s.Export.To, viewer) {
		seen = offered
	}
	traces := false
	for _, o := range e.Observers {
		if !o.See(viewer, name.Namespace) {
			continue
		}
		seen, traces = max(seen, granted), traces || o.Traces
		if o.Callers {
			seen = open
		}
	}
	if seen == open && traces {
		return named
	}
	return seen
}

// usedBy is what clients here have seen of a viewer's own services. Of those of other clusters it is told nothing, whatever it is granted:
// their clusters are, and for who looks at the whole federation it would take three times as many bytes as all the rest.
func (m *Moment) usedBy(viewer mesh.ClusterName) []Used {
	begin, _ := slices.BinarySearchFunc(m.Used, viewer, func(u Used, c mesh.ClusterName) int { return cmp.Compare(u.Cluster, c) })
	end := begin
	for end < len(m.Used) && m.Used[end].Cluster == viewer {
		end++
	}
	return m.Used[begin:end]
}

// Traced are the namespaces of which a viewer sees whole calls; "*": all.
func (e *Exporter) Traced(viewer mesh.ClusterName) (namespaces []string) {
	for _, o := range e.Observers {
		if o.Traces && slices.Contains(o.Clusters, viewer) {
			namespaces = append(namespaces, o.Namespaces...)
		}
	}
	return namespaces
}
