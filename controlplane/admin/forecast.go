package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/admin/inspection"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Forecast says where the calls of now would go after changes. It reads, and changes nothing.
func (s *meshServer) Forecast(ctx context.Context, r *adminpb.ForecastRequest) (*adminpb.ForecastResponse, error) {
	if s.config.Proxies == nil {
		return s.UnimplementedMeshServer.Forecast(ctx, r)
	}
	window, err := s.window(r.GetWindowMs())
	if err != nil {
		return nil, err
	}
	if len(r.GetChanges()) == 0 {
		return nil, hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, "no change was given to simulate"), explain.CodeGrammar), "specify a change: cluster:NAME=drained, "+explain.Grammar)
	}
	changes, err := changesOf(r.GetChanges())
	if err != nil {
		return nil, asStatus(err)
	}
	var files []explain.Change
	for i := range changes {
		if changes[i].Kind == explain.File {
			changes[i].Enforce = true
			files = append(files, changes[i])
		}
	}
	before, after, err := s.simulate(ctx, changes, r.GetNamespace())
	if err != nil {
		return nil, err
	}
	if before.Snapshot.Trust == nil {
		return nil, hint.Code(status.Error(codes.FailedPrecondition, "this cluster has not joined a federation"), explain.CodeAlone)
	}
	apart, now := s.look(ctx, &moment{}), time.Now()
	seen := stat.Seen{Now: now, Window: s.config.Telemetry.Traffic.Window(now, window), Apart: apart}
	f := forecast.Of(before, after, seen.Window)
	answers := answered(seen)
	out := &adminpb.ForecastResponse{Rest: uint32(f.Rest)}
	for _, e := range f.Edges {
		out.Edges = append(out.Edges, &adminpb.ForecastEdge{Namespace: e.Namespace, Workload: e.Workload, Host: string(e.Host), Cluster: string(e.Cluster), Before: e.Before, After: e.After,
			OpenBefore: e.OpenBefore, OpenAfter: e.OpenAfter})
	}
	for _, c := range f.Clusters {
		out.Clusters = append(out.Clusters, &adminpb.ForecastCluster{Name: string(c.Name), Before: c.Before, After: c.After, Factor: c.Factor(answers[c.Name])})
	}
	for _, h := range f.Unserved {
		out.Unserved = append(out.Unserved, string(h))
	}
	for _, c := range f.Refused {
		out.Refused = append(out.Refused, &adminpb.ForecastRefused{Namespace: c.Namespace, Workload: c.Workload, Host: string(c.Host), Reason: c.Reason})
	}
	if len(files) == 0 || s.config.Inspection == nil {
		return out, nil
	}
	out.Access, err = s.config.Inspection.Preview(ctx, inspection.Proposal{
		Before: before, After: after, Files: files, Namespace: namespaceOf(r.GetNamespace()),
		Window: time.Duration(r.GetWindowMs()) * time.Millisecond,
	})
	if err != nil {
		return nil, asStatus(err)
	}
	out.Access.OnlyPolicies = out.Access.OnlyPolicies && len(files) == len(changes)
	return out, nil
}

// answered is what each cluster answers, of all callers, per second. One that has not told for a while is not there.
func answered(seen stat.Seen) map[mesh.ClusterName]float64 {
	out := map[mesh.ClusterName]float64{}
	for _, row := range stat.Of(seen, stat.Clusters, nil) {
		if row.Calls != nil && row.State == stat.Fresh {
			out[row.Cluster] = float64(row.Calls.Number) / max(1, seen.Window.Span.Seconds())
		}
	}
	return out
}
