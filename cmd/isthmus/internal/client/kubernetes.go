package client

import (
	"context"
	"net"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/cli"
)

// Platform is a cluster of Kubernetes, with the rights of who runs the command.
type Platform interface {
	// DialAdmin connects to the admin API of the cluster's control plane.
	DialAdmin(context.Context) (net.Conn, error)
	// DialMetrics connects to where it answers as Prometheus and Jaeger do.
	DialMetrics(context.Context) (net.Conn, error)
	// Prerequisites tells what stands in the way of what YAML documents would install.
	Prerequisites(ctx context.Context, documents []byte) ([]*admin.Check, error)
	// Apply makes objects as YAML documents say, and tells of each.
	Apply(ctx context.Context, documents []byte, each func(object, outcome string)) error
	// Define makes the APIs that custom resource definitions describe, but for those that somebody else has defined, and waits until they are served.
	Define(ctx context.Context, documents []byte, each func(object, outcome string)) error
	// Remove deletes objects that YAML documents name, waits until they are gone, and tells of each that was there. Purge deletes what the control
	// plane has written by itself.
	Remove(ctx context.Context, documents []byte, each func(object string)) error
	Purge(ctx context.Context, each func(object string)) error
	// ConfigMap returns the data of a ConfigMap, or nil if it does not exist.
	ConfigMap(ctx context.Context, namespace, name string) (map[string]string, error)
	// Write makes changes of objects, all of which are tried before the first is made.
	Write(context.Context, []*admin.Write) error
	// AwaitControlPlane waits until the control plane serves, and says what it waits for.
	AwaitControlPlane(ctx context.Context, say func(string)) error
}

// Identifier is a Platform that can identify its user to the control plane.
type Identifier interface {
	// AdminIdentity returns the user's name and a proof of the admin permission. Either may be empty.
	AdminIdentity(context.Context) (user, token string)
}

// Opener opens a Kubernetes cluster.
type Opener func(cli.Kubernetes) (Platform, error)

// Tunnel opens a cluster and returns the tunnel to its control plane. It implements [cli.Config.Tunnel].
func (open Opener) Tunnel(at cli.Kubernetes) (cli.Tunnel, error) {
	platform, err := open(at)
	if err != nil {
		return cli.Tunnel{}, err
	}
	options := []grpc.DialOption{adminrpc.TakingOver(platform.Write), identifying(platform)}
	return cli.Tunnel{DialAdmin: platform.DialAdmin, DialMetrics: platform.DialMetrics, Options: options}, nil
}

// identifying returns the dial option that sends the user's identity with privileged requests.
func identifying(platform Platform) grpc.DialOption {
	identifier, ok := platform.(Identifier)
	if !ok {
		return grpc.EmptyDialOption{}
	}
	return adminrpc.Identifying(func(ctx context.Context) adminrpc.Identity {
		user, token := identifier.AdminIdentity(ctx)
		return adminrpc.Identity{User: user, Token: token}
	})
}
