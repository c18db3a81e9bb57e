package command

import (
	"context"
	"net"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Platform is a cluster of Kubernetes, with the rights of who runs the command.
type Platform interface {
	Pods
	// DialAdmin connects to the admin API of the cluster's control plane.
	DialAdmin(context.Context) (net.Conn, error)
	// DialMetrics connects to where it answers as Prometheus and Jaeger do.
	DialMetrics(context.Context) (net.Conn, error)
	// Prerequisites tells what stands in the way of what YAML documents would install.
	Prerequisites(ctx context.Context, documents []byte) ([]*adminpb.Check, error)
	// TryInstall sends the CRDs and pods in YAML documents through admission control as dry runs.
	TryInstall(ctx context.Context, documents []byte) ([]health.Check, error)
	// CheckEnvironment checks the cluster's network plugin and container runtimes.
	CheckEnvironment(ctx context.Context, documents []byte) []health.Check
	// TryInjection tries pods in a namespace, or in the injected ones if it is empty: as dry runs, and with canary also a real one.
	TryInjection(ctx context.Context, namespace string, canary bool) []health.Check
	// InstallCRDs applies the CRDs that nobody else manages and waits until they are served. It returns the rejections of optional ones.
	InstallCRDs(ctx context.Context, documents []byte, each func(object, outcome string)) (rejections []error, err error)
	// Install applies and records objects. Prune deletes the recorded objects that are not in documents.
	Install(ctx context.Context, documents []byte, each func(object, outcome string)) error
	Prune(ctx context.Context, documents []byte, each func(object string)) error
	// Pending returns the workloads and load balancers in documents that are not ready. Workloads returns the installed ones as documents.
	Pending(ctx context.Context, documents []byte) ([]installation.Pending, error)
	Workloads(context.Context) []byte
	// Uninstall deletes the recorded objects and those in documents, and waits until they are gone. Purge deletes what the control
	// plane has written by itself.
	Uninstall(ctx context.Context, documents []byte, each func(object string)) error
	Purge(ctx context.Context, each func(object string)) error
	// InspectDNS reports whether the cluster's DNS server has the clusterset zone. PatchDNS adds the zone to CoreDNS, and UnpatchDNS
	// removes what it added; left is a warning.
	InspectDNS(context.Context) installation.DNS
	PatchDNS(ctx context.Context, each func(object, outcome string)) error
	UnpatchDNS(ctx context.Context, each func(object string)) (left, err error)
	// Sidecars returns the pods that have an injected proxy.
	Sidecars(context.Context) ([]installation.Pod, error)
	// Machines returns the names of the machines that have registered a workload.
	Machines(context.Context) ([]string, error)
	// HelmRelease returns the name of the Helm release that owns the installation, or "".
	HelmRelease(context.Context) (string, error)
	// Object returns an object as decoded JSON, or nil if it does not exist.
	Object(ctx context.Context, apiVersion, kind, namespace, name string) (map[string]any, error)
	// List visits the objects of a resource, PLURAL[.GROUP], in all namespaces, as JSON.
	List(ctx context.Context, resource string, visit func(name string, object []byte)) error
	// ConfigMap returns the data of a ConfigMap, or nil if it does not exist.
	ConfigMap(ctx context.Context, namespace, name string) (map[string]string, error)
	// Write makes changes of objects, all of which are tried before the first is made.
	Write(context.Context, []*adminpb.Write) error
}

// Identifier is a Platform that can identify its user to the control plane.
type Identifier interface {
	// AdminIdentity returns the user's name and a proof of the admin permission. Either may be empty.
	AdminIdentity(context.Context) (user, token string)
}

// IstioReader is a Platform that can read an Istio installation, and store the MeshSettings that matches it.
type IstioReader interface {
	IstioConfiguration(ctx context.Context, namespaces []string) istio.Configuration
	// Apply applies objects without recording them as part of the installation.
	Apply(ctx context.Context, documents []byte, each func(object, outcome string)) error
}

// PolicyReader is a Platform that can judge the cluster's policies as this release does.
//
// until: 10, because only an upgrade from 0.8.0 changes what they mean for plaintext
type PolicyReader interface {
	// DenyingPlaintext reports the policies that deny plaintext clients although no PeerAuthentication sets a mode.
	DenyingPlaintext(context.Context) ([]mesh.Finding, error)
}

// SecretWriter is a Platform that writes Secrets with the user's credentials.
type SecretWriter interface {
	PutTLSSecret(context.Context, *mesh.Credential) (replaced bool, err error)
	DeleteTLSSecret(context.Context, mesh.CredentialName) error
}

// Opener opens a Kubernetes cluster.
type Opener func(Kubernetes) (Platform, error)

// Tunnel opens a cluster and returns the tunnel to its control plane. It implements [Config.Tunnel].
func (open Opener) Tunnel(at Kubernetes) (Tunnel, error) {
	platform, err := open(at)
	if err != nil {
		return Tunnel{}, err
	}
	options := []grpc.DialOption{adminrpc.TakingOver(platform.Write), identifying(platform)}
	teams, _ := platform.(Teams)
	return Tunnel{
		DialAdmin: platform.DialAdmin, DialMetrics: platform.DialMetrics, Options: options, Object: platform.Object, Pods: platform, Teams: teams,
	}, nil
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
