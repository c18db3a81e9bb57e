package dashboard

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

// readTarget returns the CLI flags that select this control plane. It works while the control plane is down.
func readTarget(_ context.Context, c clients, _ ask) (any, error) {
	return append([]string{}, c.target...), nil
}

func readMembers(ctx context.Context, c clients, _ ask) (any, error) {
	list, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if status.Code(err) == codes.FailedPrecondition { // the cluster has not joined a federation
		return view.Members{Clusters: []view.MemberState{}, Target: c.target}, nil
	} else if err != nil {
		return nil, err
	}
	out := view.Members{Clusters: []view.MemberState{}, Target: c.target}
	for _, m := range list.GetClusters() {
		one := view.MemberState{Name: m.GetName(), State: m.GetState(), Drained: m.GetDrained()}
		one.Condition, one.Health = view.ConditionOf(m)
		if s := m.GetPulse().GetServices(); s != nil {
			one.Services = new(s.GetWell() + s.GetFailing() + s.GetUnanswered())
		}
		out.Clusters = append(out.Clusters, one)
	}
	slices.SortFunc(out.Clusters, func(a, b view.MemberState) int { return strings.Compare(a.Name, b.Name) })
	// A failure here must not suppress the banner of a lost cluster. The Trust page shows the error.
	if trust, err := c.trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{}); err == nil && trust.GetPhase() != "idle" {
		out.Rotation = trust.GetPhase()
	}
	return out, nil
}
