package dashboard

import (
	"context"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// serviceChangesPage is the part of a service's page that shows its changes in every cluster.
const serviceChangesPage = "servicechanges"

func readServiceChanges(ctx context.Context, c clients, a ask) (any, error) {
	request := &adminrpc.ChangesRequest{Namespace: a.namespace, Name: a.name}
	return inspected(adminrpc.NewInspectionClient(c.conn).ServiceChanges(ctx, request))
}
