package admin

import (
	"context"
	"net/netip"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// Authorize says whether a workload of this cluster lets a caller in. It reads, and changes nothing.
func (s *meshServer) Authorize(ctx context.Context, r *adminpb.AuthorizeRequest) (*adminpb.AuthorizeResponse, error) {
	if s.config.Proxies == nil {
		return s.UnimplementedMeshServer.Authorize(ctx, r)
	}
	snapshot := s.config.State.Folded().Snapshot()
	address, _ := netip.ParseAddr(r.GetAddress())
	claims, err := claimsOf(r.GetClaims())
	if err != nil {
		return nil, err
	}
	check := explain.Check{
		Outside: r.GetOutside(), Claims: claims,
		Namespace: r.GetNamespace(), Account: r.GetAccount(), Cluster: mesh.ClusterName(r.GetCluster()), Address: address,
		To: r.GetWorkload(), In: namespaceOf(r.GetWorkloadNamespace()), Port: r.GetPort(), Path: r.GetPath(), Method: r.GetMethod(),
	}
	for _, h := range r.GetHeaders() {
		check.Headers = append(check.Headers, explain.Header{Name: h.GetName(), Value: h.GetValue()})
	}
	m := explain.Mesh{Snapshot: snapshot, Plan: s.config.Proxies.Plan().Step(snapshot)}
	ruled, err := explain.MayCall(m, check)
	if err != nil {
		return nil, asStatus(err)
	}
	out := wireRuling(ruled)
	if dry, err := explain.DryRun(m, check); err != nil { // the enforced verdict stands; without a workload, this one is unknown
		out.DryRun = &adminpb.AuthorizeResponse{Reason: err.Error()}
	} else if dry != nil {
		out.DryRun = wireRuling(dry)
	}
	return out, nil
}

func wireRuling(ruled *explain.Ruled) *adminpb.AuthorizeResponse {
	return &adminpb.AuthorizeResponse{
		Allowed: ruled.Allowed, Object: ruled.Origin.Object, Path: ruled.Origin.Path, File: ruled.Origin.File, Line: int32(ruled.Origin.Line),
		Reason: ruled.Reason, Caller: ruled.Caller, Workload: ruled.Workload.Name + "." + ruled.Workload.Namespace, Port: ruled.Port,
	}
}
