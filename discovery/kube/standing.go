package kube

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/several"
)

// Standing checks what an installation rests on, and somebody may have changed since.
func (c *Client) Standing(ctx context.Context) []*admin.Check {
	look := func(id string, at func(context.Context) (*admin.Check, error)) *admin.Check {
		check, err := at(ctx)
		if err != nil {
			return &admin.Check{Id: id, Status: "warn", Message: "cannot run this check: " + err.Error(), Hint: hint.Of(err)}
		}
		return check
	}
	return []*admin.Check{look("crds", c.lookDefinitions), look("pod-security", func(ctx context.Context) (*admin.Check, error) {
		asked, err := c.selectors(ctx)
		if err != nil {
			return nil, err
		}
		return c.lookLevels(ctx, asked)
	})}
}

// lookDefinitions looks for kinds that are understood here and that the cluster does not know.
func (c *Client) lookDefinitions(ctx context.Context) (*admin.Check, error) {
	served, err := resources(ctx, c.connection)
	if err != nil {
		return nil, explain(err, c.connection.Host, "list API resources")
	}
	var missing []string
	for _, k := range config.Kinds() {
		if !slices.ContainsFunc(served, func(r schema.GroupVersionResource) bool { return r.Group == k.Group && r.Resource == k.Resource() }) {
			missing = append(missing, k.Name)
		}
	}
	if len(missing) > 0 {
		return &admin.Check{Id: "crds", Status: "warn", Message: "CRDs are missing for " + several.Of(missing, 3), Hint: "isthmus install --crds-only"}, nil
	}
	return &admin.Check{Id: "crds", Status: "ok", Message: "all CRDs are installed"}, nil
}
