package cli

import (
	"context"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// Identifier is a Platform that can identify its user to the control plane.
type Identifier interface {
	// AdminIdentity returns the user's name and a proof of the admin permission. Either may be empty.
	AdminIdentity(context.Context) (user, token string)
}

// identifying returns the dial option that sends the user's identity with privileged requests.
func identifying(platform Platform) grpc.DialOption {
	identifier, ok := platform.(Identifier)
	if !ok {
		return grpc.EmptyDialOption{}
	}
	return adminrpc.Identifying(func(ctx context.Context) adminrpc.Identity {
		user, token := identifier.AdminIdentity(ctx)
		return adminrpc.Identity{User: user, Token: token}
	})
}
