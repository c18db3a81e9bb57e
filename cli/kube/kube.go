// Package kube installs, checks and removes Isthmus through a Kubernetes API server, with the permissions of the CLI's user.
//
//	apply.go, remove.go        installing and removing; inventory.go records the objects, rollout.go explains why they are not ready
//	prerequisites.go           what an installation needs; preflight.go tries it as dry runs, environment.go checks the nodes
//	dryrun.go, canary.go       the trial pods of `isthmus check`
//	coredns.go                 the clusterset zone; corednspatch.go adds it, corednscheck.go tests it
//	forward.go                 port forwarding to the leader and to pods; team.go connects users who may not
//	read.go, clusterdomain.go  reading a cluster once, as its control plane would
//	locate.go, write.go        reading and writing single objects; tlssecret.go writes TLS Secrets
package kube

import (
	"context"
	"sync"

	"k8s.io/client-go/dynamic"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
)

// Client is the CLI's access to one cluster.
type Client struct {
	server *apiserver.Client
	// registry reads what the control plane reads or writes too, so that both agree on its meaning.
	registry *registry.Client
	kinds    sync.Map // schema.GroupVersionKind to metav1.APIResource; see resourceOf
}

// Open prepares a client. It sends no request.
func Open(c apiserver.Config) (*Client, error) {
	server, err := apiserver.Open(c)
	if err != nil {
		return nil, err
	}
	return newClient(server), nil
}

func newClient(server *apiserver.Client) *Client {
	return &Client{server: server, registry: registry.New(server)}
}

// Dynamic returns the client for objects of any kind.
func (c *Client) Dynamic() dynamic.Interface { return c.server.Dynamic }

// AdminIdentity returns the user's name and an admin token; see [registry.Client.AdminIdentity].
func (c *Client) AdminIdentity(ctx context.Context) (user, token string) {
	return c.registry.AdminIdentity(ctx)
}
