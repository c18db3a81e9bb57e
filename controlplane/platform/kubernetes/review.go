package kubernetes

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// maxReviews bounds questions to Kubernetes under way at once: whoever reaches the control plane may send a token.
const maxReviews = 32

// knownWithin is how long a pod may take to be seen here whose sidecar asks already.
const knownWithin = 3 * time.Second

// respondsWithin is how long the API server may take before a renewal goes on without it. A proxy waits for 10 s.
const respondsWithin = 4 * time.Second

// pods is the part of the API server that a reviewer queries.
type pods interface {
	Review(ctx context.Context, token string) (kube.Pod, error)
	Pod(ctx context.Context, namespace, name string) (kube.Pod, error)
	RenewsByToken(ctx context.Context, pod kube.Pod) (bool, error)
}

// reviewer identifies proxies by their service account tokens.
type reviewer struct {
	pods    pods
	state   platform.State
	reviews chan struct{} // has a place for each question to Kubernetes
	// renewals is the same for needsToken, whose callers are authenticated and must not wait for reviews that hang.
	renewals chan struct{}
}

func newReviewer(pods pods, state platform.State) reviewer {
	return reviewer{pods: pods, state: state, reviews: make(chan struct{}, maxReviews), renewals: make(chan struct{}, maxReviews)}
}

// VerifyGateway implements platform.Cluster.
func (w reviewer) VerifyGateway(ctx context.Context, r identity.Record) error {
	_, err := w.gatewayPod(ctx, kube.Pod{Namespace: r.Namespace, Name: r.Instance, UID: r.UID, Account: r.Account})
	return err
}

// review says which proxy a token of Kubernetes is of: one whose pod lives, has a sidecar or is a gateway, and is the one that the token was made for.
// All of that is what the API server says; nothing is taken from the token's own words.
func (w reviewer) review(ctx context.Context, token string) (identity.Record, error) {
	select {
	case w.reviews <- struct{}{}:
		defer func() { <-w.reviews }()
	case <-ctx.Done():
		return identity.Record{}, status.FromContextError(ctx.Err()).Err()
	}
	pod, err := w.pods.Review(ctx, token)
	if errors.Is(err, kube.ErrToken) {
		err := hint.Code(status.Error(codes.Unauthenticated, err.Error()), "workload_token_refused")
		return identity.Record{}, hint.Wrapf(err, "the pod needs a projected service account token with audience %s, which sidecar injection adds", mesh.TokenAudience)
	} else if err != nil {
		return identity.Record{}, status.Error(codes.Unavailable, err.Error())
	}
	if pod.Namespace == mesh.SystemNamespace && pod.Account == gatewayAccount {
		return w.gatewayPod(ctx, pod)
	}
	r := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: pod.Namespace, Instance: pod.Name}, Account: pod.Account, UID: pod.UID}
	within, cancel := context.WithTimeout(ctx, knownWithin)
	defer cancel()
	for range w.state.Watch(within) {
		known := w.state.Snapshot().Workloads.At(r.Workload())
		if known == nil || known.Machine || known.UID != r.UID {
			continue
		}
		if known.Bare {
			return identity.Record{}, hint.Wrap(status.Errorf(codes.PermissionDenied, "pod %s has no sidecar", r.Workload()), "label its namespace isthmus.dev/inject=enabled and recreate the pod")
		}
		r.Kind = known.Kind()
		return r, nil
	}
	if pod.Namespace == mesh.SystemNamespace { // only its ingress and egress gateways and edge proxies are workloads
		return identity.Record{}, notGateway(pod)
	}
	return identity.Record{}, hint.Wrap(status.Errorf(codes.PermissionDenied, "pod %s with UID %s does not exist", r.Workload(), r.UID), "stop this proxy: its pod was deleted")
}

// needsToken denies a pod's renewal with only its certificate, so that a copy of its key does not renew itself. It allows one
// while the API server does not respond, because no token can then be reviewed. Nothing in the request affects the decision.
func (w reviewer) needsToken(ctx context.Context, r identity.Record) error {
	if known := w.state.Snapshot().Workloads.At(r.Workload()); known != nil && known.Machine {
		return nil
	}
	select {
	case w.renewals <- struct{}{}:
		defer func() { <-w.renewals }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	// The caller's deadline must not make the API server look unreachable.
	own, cancel := context.WithTimeout(context.WithoutCancel(ctx), respondsWithin)
	defer cancel()
	able, err := w.pods.RenewsByToken(own, kube.Pod{Namespace: r.Namespace, Name: r.Instance, UID: r.UID})
	if err != nil && !errors.Is(err, kube.ErrNoPod) {
		return nil
	}
	if err == nil && !able { // until: 10, because a proxy of 0.8.0 renews with only its certificate
		return nil
	}
	err = hint.Code(status.Errorf(codes.Unauthenticated, "the renewal of %s needs its pod's token", r), "workload_token_refused")
	return hint.Wrap(err, "check that the kubelet can reach the API server, which renews the token")
}

// gatewayAccount is that of gateways between clusters, whose pods the chart makes. Nobody else may use it: who makes pods in the mesh's
// own namespace could read its keys, too.
const gatewayAccount = "isthmus-gateway"

// gatewayPod says which gateway a pod of the mesh's own namespace is: it lives, and has the account of one. There are few, and they are asked for one by one.
func (w reviewer) gatewayPod(ctx context.Context, pod kube.Pod) (identity.Record, error) {
	now, err := w.pods.Pod(ctx, pod.Namespace, pod.Name)
	if err != nil && !errors.Is(err, kube.ErrNoPod) {
		return identity.Record{}, status.Error(codes.Unavailable, err.Error())
	}
	if now != pod || pod.Account != gatewayAccount {
		return identity.Record{}, notGateway(pod)
	}
	return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.EastWest, Namespace: pod.Namespace, Instance: pod.Name}, Account: pod.Account, UID: pod.UID}, nil
}

func notGateway(pod kube.Pod) error {
	return status.Errorf(codes.PermissionDenied, "pod %s/%s with UID %s and service account %s is not a gateway", pod.Namespace, pod.Name, pod.UID, pod.Account)
}
