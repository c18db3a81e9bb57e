package app

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// knownWithin is how long a pod may take to be seen here whose sidecar asks already.
const knownWithin = 3 * time.Second

// review says which proxy a token of Kubernetes is of: one whose pod lives, has a sidecar, and is the one that the token was made for.
// All of that is what the API server says; nothing is taken from the token's own words.
func (w *workloads) review(ctx context.Context, token string) (identity.Record, error) {
	select {
	case w.reviews <- struct{}{}:
		defer func() { <-w.reviews }()
	case <-ctx.Done():
		return identity.Record{}, status.FromContextError(ctx.Err()).Err()
	}
	pod, err := w.registry.kube.Review(ctx, token)
	if errors.Is(err, kube.ErrToken) {
		err := hint.Code(status.Error(codes.Unauthenticated, err.Error()), "workload_token_refused")
		return identity.Record{}, hint.Wrapf(err, "the pod needs a projected service account token with audience %s, which sidecar injection adds", mesh.TokenAudience)
	} else if err != nil {
		return identity.Record{}, status.Error(codes.Unavailable, err.Error())
	}
	if pod.Namespace == mesh.SystemNamespace {
		return w.gatewayPod(ctx, pod)
	}
	r := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: pod.Namespace, Instance: pod.Name}, Account: pod.Account, UID: pod.UID}
	within, cancel := context.WithTimeout(ctx, knownWithin)
	defer cancel()
	for range w.world.Watch(within) {
		known := w.world.Snapshot().Workloads.At(r.Workload())
		if known == nil || known.UID != r.UID {
			continue
		}
		if known.Bare {
			return identity.Record{}, hint.Wrap(status.Errorf(codes.PermissionDenied, "pod %s has no sidecar", r.Workload()), "label its namespace isthmus.dev/inject=enabled and recreate the pod")
		}
		return r, nil
	}
	return identity.Record{}, hint.Wrap(status.Errorf(codes.PermissionDenied, "pod %s with UID %s does not exist", r.Workload(), r.UID), "stop this proxy: its pod was deleted")
}

// gatewayAccount is that of gateways between clusters, whose pods the chart makes. Nobody else may use it: who makes pods in the mesh's
// own namespace could read its keys, too.
const gatewayAccount = "isthmus-gateway"

// gatewayPod says which gateway a pod of the mesh's own namespace is: it lives, and has the account of one. There are few, and they are asked for one by one.
func (w *workloads) gatewayPod(ctx context.Context, pod kube.Pod) (identity.Record, error) {
	now, err := w.registry.kube.Pod(ctx, pod.Namespace, pod.Name)
	if err != nil && !errors.Is(err, kube.ErrNoPod) {
		return identity.Record{}, status.Error(codes.Unavailable, err.Error())
	}
	if now != pod || pod.Account != gatewayAccount {
		return identity.Record{}, status.Errorf(codes.PermissionDenied, "pod %s/%s with UID %s and service account %s is not a gateway", pod.Namespace, pod.Name, pod.UID, pod.Account)
	}
	return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.EastWest, Namespace: pod.Namespace, Instance: pod.Name}, Account: pod.Account, UID: pod.UID}, nil
}
