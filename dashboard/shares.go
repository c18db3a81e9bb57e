package dashboard

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/dashboard/view"
)

// readShares shows where the calls for a service go, beside where they should.
func readShares(ctx context.Context, c clients, a ask) (any, error) {
	r, err := c.mesh.ListShares(ctx, &adminpb.ListSharesRequest{Namespace: a.namespace, Name: a.name})
	return view.SharesOf(r), err
}
