package admin

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Inspect puts a question to the agent of a proxy and calls take with one part of the answer after the other.
type Inspect func(ctx context.Context, proxy mesh.ProxyID, question *workloadpb.Question, take func([]byte) error) error

// subjects are what InspectProxyRequest may be about.
var subjects = map[string]workloadpb.Subject{
	"all": workloadpb.Subject_SUBJECT_ALL, "bootstrap": workloadpb.Subject_SUBJECT_BOOTSTRAP, "clusters": workloadpb.Subject_SUBJECT_CLUSTERS,
	"listeners": workloadpb.Subject_SUBJECT_LISTENERS, "routes": workloadpb.Subject_SUBJECT_ROUTES, "endpoints": workloadpb.Subject_SUBJECT_ENDPOINTS,
	"secrets": workloadpb.Subject_SUBJECT_SECRETS, "hosts": workloadpb.Subject_SUBJECT_HOSTS, "loggers": workloadpb.Subject_SUBJECT_LOGGERS,
	"stats": workloadpb.Subject_SUBJECT_STATS, "server": workloadpb.Subject_SUBJECT_SERVER,
}

// maxLevels bounds the levels of one request: Envoy has some 120 loggers.
const maxLevels = 256

// InspectProxy asks a proxy about its Envoy, and passes the answer on as it comes.
func (s *meshServer) InspectProxy(r *adminpb.InspectProxyRequest, stream grpc.ServerStreamingServer[adminpb.InspectProxyPart]) error {
	if s.config.Inspect == nil || s.config.Proxies == nil {
		return status.Error(codes.Unimplemented, "this control plane does not support proxy inspection")
	}
	subject, ok := subjects[r.GetSubject()]
	switch {
	case !ok:
		return status.Errorf(codes.InvalidArgument, "unknown proxy inspection subject %q", r.GetSubject())
	case len(r.GetLevels()) > 0 && subject != workloadpb.Subject_SUBJECT_LOGGERS:
		return status.Error(codes.InvalidArgument, "log levels can be set only in a logging request")
	case len(r.GetLevels()) > maxLevels:
		return status.Errorf(codes.InvalidArgument, "too many log levels: %d (limit %d)", len(r.GetLevels()), maxLevels)
	}
	proxy, err := s.proxy(mesh.WorkloadName{Namespace: r.GetNamespace(), Name: r.GetName()})
	if err != nil {
		return err
	}
	question := &workloadpb.Question{Subject: subject, Levels: r.GetLevels()}
	return s.config.Inspect(stream.Context(), proxy, question, func(part []byte) error {
		return stream.Send(&adminpb.InspectProxyPart{Gzip: part})
	})
}

// proxy finds a proxy of this cluster by its name.
func (s *meshServer) proxy(name mesh.WorkloadName) (mesh.ProxyID, error) {
	var known []string
	for _, p := range s.config.Proxies.Proxies() {
		if p.GetInstance() == name.String() {
			return mesh.ProxyID{Kind: mesh.ProxyKind(p.GetKind()), Namespace: name.Namespace, Instance: name.Name}, nil
		}
		namespace, instance, _ := strings.Cut(p.GetInstance(), "/")
		known = append(known, instance+"."+namespace)
	}
	if w := s.config.State.Snapshot().Workloads.At(name); w != nil { // one that this control plane has never seen
		return mesh.ProxyID{Kind: w.Kind(), Namespace: name.Namespace, Instance: name.Name}, nil
	}
	asked := name.Name + "." + name.Namespace
	err := hint.Code(status.Errorf(codes.NotFound, "proxy %s not found in this cluster", asked), "not_found")
	slices.Sort(known)
	if like := hint.Nearest(asked, known, 3); len(like) > 0 {
		return mesh.ProxyID{}, hint.Wrapf(err, "did you mean %s? List the proxies with isthmus proxy status", strings.Join(like, ", "))
	}
	return mesh.ProxyID{}, hint.Wrap(err, "use the form NAME.NAMESPACE; list the proxies with isthmus proxy status")
}
