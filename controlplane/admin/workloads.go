package admin

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// RegisterWorkload makes an instance known, with its service and export where
// they are missing, in one transaction, and gives the token of its proxy. An
// instance of that name that is known already is replaced: it may have died
// without a word.
func (s *meshServer) RegisterWorkload(ctx context.Context, request *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadResponse, error) {
	snapshot := s.config.State.Snapshot()
	if snapshot.Trust == nil || s.config.Proxies == nil {
		return nil, hint.Wrap(hint.Code(status.Error(codes.FailedPrecondition, "this cluster has not joined a federation, so it cannot issue certificates"), "alone"),
			"create a federation with isthmus cluster init, or join one with isthmus cluster join")
	}
	w, err := registration.Checked(request)
	if err != nil {
		return nil, err
	}
	entry := mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: w.GetNamespace(), Name: w.GetName()}
	if w.GetTokenOnly() {
		stored, err := s.config.Registry.Get(ctx, entry)
		if errors.Is(err, config.ErrNotFound) {
			return nil, hint.Wrap(hint.Code(status.Errorf(codes.NotFound, "workload %s/%s is not registered", w.GetNamespace(), w.GetName()), "not_found"),
				"start it with isthmus workload run, which registers it")
		} else if err != nil {
			return nil, err
		}
		// The account is the registered one: a restart does not change who it is.
		value, _ := config.Compile(stored.Object())
		if registered, ok := value.(*mesh.Workload); ok {
			w.ServiceAccount = registered.ServiceAccount
		}
	} else if err := registration.Register(ctx, s.config.Registry, snapshot, w, nil); err != nil {
		return nil, err
	}
	token, err := s.config.Proxies.MintToken(registration.ProxyOf(w), w.GetServiceAccount())
	if err != nil {
		return nil, err
	}
	return &adminpb.RegisterWorkloadResponse{Token: token, WorkloadSocket: s.config.WorkloadSocket}, nil
}

// DeregisterWorkload forgets an instance; one that is not known is forgotten already.
func (s *meshServer) DeregisterWorkload(ctx context.Context, request *adminpb.DeregisterWorkloadRequest) (*adminpb.DeregisterWorkloadResponse, error) {
	name := mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: namespaceOf(request.GetNamespace()), Name: request.GetName()}
	if err := s.config.Registry.Delete(ctx, name, config.AnyVersion); err != nil && !errors.Is(err, config.ErrNotFound) {
		return nil, err
	}
	return &adminpb.DeregisterWorkloadResponse{}, nil
}
