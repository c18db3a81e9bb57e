package scope

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// Conn returns a connection whose responses contain only what the scope allows, and which changes nothing. For [All] it is conn itself.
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

// Invoke implements [grpc.ClientConnInterface].
func (c scoped) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	s, into := c.scope, response.(proto.Message)
	if !adminrpc.ReadOnly(method, request) {
		s = Scope{}
	}
	filtered, err := s.unary(method, request.(proto.Message), func(checked proto.Message) (proto.Message, error) {
		out := into.ProtoReflect().New().Interface()
		return out, c.conn.Invoke(ctx, method, checked, out, options...)
	})
	if err == nil {
		proto.Merge(into, filtered)
	}
	return err
}

// invoker performs a unary RPC, and returns a response that the caller may modify.
type invoker func(request proto.Message) (proto.Message, error)

// unary checks a request, performs it, and filters its response or error.
func (s Scope) unary(method string, request proto.Message, invoke invoker) (proto.Message, error) {
	if err := s.admit(method); err != nil {
		return nil, err
	}
	checked, err := s.check(request)
	if err != nil {
		return nil, err
	}
	var response proto.Message
	if traces, ok := checked.(*adminpb.ListTracesRequest); ok && traces.GetNamespace() == "" {
		response, err = s.listTraces(traces, invoke)
	} else {
		response, err = invoke(checked)
	}
	v := view{s, checked}
	if err != nil {
		return nil, v.failure(err)
	}
	if !v.filter(response.ProtoReflect()) {
		return nil, errHidden
	}
	return response, nil
}

// listTraces merges the traces that reached a service of each namespace.
func (s Scope) listTraces(request *adminpb.ListTracesRequest, invoke invoker) (proto.Message, error) {
	out, seen := &adminpb.ListTracesResponse{}, map[string]bool{}
	for _, namespace := range s.Namespaces() {
		one := proto.CloneOf(request)
		one.Namespace = namespace
		response, err := invoke(one)
		if err != nil {
			return nil, err
		}
		part := response.(*adminpb.ListTracesResponse)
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
	return out, nil
}

// NewStream implements [grpc.ClientConnInterface].
func (c scoped) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.scope.admit(method); err != nil {
		return nil, err
	}
	inner, err := c.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, view{Scope: c.scope}.failure(err)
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
			return s.view.failure(err)
		}
		if s.view.filter(m.ProtoReflect()) {
			return nil
		}
		proto.Reset(m)
	}
}
