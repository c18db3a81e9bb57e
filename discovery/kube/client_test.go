package kube

import (
	"context"
	"testing"

	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
)

func newServer(t *testing.T, documents string) (*apiservertest.Server, *Client) {
	t.Helper()
	server, api := apiservertest.New(t, documents)
	return server, New(api)
}

func newClient(connection *rest.Config) (*Client, error) {
	server, err := apiserver.New(connection)
	if err != nil {
		return nil, err
	}
	return New(server), nil
}

// readCluster reads a cluster with the default domain and IP stack.
func readCluster(ctx context.Context, c *Client, namespace string) (*Contents, error) {
	served, err := c.ConfigResources(ctx)
	if err != nil {
		return nil, err
	}
	return c.Read(ctx, served, namespace, &config.Compiler{})
}
