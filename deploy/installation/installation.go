// Package installation describes a Kubernetes installation to the commands that manage it, without Kubernetes types.
package installation

// Part is the role of an object that an installation waits for.
type Part int

// The values of Part.
const (
	ControlPlane    Part = iota
	Workload             // any other Deployment or DaemonSet
	GatewayBalancer      // the load balancer of the east-west gateway
	Balancer             // any other load balancer
)

// Pending is an object that is not ready yet.
type Pending struct {
	Part   Part
	Object string // KIND NAMESPACE/NAME
	Reason string
	// Hint is set only if the object is unlikely to become ready without the user's help.
	Hint string
	// Overdue marks a load balancer that has lacked an address for so long that waiting is pointless.
	Overdue bool
}

// Stuck reports whether the object needs the user's help.
func (p Pending) Stuck() bool { return p.Hint != "" }

// Manager is the field manager of the objects that `isthmus install` applies.
const Manager = "isthmus-install"

// The annotations of a published chart, with the defaults of image.registry and image.tag. templates/zz_values.yaml reads them.
const (
	RegistryAnnotation = "imageRegistry"
	TagAnnotation      = "imageTag"
)

// Flux labels the objects of a release with its HelmRelease. By default, Helm's record of the release is in that namespace.
const FluxName, FluxNamespace = "helm.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/namespace"
