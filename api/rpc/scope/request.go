package scope

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/clientname"
)

// AdminPermissions names what a Kubernetes user needs for unrestricted access to the admin API.
const AdminPermissions = "list pods, get endpointslices and create pods/portforward in namespace " + mesh.SystemNamespace

// admit denies a method that has no rule, and names the permissions that it needs.
func (s Scope) admit(method string) error {
	if methods[method] && !s.IsEmpty() {
		return nil
	}
	needs := "permission to " + AdminPermissions
	if adminrpc.Privileged(method) {
		needs += ", and the Role isthmus-admin there"
	}
	err := statusError{codes.PermissionDenied, path.Base(method) + " requires access to all namespaces"}
	return hint.Wrap(hint.Code(err, "not_allowed"), "ask an administrator to run it; on Kubernetes, it needs "+needs)
}

// check denies a request that names another namespace, and returns the request to send.
func (s Scope) check(request proto.Message) (proto.Message, error) {
	named, err := namespacesOf(request)
	if err != nil {
		return nil, err
	}
	for _, namespace := range named {
		if err := s.Require(namespace); err != nil {
			return nil, err
		}
	}
	switch r := proto.Clone(request).(type) {
	case *adminpb.QueryRequest:
		r.Expression, err = s.PromQL(r.GetExpression())
		return r, err
	case *adminpb.ExplainRequest:
		r.From, err = s.pin(r.GetFrom(), r.GetNamespace())
		return r, err
	case *adminpb.AuthorizeRequest:
		r.Workload, err = s.pin(r.GetWorkload(), r.GetWorkloadNamespace())
		return r, err
	case *adminrpc.PreviewRouteRequest:
		if r.GetFrom() != "" {
			r.From, err = s.pin(r.GetFrom(), r.GetNamespace())
		}
		return r, cmp.Or(s.Require(cmp.Or(r.GetNamespace(), "default")), err)
	case *adminpb.CheckRequest: // a team cannot make the control plane probe other systems at will
		r.Recent = true
		return r, nil
	case *adminrpc.ServiceAccessRequest: // a suggested policy cannot be filtered afterwards
		r.Scoped, r.Visible = true, s.Namespaces()
		return r, nil
	}
	return request, nil
}

// namespacesOf returns the namespaces that a request needs. It is empty if the request is about all that the viewer may see.
func namespacesOf(request proto.Message) ([]string, error) {
	var namespace string
	if r, ok := request.(interface{ GetNamespace() string }); ok {
		namespace = r.GetNamespace()
	}
	switch r := request.(type) {
	case interface {
		GetChanges() []*adminpb.ExplainChange
	}: // its namespace is only a default for files
		return changedNamespaces(r.GetChanges())
	case *adminpb.AuthorizeRequest: // its namespace is the client's, which may be any
		if r.GetOutside() {
			return nil, Denied("the policies of an ingress gateway require access to all namespaces")
		}
		return nil, nil
	case *adminpb.TapRequest:
		f := r.GetFilter()
		if f.GetFrom().GetName() != "" && f.GetFrom().GetNamespace() == "" {
			return nil, status.Error(codes.InvalidArgument, "the client needs its namespace: use NAME.NAMESPACE")
		}
		return nonEmpty(f.GetEither().GetNamespace(), f.GetFrom().GetNamespace(), f.GetTo().GetNamespace()), nil
	case interface{ GetAllNamespaces() bool }:
		if r.GetAllNamespaces() {
			return nil, nil
		}
		namespace = cmp.Or(namespace, "default")
	case *adminpb.HistoryRequest, *adminpb.DeleteRequest, *adminpb.ExportServiceRequest,
		*adminrpc.SetServiceDrainedRequest, *adminrpc.ServiceDrainStatusRequest:
		namespace = cmp.Or(namespace, "default")
	}
	return nonEmpty(namespace), nil
}

func nonEmpty(names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// changedNamespaces returns the namespaces that hypothetical changes name. The server checks the objects of files.
func changedNamespaces(changes []*adminpb.ExplainChange) (out []string, err error) {
	for _, c := range changes {
		switch kind, rest, _ := strings.Cut(c.GetText(), ":"); kind {
		case "cluster", "gateway", "zone", "link", "evict", "file":
		case "workload", "weight":
			namespace, _, _ := strings.Cut(rest, "/")
			out = append(out, namespace)
		default:
			err = hint.Code(statusError{codes.InvalidArgument, fmt.Sprintf("you cannot simulate the change %.80q", c.GetText())}, "usage")
			return nil, hint.Wrap(err, "use cluster:, gateway:, zone:, link:, evict:, workload:, weight: or file:")
		}
	}
	return out, nil
}

// pin rewrites the name of a workload to its first reading in the scope, so that the control plane searches no other namespace.
func (s Scope) pin(name, namespace string) (string, error) {
	short, _, _ := strings.Cut(name, ".svc.") // in any cluster domain
	client, err := clientname.Parse(short, cmp.Or(namespace, "default"))
	if err != nil {
		return "", hint.Code(statusError{codes.InvalidArgument, err.Error()}, "usage")
	}
	for _, n := range client.Names {
		if !s.Allows(n.Namespace) {
			continue
		}
		pinned := n.Namespace + "/" + n.Name
		if n.Type != "" {
			pinned = string(n.Type) + "/" + n.Name + "." + n.Namespace
		}
		return strings.TrimSuffix(pinned+"@"+string(client.Cluster), "@"), nil
	}
	return "", s.Require("")
}

// namespaceOfName returns the namespace of NAME.NAMESPACE or of a Service's DNS name, or "".
func namespaceOfName(name string) string {
	name, _, _ = strings.Cut(name+".", ".svc.")
	_, namespace, _ := strings.CutLast(strings.TrimSuffix(name, "."), ".")
	return namespace
}

// concernsOnlyViewer reports whether everything that a checked request names is in the scope.
func (v view) concernsOnlyViewer() bool {
	switch r := v.request.(type) {
	case nil, *adminrpc.PreviewRouteRequest: // the control plane may choose any client for a preview
		return false
	case *adminpb.ForecastRequest, *adminpb.AuthorizeRequest:
		return true
	case *adminpb.ExplainRequest:
		return !strings.ContainsAny(r.GetHost(), ".:") || v.Allows(namespaceOfName(r.GetHost()))
	}
	named, _ := namespacesOf(v.request) // check has reported the error
	return len(named) > 0
}

var errHidden = hint.Code(statusError{codes.NotFound, "not found in the namespaces that you may see"}, "not_found")

// failure removes other namespaces from an error. What is hidden and what does not exist get the same error.
func (v view) failure(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	err = rpcerror.Error(rpcerror.Status(err))
	code := status.Code(err)
	_, explains := v.request.(interface{ GetHost() string }) // any of its errors may describe the host
	if !v.concernsOnlyViewer() && (code == codes.NotFound || explains && code != codes.Unavailable && code != codes.DeadlineExceeded) {
		return errHidden
	}
	var out error = statusError{code, v.Redact(err.Error())}
	if name := hint.CodeOf(err); name != "" {
		out = hint.Code(out, name)
	}
	if fix := hint.Of(err); strings.TrimSpace(fix) != "" && code != codes.NotFound { // such a hint suggests similar names
		out = hint.Wrap(out, v.Redact(fix))
	}
	return out
}
