package proxyserver

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/identity"
)

// authorizer decides from the mesh state which proxies may have an identity, and what their workloads are called.
type authorizer struct {
	state         platform.State
	verifyGateway func(context.Context, identity.Record) error
	// revoked reports whether a UID is that of a revoked machine. It may be nil.
	revoked func(uid string) bool
}

// enrolled returns an error if the proxy's machine was revoked.
func (a authorizer) enrolled(r identity.Record) error {
	if a.revoked == nil || !a.revoked(r.UID) {
		return nil
	}
	return hint.Wrap(status.Errorf(codes.PermissionDenied, "the machine of %s was revoked", r),
		"enroll the machine again, and restart the proxy; after a restore of the control plane, run isthmus cluster confirm instead")
}

// trustDomain returns this cluster's trust domain, or false before it has one.
func (a authorizer) trustDomain() (mesh.TrustDomain, bool) {
	id := a.state.Snapshot().Identity
	if id == nil {
		return "", false
	}
	return mesh.TrustDomainOf(id.Self, id.Federation), true
}

// registered says why a proxy may not have an identity any more: its entry is gone from the registry, or is of another
// account now. A gateway's entry is no workload of the state, so the registry is asked.
func (a authorizer) registered(ctx context.Context, r identity.Record) error {
	if err := a.enrolled(r); err != nil {
		return err
	}
	if r.Kind == mesh.EastWest {
		return a.verifyGateway(ctx, r)
	}
	s := a.state.Snapshot()
	if !s.Ready {
		return status.Errorf(codes.Unavailable, "the control plane is still loading its state and cannot check whether %s is registered", r)
	}
	switch workload := s.Workloads.At(r.Workload()); {
	case workload == nil:
		return status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: it is not registered any more", r)
	case workload.Bare:
		return status.Errorf(codes.PermissionDenied, "cannot issue a certificate to %s: it is registered without a sidecar", r)
	case workload.UID != r.UID:
		return another(r)
	case workload.ServiceAccount != r.Account:
		return status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: it is registered with service account %q, not %q", r, workload.ServiceAccount, r.Account)
	}
	return nil
}

// party is what a proxy's workload is called where calls are counted. One that is not registered in the state, as an east-west
// gateway, is called as its instance.
func (a authorizer) party(r identity.Record) (p traffic.Party, registered bool) {
	s := a.state.Snapshot()
	if s.Trust == nil {
		return traffic.Party{}, false
	}
	workload := s.Workloads.At(r.Workload())
	if registered = workload != nil; !registered {
		workload = &mesh.Workload{Name: r.Workload()}
	}
	p = traffic.Of(s.Trust.Self, workload)
	p.Principal = strings.TrimPrefix(mesh.WorkloadID(mesh.TrustDomainOf(s.Trust.Self, s.Trust.Federation), r.Namespace, r.Account).String(), "spiffe://")
	return p, registered
}

// partySoon is party for a proxy that may have been registered a moment ago: what it is told now it keeps for hours.
func (a authorizer) partySoon(ctx context.Context, r identity.Record) traffic.Party {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for range a.state.Watch(ctx) {
		if p, registered := a.party(r); registered || r.Kind == mesh.EastWest {
			return p
		}
	}
	p, _ := a.party(r)
	return p
}

// replaced is the error of a proxy whose name another one has by now.
func (a authorizer) replaced(r identity.Record) error {
	if now := a.state.Snapshot().Workloads.At(r.Workload()); r.Kind != mesh.EastWest && now != nil && now.UID != r.UID {
		return another(r)
	}
	return a.enrolled(r)
}

func another(r identity.Record) error {
	err := status.Errorf(codes.PermissionDenied, "cannot renew the certificate of %s: the instance with UID %q was replaced", r, r.UID)
	return hint.Wrap(err, "stop this proxy: its pod was replaced")
}

// callers identifies the proxy at the other end of a stream by its certificate.
type callers struct {
	authorizer
	issuer *identity.Issuer
}

// proxy is who is at the other end of a stream. A certificate outlives its pod: another one may have the name since, as in a StatefulSet, whose
// configuration the first gets no more, and for whom it does not speak.
func (c callers) proxy(ctx context.Context) (identity.Record, error) {
	r, err := c.issuer.Caller(ctx)
	if err == nil {
		err = c.replaced(r)
	}
	return r, err
}

// counter is the proxy at the other end of a stream of counts. Before the state is loaded nobody knows what its workload is called.
func (c callers) counter(ctx context.Context) (identity.Record, error) {
	if !c.state.Snapshot().Ready {
		return identity.Record{}, status.Error(codes.Unavailable, "the control plane is still loading its state")
	}
	return c.proxy(ctx)
}

func (c callers) id(ctx context.Context) (mesh.ProxyID, error) {
	record, err := c.proxy(ctx)
	return record.ProxyID, err
}
