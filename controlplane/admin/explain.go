package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Explain says what becomes of a call, now or after changes, or what became of it. It reads, and changes nothing.
func (s *meshServer) Explain(ctx context.Context, request *adminpb.ExplainRequest) (*adminpb.ExplainResponse, error) {
	if s.config.Proxies == nil {
		return s.UnimplementedMeshServer.Explain(ctx, request)
	}
	m, err := s.config.moment(request)
	if err != nil {
		return nil, err
	}
	var after explain.Mesh
	switch {
	case m.then == nil:
		_, after, err = s.changed(ctx, request.GetChanges(), request.GetNamespace())
	case len(request.GetChanges()) > 0:
		err = hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, "hypothetical changes cannot be applied to a past time"), explain.CodeGrammar), "omit either the past time or the hypothetical changes")
	default:
		after = explain.Mesh{Snapshot: m.snapshot, Plan: s.config.Proxies.Plan().Step(m.snapshot)}
	}
	if err != nil {
		return nil, err
	}
	call := callOf(request)
	if call.Claims, err = claimsOf(request.GetClaims()); err != nil {
		return nil, err
	}
	answer, err := explain.Explain(after, call)
	if err != nil {
		return nil, asStatus(err)
	}
	out := wireAnswer(answer)
	if len(request.GetChanges()) == 0 { // else it is about what would be
		m.snapshot = after.Snapshot
		s.warnOfLost(m, out)
		if !answer.Chosen { // metrics do not tell pods apart
			m.measure(answer, out)
		}
		if m.then == nil {
			s.ejected(ctx, answer, out)
			s.noteUnloaded(answer, out)
		}
	}
	return out, nil
}

// PreviewRoute explains a request that one route handles, before and after changes. It changes nothing.
func (s *meshServer) PreviewRoute(ctx context.Context, r *adminrpc.PreviewRouteRequest) (*adminrpc.PreviewRouteResponse, error) {
	if s.config.Proxies == nil {
		return s.UnimplementedMeshServer.PreviewRoute(ctx, r)
	}
	before, after, err := s.changed(ctx, r.GetChanges(), r.GetNamespace())
	if err != nil {
		return nil, err
	}
	object := mesh.ObjectName{Kind: r.GetKind(), Namespace: namespaceOf(r.GetNamespace()), Name: r.GetName()}
	given := explain.Call{From: r.GetFrom(), Host: r.GetHost(), Port: r.GetPort(), Path: r.GetPath()}
	call, now, err := explain.Sample(before, object, r.GetRoute(), given)
	if err != nil {
		return nil, asStatus(err)
	}
	then, err := explain.Explain(after, call)
	if err != nil {
		return nil, asStatus(err)
	}
	out := &adminrpc.PreviewRouteResponse{
		From: now.From.Name + "." + now.From.Namespace, Gateway: now.Outside != "", Host: string(now.Host),
		Now: wireAnswer(now).GetShares(), Then: wireAnswer(then).GetShares(),
	}
	if path, _, _ := strings.Cut(call.Path, "?"); len(now.Routes) > 0 { // a connection has no request
		out.Request = call.Method + " " + path
	}
	return out, nil
}

// changed is the mesh as it is, and as it would be.
func (s *meshServer) changed(ctx context.Context, wire []*adminpb.ExplainChange, namespace string) (before, after explain.Mesh, err error) {
	changes, err := changesOf(wire)
	if err != nil {
		return before, after, asStatus(err)
	}
	return s.simulate(ctx, changes, namespace)
}

func (s *meshServer) simulate(ctx context.Context, changes []explain.Change, namespace string) (before, after explain.Mesh, err error) {
	state, plan := s.config.State.Folded(), s.config.Proxies.Plan()
	objects, err := s.stored(ctx, explain.Objects(changes))
	if err != nil {
		return before, after, err
	}
	next, err := explain.Apply(state, changes, objects, namespaceOf(namespace))
	if err != nil {
		return before, after, asStatus(err)
	}
	plan = plan.Step(state.Snapshot())
	return explain.Mesh{Snapshot: state.Snapshot(), Plan: plan}, explain.Mesh{Snapshot: next.Snapshot(), Plan: plan.Step(next.Snapshot())}, nil
}

