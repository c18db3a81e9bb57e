package telemetry

import (
	"context"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// This file presents the metrics as Kiali expects them: both ends of a call have the same labels.
//
// Kiali draws one edge for each set of labels, and reads mTLS only from the server's series. But another cluster's summary names
// no workloads, and a TCP server does not know its client's. In this view, the client's series stands in for those.

// A query selects the view with this HTTP header and value.
const ViewHeader, EdgeView = "X-Isthmus-View", "edges"

type key struct{}

// WithEdgeView selects the view. Only the context passes through the PromQL engine.
func WithEdgeView(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// HasEdgeView reports whether ctx comes from With.
func HasEdgeView(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// ApplyEdgeView changes a series that the cluster from has counted, and reports whether the view has it. servers is set if the query
// selects only the servers' series.
func ApplyEdgeView(s *traffic.Series, from, self mesh.ClusterName, servers bool) bool {
	switch {
	case s.Denial.Reason != "":
	case s.Reporter == traffic.Passing:
		return false
	case from != self:
		return s.Reporter == traffic.Destination && s.Source.Cluster != self
	case s.Reporter == traffic.Source:
		verified := s.Destination.Principal != "" && s.Destination.Cluster != ""
		if servers && verified && (s.Destination.Cluster != self || s.Protocol == mesh.TCP) {
			s.Reporter = traffic.Destination
		}
	case s.Protocol == mesh.TCP && s.Source.Workload == "" && s.Source.Principal != "":
		s.Source.Namespace = "" // Kiali ignores a client that has a namespace but no workload
		return s.Source.Cluster != self
	}
	return true
}
