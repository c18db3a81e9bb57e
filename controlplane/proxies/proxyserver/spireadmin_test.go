//go:build integration

package proxyserver_test

import (
	"context"
	"log/slog"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/trust/spire"
)

type adminAPI struct {
	*admin.Membership
	trust admin.Trust
}

func (a adminAPI) TrustStatus(ctx context.Context, r *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error) {
	return a.trust.TrustStatus(ctx, r)
}

func TestSPIRE(t *testing.T) {
	proxyserver.RotateUnderSPIRE(t, func(state platform.State, core *federation.Core, ca *spire.Authority) proxyserver.AdminAPI {
		return adminAPI{trust: admin.Trust{Core: core}, Membership: admin.NewMembership(admin.MembershipConfig{
			State: state, Peers: core, SPIRE: ca, Log: slog.New(slog.DiscardHandler),
			Gateways: func(_ context.Context, given []string) ([]string, error) { return given, nil },
		})}
	})
}
