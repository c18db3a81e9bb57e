package admin

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// mostShares are explained of one service, of the busiest callers.
	mostShares = 10
	// mostCompared are the calls of the whole mesh that Analyze compares with what they should be; each takes some milliseconds.
	mostCompared = 50
	// WasBefore is for how long before the counted calls it has to be known how things were: health and counts are told with a delay.
	WasBefore = 15 * time.Second
)

// ListShares says where the calls for a service go, beside where they should.
func (s *meshServer) ListShares(ctx context.Context, r *adminpb.ListSharesRequest) (*adminpb.ListSharesResponse, error) {
	m, ok := s.config.now()
	if !ok {
		return s.UnimplementedMeshServer.ListShares(ctx, r)
	}
	if m.Snapshot.Trust == nil {
		return &adminpb.ListSharesResponse{}, nil // alone it serves no proxies
	}
	name := mesh.ServiceName{Namespace: namespaceOf(r.GetNamespace()), Name: r.GetName()}
	if m.Snapshot.Services.At(name) == nil && m.Snapshot.Imports.At(name) == nil {
		return nil, hint.Wrap(hint.Code(status.Errorf(codes.NotFound, "service %s not found in this cluster", name), "not_found"), "list the services with isthmus service list -A")
	}
	calls := slices.DeleteFunc(forecast.Busiest(s.config.Telemetry.Traffic.Window(time.Now(), usualWindow), m.Snapshot.Trust.Self), func(c forecast.Calls) bool {
		of, _ := mesh.ServiceOf(c.Host)
		return of != name
	})
	out := &adminpb.ListSharesResponse{}
	for _, c := range calls[:min(len(calls), mostShares)] {
		q, there := c.Question(m)
		if !there {
			continue // the caller has gone since
		}
		answer, err := explain.Explain(m, q)
		if hint.CodeOf(err) == explain.CodeNoHost {
			continue // a headless Service has lost its last pod
		} else if err != nil {
			return nil, asStatus(err)
		}
		if answer.Chosen && c.Host == name.ClusterSetHost() { // connections to local pods count under the local name
			answer.Shares = slices.DeleteFunc(answer.Shares, func(s explain.Share) bool { return s.Cluster == m.Snapshot.Trust.Self })
		}
		one := &adminpb.Shares{Namespace: c.Namespace, Workload: c.Workload, Host: string(c.Host), Number: c.Number, Answer: wireAnswer(answer)}
		(&moment{snapshot: m.Snapshot, traffic: s.config.Telemetry.Traffic}).measure(answer, one.Answer)
		s.ejected(ctx, answer, one.Answer)
		one.Findings = wireFindings(s.config.elsewhere(m, []forecast.Calls{c}))
		out.Calls = append(out.Calls, one)
	}
	return out, nil
}

// now is the mesh as proxies are served it; ok is false where calls are not counted or not explained.
func (c *Config) now() (m explain.Mesh, ok bool) {
	if c.Proxies == nil || c.Telemetry.Traffic == nil {
		return m, false
	}
	s := c.State.Folded().Snapshot()
	return explain.Mesh{Snapshot: s, Plan: c.Proxies.Plan().Step(s)}, true
}

// elsewhere are findings about calls that do not go where they should.
func (c *Config) elsewhere(m explain.Mesh, calls []forecast.Calls) []mesh.Finding {
	if c.Telemetry.Past == nil {
		return nil
	}
	before, known := c.Telemetry.Past.Since(time.Now().Add(-usualWindow - WasBefore))
	if !known {
		return nil // the control plane has just started, or all is changing
	}
	var planned []explain.Mesh // what was served then is worked out when it is asked for, once for all calls
	earlier := func(yield func(explain.Mesh) bool) {
		for i, s := range before {
			if i == len(planned) {
				planned = append(planned, explain.Mesh{Snapshot: s, Plan: m.Plan.Step(s)})
			}
			if !yield(planned[i]) {
				return
			}
		}
	}
	var out []mesh.Finding
	for _, g := range forecast.Gaps(m, earlier, calls) {
		out = append(out, g.Finding())
	}
	return out
}

// misled are those of the busiest calls of this cluster.
func (c *Config) misled() []mesh.Finding {
	m, ok := c.now()
	if !ok || m.Snapshot.Trust == nil {
		return nil
	}
	calls := forecast.Busiest(c.Telemetry.Traffic.Window(time.Now(), usualWindow), m.Snapshot.Trust.Self)
	return c.elsewhere(m, calls[:min(len(calls), mostCompared)])
}
