package platform

import "context"

// Access says how privileged RPCs (adminrpc.Privileged) are authorized when they arrive by a forwarded port. Clients
// of the Unix socket are authorized by its mode.
type Access struct {
	// Review verifies a token of the admin ServiceAccount and returns its credential ID. Nil accepts no token.
	Review func(ctx context.Context, token string) (credential string, err error)
	// Required denies privileged RPCs without a valid token.
	Required bool
}
