package kube

import (
	"cmp"
	"context"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/config"
	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/mesh"
)

// Read returns what a control plane would learn from the cluster. It falls back to the namespace if RBAC forbids reading all of them.
// An empty domain means that of the installed control plane.
func (c *Client) Read(ctx context.Context, namespace string, domain mesh.ClusterDomain) (*registry.Contents, error) {
	served, err := c.registry.ConfigResources(ctx)
	if err != nil {
		return nil, err
	}
	installed, stack := installedWith(ctx, c, namespace)
	return c.registry.Read(ctx, served, namespace, &config.Compiler{ClusterDomain: cmp.Or(domain, installed), IPStack: stack})
}

// Scope returns the resources that [registry.ContentsOf] compiles, as far as the cluster serves them, and the DNS domain of its
// control plane.
func (c *Client) Scope(ctx context.Context) ([]schema.GroupVersionResource, mesh.ClusterDomain, error) {
	all, err := c.registry.Scope(ctx)
	if err != nil {
		return nil, "", err
	}
	return all, c.installedDomain(ctx), nil
}
