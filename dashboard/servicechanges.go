package dashboard

import (
	"context"

	"isthmus.dev/isthmus/internal/rpc/changesync"
	"isthmus.dev/isthmus/internal/rpc/inspectadmin"
)

// serviceChangesPage is the part of a service's page that shows its changes in every cluster.
const serviceChangesPage = "servicechanges"

func readServiceChanges(ctx context.Context, c clients, a ask) (any, error) {
	request := &changesync.ChangesRequest{Namespace: a.namespace, Name: a.name}
	return inspected(inspectadmin.NewInspectionClient(c.conn).ServiceChanges(ctx, request))
}
