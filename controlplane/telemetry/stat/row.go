package stat

import (
	"cmp"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Kind is by what calls are added up: where they went.
type Kind string

// The values of Kind.
const (
	Services  Kind = "service"
	Workloads Kind = "workload"
	Clusters  Kind = "cluster"
	Rules     Kind = "route"   // which [Routes] is about
	Passings  Kind = "gateway" // which [Gateways] is about
)

// Subject is what a row is about. One that runs in several clusters has a row for each.
type Subject struct {
	Namespace, Name string
	// Cluster is empty where no server was found, or one outside of the mesh.
	Cluster mesh.ClusterName
}

// State tells how old a row is.
type State string

// The values of State.
const (
	Fresh State = "fresh"
	Stale State = "stale" // not heard for longer than [Slack]
	// Unknown is what nobody has told anything about.
	Unknown State = "unknown"
)

// Row is what is known of the calls for one subject.
type Row struct {
	Subject
	// Calls is the sum of [Edge.Calls], or nil while it is unknown.
	Calls *health.Calls
	// Callers and Servers tell whose counts are in Calls.
	Callers, Servers bool
	Age              time.Duration
	State            State
	// Denials are the calls that a proxy denied; nil if none were reported.
	Denials DenialSum
}

// Of adds up calls. A routed call counts for the requested service and for its backend.
// There is also a row for each of known, which has no calls perhaps. The order is that of names.
func Of(s Seen, kind Kind, known []Subject) []Row {
	rows := map[Subject]*Row{}
	level := ByCluster // which both ends always know
	switch kind {
	case Workloads:
		level = ByWorkload
	case Services:
		s.backends = func(Service) bool { return true }
	}
	for e := range join(s, andBackends(s.Window.Rows(), s.backends), level) {
		subject := kind.subject(e)
		if subject.Name == "" && (kind == Workloads || e.Denials != nil && e.counted().Number == 0) {
			continue
		}
		row := rows[subject]
		if row == nil {
			row = &Row{Subject: subject, Calls: &health.Calls{}}
			rows[subject] = row
		}
		row.Calls.Add(new(e.Calls()))
		row.Denials = row.Denials.merge(e.Denials)
		row.Callers, row.Servers = row.Callers || !e.ByServers, row.Servers || e.ByServers
		row.Age = max(row.Age, e.Age)
		if e.Stale {
			row.State = Stale
		}
	}
	for _, subject := range known {
		if rows[subject] == nil {
			row := &Row{Subject: subject}
			if age, stale, heard := s.age(subject.Cluster); heard {
				row.Calls, row.Servers, row.Age = &health.Calls{}, true, age
				if stale {
					row.State = Stale
				}
			}
			rows[subject] = row
		}
	}
	out := make([]Row, 0, len(rows))
	for _, row := range rows {
		switch {
		case row.Calls == nil:
			row.State = Unknown
		case row.State == "":
			row.State = Fresh
		}
		out = append(out, *row)
	}
	slices.SortFunc(out, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Cluster, b.Cluster))
	})
	return out
}

// subject is what an edge leads to.
func (k Kind) subject(e *Edge) Subject {
	to := e.Destination
	switch k {
	case Workloads:
		return Subject{to.Namespace, to.Workload, to.Cluster}
	case Clusters:
		return Subject{Name: string(to.Cluster), Cluster: to.Cluster}
	}
	return Subject{e.Service.Namespace, e.Service.Name, to.Cluster}
}
