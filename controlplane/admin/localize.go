package admin

import (
	"cmp"
	"context"

	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/platform"
)

// originOf returns nil unless the request's connection has an Origin.
func originOf(ctx context.Context) *platform.Origin {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	origin, _ := p.Addr.(*platform.Origin)
	return origin
}

// localize replaces the leader's paths and addresses in a response by those of the client's replica.
func localize(o *platform.Origin, response any) {
	switch r := response.(type) {
	case *adminpb.StatusResponse:
		r.WorkloadSocket, r.MetricsSocket = o.WorkloadSocket, o.MetricsSocket
	case *adminpb.RegisterWorkloadResponse:
		r.WorkloadSocket = o.WorkloadSocket
	case *adminpb.ListAdminCredentialsResponse:
		r.Address = cmp.Or(o.AdminAddress, r.Address)
	case *adminpb.IssueCredentialResponse:
		r.Address = cmp.Or(o.ObserveAddress, r.Address)
	}
}
