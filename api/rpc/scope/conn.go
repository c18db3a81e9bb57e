package scope

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

// Conn returns a connection whose responses contain only what the scope allows. For [All] it is conn itself.
func Conn(conn grpc.ClientConnInterface, s Scope) grpc.ClientConnInterface {
	if s.all {
		return conn
	}
	return scoped{conn, s}
}

type scoped struct {
	conn  grpc.ClientConnInterface
	scope Scope
}

var errUnfiltered = Denied("this data requires access to all namespaces")

// Invoke implements [grpc.ClientConnInterface].
func (c scoped) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	if !methods[method] {
		return errUnfiltered
	}
	checked, err := c.scope.check(request.(proto.Message))
	if err != nil {
		return err
	}
	if traces, ok := checked.(*adminpb.ListTracesRequest); ok && traces.GetNamespace() == "" {
		err = c.listTraces(ctx, method, traces, response.(*adminpb.ListTracesResponse))
	} else {
		err = c.conn.Invoke(ctx, method, checked, response, options...)
	}
	if err == nil && !(view{c.scope, checked}).filter(response.(proto.Message).ProtoReflect()) {
		proto.Reset(response.(proto.Message))
		err = status.Error(codes.NotFound, "")
	}
	return c.scope.failure(checked, err)
}

// listTraces merges the traces that reached a service of each namespace.
func (c scoped) listTraces(ctx context.Context, method string, request *adminpb.ListTracesRequest, out *adminpb.ListTracesResponse) error {
	seen := map[string]bool{}
	for _, namespace := range c.scope.Namespaces() {
		one, part := proto.CloneOf(request), &adminpb.ListTracesResponse{}
		one.Namespace = namespace
		if err := c.conn.Invoke(ctx, method, one, part); err != nil {
			return err
		}
		out.TracingOff, out.RootNamespace = part.GetTracingOff(), part.GetRootNamespace()
		for _, t := range part.GetTraces() {
			if !seen[t.GetId()] {
				seen[t.GetId()] = true
				out.Traces = append(out.Traces, t)
			}
		}
	}
	slices.SortFunc(out.Traces, func(a, b *adminpb.Trace) int { return cmp.Compare(b.GetRoot().GetStartNs(), a.GetRoot().GetStartNs()) })
	if limit := int(request.GetLimit()); limit > 0 {
		out.Traces = out.Traces[:min(limit, len(out.Traces))]
	}
	return nil
}

// check denies a request that names another namespace, and returns the request to send.
func (s Scope) check(request proto.Message) (proto.Message, error) {
	var named []string
	if r, ok := request.(interface{ GetNamespace() string }); ok {
		named = append(named, r.GetNamespace())
	}
	if r, ok := request.(interface {
		GetChanges() []*adminpb.ExplainChange
	}); ok {
		// A change in words can name anything. A draft is made from an object that has passed the filter.
		if slices.ContainsFunc(r.GetChanges(), func(c *adminpb.ExplainChange) bool { return len(c.GetYaml()) == 0 }) {
			return nil, errUnfiltered
		}
	}
	switch r := request.(type) {
	case *adminpb.ApplyRequest:
		if !r.GetDryRun() {
			return nil, errUnfiltered
		}
	case *adminpb.TapRequest:
		f := r.GetFilter()
		named = append(named, f.GetEither().GetNamespace(), f.GetFrom().GetNamespace(), f.GetTo().GetNamespace())
		if f.GetFrom().GetName() != "" && f.GetFrom().GetNamespace() == "" {
			return nil, status.Error(codes.InvalidArgument, "the client needs its namespace: use NAME.NAMESPACE")
		}
	case *adminpb.QueryRequest:
		expression, err := s.PromQL(r.GetExpression())
		r = proto.CloneOf(r)
		r.Expression = expression
		return r, err
	}
	for _, namespace := range named {
		if namespace != "" && !s.Allows(namespace) {
			return nil, s.Require(namespace)
		}
	}
	return request, nil
}

// failure removes other namespaces from an error. What is hidden and what does not exist get the same error.
func (s Scope) failure(request proto.Message, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	code := status.Code(err)
	_, explains := request.(*adminpb.ExplainRequest) // its errors suggest similar names
	if code == codes.NotFound || explains && code != codes.Unavailable && code != codes.DeadlineExceeded {
		return status.Error(codes.NotFound, "not found in the namespaces that you may see")
	}
	var out error = statusError{code, s.Redact(status.Convert(err).Message())}
	if name := hint.CodeOf(err); name != "" {
		out = hint.Code(out, name)
	}
	if fix := hint.Of(err); strings.TrimSpace(fix) != "" {
		out = hint.Wrap(out, s.Redact(fix))
	}
	return out
}

// NewStream implements [grpc.ClientConnInterface].
func (c scoped) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if !methods[method] {
		return nil, errUnfiltered
	}
	inner, err := c.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, c.scope.failure(nil, err)
	}
	return &stream{ClientStream: inner, view: view{Scope: c.scope}}, nil
}

type stream struct {
	grpc.ClientStream
	view view
}

// SendMsg implements [grpc.ClientStream].
func (s *stream) SendMsg(request any) (err error) {
	if s.view.request, err = s.view.check(request.(proto.Message)); err != nil {
		return err
	}
	return s.ClientStream.SendMsg(s.view.request)
}

// RecvMsg implements [grpc.ClientStream]. It skips hidden messages.
func (s *stream) RecvMsg(response any) error {
	m := response.(proto.Message)
	for {
		if err := s.ClientStream.RecvMsg(m); err != nil {
			return s.view.failure(s.view.request, err)
		}
		if s.view.filter(m.ProtoReflect()) {
			return nil
		}
		proto.Reset(m)
	}
}
