package install

import (
	"context"
	"fmt"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/upgradenotes"
	"isthmus.dev/isthmus/internal/cli"
)

// routeLister adds [upgradenotes.IgnoredRoutes], which only the running control plane knows, to the API server's resources.
type routeLister struct {
	objects upgradenotes.Lister
	globals *cli.Globals
}

func (l routeLister) List(ctx context.Context, resource string, visit func(name string, object []byte)) error {
	if resource != upgradenotes.IgnoredRoutes {
		return l.objects.List(ctx, resource, visit)
	}
	// A control plane that hangs must leave time for the rest of the dry run.
	ctx, cancel := context.WithTimeout(ctx, l.globals.Timeout/4)
	defer cancel()
	l.globals.Kubernetes.Current = true
	err := client.Connected(ctx, l.globals, func(ctx context.Context, cp client.Client) error {
		response, err := cp.Mesh.ListRoutes(ctx, &admin.ListRoutesRequest{})
		seen := map[string]bool{}
		for _, r := range response.GetRoutes() {
			name, reasons := r.GetObject(), ""
			if r.GetProducer() != "" {
				name += " of cluster " + r.GetProducer()
			}
			for _, importer := range r.GetAcceptedBy() {
				if !importer.GetAccepted() {
					reasons += importer.GetReason() + "\n"
				}
			}
			if reasons != "" && !seen[name+reasons] { // a route is listed for each host
				seen[name+reasons] = true
				visit(name, []byte(reasons))
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("list the exported routes: %w", err)
	}
	return nil
}
