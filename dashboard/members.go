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

// members is what every page needs to know about the federation: banners, cluster states and cluster colours come from it.
// It has no ages or rates, so it is sent again only when a state changes.
type members struct {
	Clusters []member `json:"clusters"` // sorted by name
	// Rotation is the phase of the root CA rotation in progress, or empty.
	Rotation string `json:"rotation"`
	// Target is the CLI flags that select this control plane.
	Target []string `json:"target"`
}

type member struct {
	Name  string `json:"name"`
	State string `json:"state"` // as in isthmus cluster list
	// Condition is State as pages name it.
	Condition string      `json:"condition"`
	Health    view.Health `json:"health"`
	Drained   bool        `json:"drained"`
	// Services is the number of services with endpoints, visible to this cluster or not. It is null until the member reports it.
	Services *uint32 `json:"services"`
}

func readMembers(ctx context.Context, c clients, _ ask) (any, error) {
	list, err := c.federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if status.Code(err) == codes.FailedPrecondition { // the cluster has not joined a federation
		return members{Clusters: []member{}, Target: c.target}, nil
	} else if err != nil {
		return nil, err
	}
	out := members{Clusters: []member{}, Target: c.target}
	for _, m := range list.GetClusters() {
		one := member{Name: m.GetName(), State: m.GetState(), Drained: m.GetDrained()}
		one.Condition, one.Health = view.ConditionOf(m)
		if s := m.GetPulse().GetServices(); s != nil {
			one.Services = new(s.GetWell() + s.GetFailing() + s.GetUnanswered())
		}
		out.Clusters = append(out.Clusters, one)
	}
	slices.SortFunc(out.Clusters, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
	// A failure here must not suppress the banner of a lost cluster. The Trust page shows the error.
	if trust, err := c.trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{}); err == nil && trust.GetPhase() != "idle" {
		out.Rotation = trust.GetPhase()
	}
	return out, nil
}
