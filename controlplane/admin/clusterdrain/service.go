package clusterdrain

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// This file has what only the drain of a single service needs.

// errAlone rejects a drain in a cluster without a federation.
var errAlone = hint.Wrap(hint.Code(errors.New("this cluster is in no federation, so its traffic has nowhere to go"), explain.CodeAlone),
	"join one with 'isthmus cluster join'")

// NotExported is the error for a service that cannot be drained because this cluster does not export it.
func NotExported(service mesh.ServiceName) error {
	err := status.Errorf(codes.FailedPrecondition, "service %s is not exported from this cluster", service)
	return hint.Wrap(hint.Code(err, "not_exported"),
		"select the cluster that the service is to leave, and export it there; 'isthmus service list' shows the exporters")
}

func exportOf(s *world.Snapshot, service mesh.ServiceName) (*mesh.Export, error) {
	switch local := s.Services.At(service); {
	case s.Trust == nil:
		return nil, errAlone
	case local == nil || local.Export == nil:
		return nil, NotExported(service)
	default:
		return local.Export, nil
	}
}

// describeExport returns what decides whether the objects of a service can be deleted.
func describeExport(s *world.Snapshot, name mesh.ServiceName, all []*adminrpc.DrainFlow, history time.Duration) *adminrpc.DrainedExport {
	// An importer may know an exporter that does not export to this cluster.
	knowsAnother := func(f *adminrpc.DrainFlow) bool {
		return len(f.GetTo()) > 0 || f.GetStays() == denied || f.GetStays() == bounded
	}
	out := &adminrpc.DrainedExport{Global: s.Global.At(name) != nil, HistorySeconds: history.Seconds()}
	out.LastExporter = !hasAlternative(build.Host(s, name.ClusterSetHost()), s.Trust.Self) && !slices.ContainsFunc(all, knowsAnother)
	for _, f := range analyze.LostPolicies(s, name) {
		out.LostPolicies = append(out.LostPolicies, f.Message)
	}
	for _, w := range cmp.Or(s.Backends.At(name), &mesh.Backends{}).Instances {
		for _, other := range cmp.Or(s.Serving.At(w.Name), &mesh.Serving{}).Services {
			if other.Name != name && other.Name.Namespace == name.Namespace && (other.Export == nil || !other.Export.Drained) {
				out.SharesPodsWith = union(out.SharesPodsWith, []string{other.Name.Name})
			}
		}
	}
	return out
}
