package cli

import (
	"context"
	"net"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/output"
)

// Kubernetes names an API server as kubectl does.
type Kubernetes struct {
	Kubeconfig string // a file; empty: the usual one
	Context    string // empty: the present one
}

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

// inKubernetes tells whether the flags name a cluster of Kubernetes.
func (g *Globals) inKubernetes() bool { return g.kubernetes || g.Kubernetes != Kubernetes{} }

// platform opens the cluster that the flags name.
func (g *Globals) platform() (Platform, error) {
	if g.config.Platform == nil {
		return nil, exit.Usagef("this build does not include Kubernetes support")
	}
	return g.config.Platform(g.Kubernetes)
}

// sayMissing says which pods have to start anew to get the sidecars that they are to have, now that the cluster is in a federation.
func (g *Globals) sayMissing(ctx context.Context, cp client) {
	if !g.inKubernetes() {
		return
	}
	response, err := cp.mesh.Check(ctx, &admin.CheckRequest{})
	if err != nil {
		return // the cluster has joined; isthmus check says the same
	}
	for _, c := range response.GetChecks() {
		if c.GetId() == "sidecars" && c.GetStatus() != "ok" {
			g.Printer.Progressf("%s\n  fix: %s", output.Clean(c.GetMessage()), output.Clean(c.GetHint()))
		}
	}
}
