package kube

import (
	"context"
	"encoding/json"
	"log/slog"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"isthmus.dev/isthmus/discovery/kube/apiserver"
)

// LogTo has the libraries that speak to API servers write to a log, all of the process.
func LogTo(log *slog.Logger) { klog.SetSlogLogger(log) }

// FieldManager is who has written a field, where several write an object.
const FieldManager = "isthmus-controlplane"

// Client is the control plane's access to one cluster.
type Client struct {
	server    *apiserver.Client
	discovery *discovery
}

// Open prepares a client. It sends no request.
func Open(c apiserver.Config) (*Client, error) {
	server, err := apiserver.Open(c)
	if err != nil {
		return nil, err
	}
	return New(server), nil
}

// New is Open for a connection that others use too.
func New(server *apiserver.Client) *Client {
	return &Client{server: server, discovery: &discovery{server: server}}
}

// Dynamic returns the client for objects of any kind. Its users share the client's discovery through its method Serves.
func (c *Client) Dynamic() dynamic.Interface {
	return struct {
		dynamic.Interface
		*discovery
	}{c.server.Dynamic, c.discovery}
}

// put makes an object as it is said to be, whatever it was, and keeps what others have written of it (server-side apply). The object has
// its apiVersion and kind.
func put(ctx context.Context, api *rest.RESTClient, resource, namespace, name string, object any) error {
	text, err := json.Marshal(object)
	if err != nil {
		return err
	}
	return api.Patch(types.ApplyPatchType).NamespaceIfScoped(namespace, namespace != "").Resource(resource).Name(name).
		Param("fieldManager", FieldManager).Param("force", "true").Body(text).Do(ctx).Error()
}