// asStatus gives an error about the question the code that says so.
func asStatus(err error) error {
	code := codes.Internal
	switch hint.CodeOf(err) {
	case explain.CodeNoWorkload, explain.CodeNoHost, explain.CodeNoObject:
		code = codes.NotFound
	case explain.CodeGrammar, explain.CodeRefused:
		code = codes.InvalidArgument
	case explain.CodeAlone:
		code = codes.FailedPrecondition
	}
	return hint.Wrap(hint.Code(status.Error(code, err.Error()), hint.CodeOf(err)), hint.Of(err))
}

func changesOf(all []*adminpb.ExplainChange) ([]explain.Change, error) {
	var out []explain.Change
	for _, c := range all {
		change, err := explain.ParseChange(c.GetText())
		if err != nil {
			return nil, err
		}
		change.Content = c.GetYaml()
		out = append(out, change)
	}
	return out, nil
}

// stored gives those of some objects that are in the registry.
func (s *meshServer) stored(ctx context.Context, names []mesh.ObjectName) (map[mesh.ObjectName]config.Object, error) {
	out := map[mesh.ObjectName]config.Object{}
	for _, name := range names {
		o, err := s.config.Registry.Get(ctx, name)
		if errors.Is(err, config.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		out[name] = o.Object()
	}
	return out, nil
}

// claimsOf reads those of a token; nil for none.
func claimsOf(text string) (map[string]any, error) {
	var out map[string]any
	if text == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &out); err != nil || out == nil {
		return nil, asStatus(hint.Code(errors.New("the JWT claims are not a JSON object"), explain.CodeGrammar))
	}
	return out, nil
}

func callOf(r *adminpb.ExplainRequest) explain.Call {
	call := explain.Call{
		From: r.GetFrom(), Namespace: namespaceOf(r.GetNamespace()), Account: r.GetAccount(), Host: r.GetHost(), Port: r.GetPort(),
		Path: r.GetPath(), Method: r.GetMethod(), Enters: true,
	}
	for _, h := range r.GetHeaders() {
		call.Headers = append(call.Headers, explain.Header{Name: h.GetName(), Value: h.GetValue()})
	}
	return call
}

func wireAnswer(a *explain.Answer) *adminpb.ExplainResponse {
	out := &adminpb.ExplainResponse{From: cmp.Or(a.Outside, a.From.Name+"."+a.From.Namespace), Host: string(a.Host), Port: a.Port, Path: a.Path, Verdict: string(a.Verdict)}
	for _, s := range a.Steps {
		step := &adminpb.ExplainStep{Step: string(s.Step), Decision: s.Decision, Reason: s.Reason,
			Object: s.Origin.Object, Path: s.Origin.Path, File: s.Origin.File, Line: int32(s.Origin.Line)}
		for _, r := range s.Rejected {
			step.Rejected = append(step.Rejected, &adminpb.ExplainRejected{Object: r.Object, Reason: r.Reason})
		}
		out.Steps = append(out.Steps, step)
	}
	for _, s := range a.Shares {
		share := &adminpb.ExplainShare{Cluster: string(s.Cluster), Zone: s.Zone, Subset: s.Subset, Host: string(s.Host), Predicted: s.Predicted, Chosen: a.Chosen}
		for _, e := range s.Endpoints {
			share.Endpoints = append(share.Endpoints, &adminpb.ExplainEndpoint{
				Name: e.Name, Healthy: e.Healthy, Weight: e.Weight, Priority: e.Priority, Excluded: e.Excluded, Idle: e.Idle,
			})
		}
		out.Shares = append(out.Shares, share)
	}
	return out
}
