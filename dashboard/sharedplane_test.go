//go:build integration

package dashboard

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// secret is the namespace that restricted viewers must never see.
const secret = "vault"

// everything is a control plane that responds to any RPC, also a future one, by filling in every field. Each list has
// an item in the namespace shop and one in the secret namespace.
type everything struct {
	mu       sync.Mutex // guards requests
	requests []proto.Message
}

func (e *everything) received() []proto.Message {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]proto.Message{}, e.requests...)
}

func (e *everything) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	e.mu.Lock()
	e.requests = append(e.requests, request.(proto.Message))
	e.mu.Unlock()
	fill(response.(proto.Message).ProtoReflect(), "shop", 0)
	if q, ok := request.(*adminpb.QueryRequest); ok && !strings.Contains(q.GetExpression(), `destination_service_namespace=`) {
		response.(*adminpb.QueryResponse).Series[0].Labels = map[string]string{"destination_service_namespace": secret}
	}
	if r, ok := request.(*adminrpc.ServiceAccessRequest); ok && r.GetScoped() && !slices.Contains(r.GetVisible(), secret) {
		// The control plane filters this response itself.
		encoded := must(proto.Marshal(response.(proto.Message)))
		return proto.Unmarshal(bytes.ReplaceAll(encoded, []byte(secret), []byte("other")), response.(proto.Message))
	}
	return nil
}

func (e *everything) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return &filledStream{}, nil
}

type filledStream struct {
	grpc.ClientStream
	sent int
}

func (*filledStream) SendMsg(any) error { return nil }
func (*filledStream) CloseSend() error  { return nil }

func (s *filledStream) RecvMsg(response any) error {
	m := response.(proto.Message).ProtoReflect()
	switch s.sent++; {
	case s.sent == 1:
		fill(m, "shop", 0)
	case s.sent == 2 && namespaced(m.Descriptor()):
		fill(m, secret, 0)
	default:
		return io.EOF
	}
	return nil
}

func namespaced(m protoreflect.MessageDescriptor) bool {
	if m.Name() == "ExplainStep" { // it belongs to its explanation
		return false
	}
	for _, name := range []protoreflect.Name{"namespace", "service_namespace", "object", "instance", "host", "service"} {
		if m.Fields().ByName(name) != nil {
			return true
		}
	}
	return m.Name() == "Difference" || m.Name() == "Check"
}

func fill(m protoreflect.Message, namespace string, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		field := m.Descriptor().Fields().Get(i)
		switch {
		case field.IsMap() || depth > 6:
		case field.Message() != nil && field.IsList():
			fill(m.Mutable(field).List().AppendMutable().Message(), namespace, depth+1)
			if namespaced(field.Message()) {
				fill(m.Mutable(field).List().AppendMutable().Message(), secret, depth+1)
			}
		case field.Message() != nil && (field.Name() == "source" || field.Name() == "root"): // a client in the secret namespace
			client := m.Mutable(field).Message()
			fill(client, secret, depth+1)
			if principal := field.Message().Fields().ByName("principal"); principal != nil { // a service's owner may see only this
				client.Set(principal, protoreflect.ValueOfString("east/ns/caller/sa/default"))
			}
		case field.Message() != nil:
			fill(m.Mutable(field).Message(), namespace, depth+1)
		case field.Kind() == protoreflect.StringKind && field.IsList():
			m.Mutable(field).List().Append(protoreflect.ValueOfString(textOf(field, namespace)))
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(textOf(field, namespace)))
		case field.Name() == "json":
			m.Set(field, protoreflect.ValueOfBytes([]byte(strings.ReplaceAll(reviewsRoute, "shop", namespace))))
		case field.Kind() == protoreflect.Uint64Kind && !field.IsList():
			m.Set(field, protoreflect.ValueOfUint64(5))
		}
	}
}

func textOf(field protoreflect.FieldDescriptor, namespace string) string {
	switch field.Name() {
	case "namespace", "service_namespace":
		return namespace
	case "namespaces":
		return secret
	case "object":
		return "VirtualService " + namespace + "/reviews"
	case "instance":
		return namespace + "/reviews-1"
	case "host":
		return "reviews." + namespace + ".svc.cluster.local"
	case "from":
		return "reviews-1." + namespace
	case "principal":
		return "east/ns/" + namespace + "/sa/default"
	case "parent":
		return ""
	case "message", "fix", "nack", "hint", "policy":
		return "see " + secret + "/db, db." + secret + ".svc.cluster.local, east/ns/" + secret + "/sa/db and namespace " + secret
	case "cluster", "clusters", "region":
		return "east"
	case "kind":
		return "VirtualService"
	case "name", "service":
		if field.ContainingMessage().Name() == "Difference" {
			return namespace + "/reviews"
		}
		if namespace == "shop" {
			return "reviews"
		}
	}
	return namespace + "-" + string(field.Name())
}
