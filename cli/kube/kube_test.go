package kube

import (
	"testing"

	"isthmus.dev/isthmus/discovery/kube/apiserver/apiservertest"
)

func newInstallServer(t *testing.T, documents string) (*apiservertest.Server, *Client) {
	t.Helper()
	server, api := apiservertest.New(t, documents)
	return server, newClient(api)
}
