package scenario

import (
	"cmp"
	"fmt"
	"strings"
)

// Kind is the kind of a rule's object.
type Kind string

// The kinds. Gateways of both APIs and ReferenceGrants come with the routes for the ingress gateway.
const (
	VirtualService        Kind = "VirtualService"
	HTTPRoute             Kind = "HTTPRoute"
	GRPCRoute             Kind = "GRPCRoute"
	TLSRoute              Kind = "TLSRoute"
	DestinationRule       Kind = "DestinationRule"
	ServiceEntry          Kind = "ServiceEntry"
	SidecarScope          Kind = "Sidecar"
	AuthorizationPolicy   Kind = "AuthorizationPolicy"
	PeerAuthentication    Kind = "PeerAuthentication"
	RequestAuthentication Kind = "RequestAuthentication"
	RateLimit             Kind = "RateLimit"
	Telemetry             Kind = "Telemetry"
	MeshSettings          Kind = "MeshSettings"
	// ServiceExport and GlobalService change objects that every service has. Deleting such a rule restores the object.
	ServiceExport Kind = "ServiceExport"
	GlobalService Kind = "Service"
)

// Rule is one object. A rule replaces an earlier one with the same Key.
type Rule struct {
	Kind      Kind   `json:"kind"`
	Namespace string `json:"namespace"`
	// Service is what the rule is about. A policy without one applies to its whole namespace.
	Service string `json:"service,omitempty"`
	// Cluster is where it is applied. Empty: in every member.
	Cluster string `json:"cluster,omitempty"`
	// By is the name that a route or DestinationRule is written for, and that a route's backends have.
	By Name `json:"by,omitempty"`

	Route       Route       `json:"route,omitzero"`
	Destination Destination `json:"destination,omitzero"`
	Access      Access      `json:"access,omitzero"`
	Mesh        Mesh        `json:"mesh,omitzero"`

	// Mode is the mTLS mode of a PeerAuthentication, for Port if that is set.
	Mode string `json:"mode,omitempty"`
	Port int    `json:"port,omitempty"`
	// Tight makes a RateLimit deny nearly all marked requests, and a Sidecar hide the other namespaces.
	Tight bool `json:"tight,omitempty"`
	// Withdrawn deletes a ServiceExport. To limits it to some clusters.
	Withdrawn bool     `json:"withdrawn,omitempty"`
	To        []string `json:"to,omitempty"`
}

// Match selects requests.
type Match string

// The matches: all requests, those of a marked flow by their path or header, and POSTs.
const (
	Always   Match = ""
	ByPath   Match = "path"
	ByHeader Match = "header"
	ByMethod Match = "method"
)

// Route is what a VirtualService or a route of the Gateway API does on one port. Requests that it does not match
// go to the service itself.
type Route struct {
	Port    int  `json:"port"`
	Ingress bool `json:"ingress,omitempty"`
	// NoGrant omits the ReferenceGrant that an ingress route of the Gateway API needs in another namespace.
	NoGrant  bool      `json:"noGrant,omitempty"`
	Match    Match     `json:"match,omitempty"`
	Backends []Backend `json:"backends"`
	// Pinned turns off failover between the backends.
	Pinned    bool     `json:"pinned,omitempty"`
	TimeoutMs int      `json:"timeoutMs,omitempty"`
	Retries   *Retries `json:"retries,omitempty"`
	Mirror    string   `json:"mirror,omitempty"`
	// Reply is a status that the proxy responds with: Redirect, Direct or Abort.
	Reply   int  `json:"reply,omitempty"`
	DelayMs int  `json:"delayMs,omitempty"`
	Rewrite bool `json:"rewrite,omitempty"`
	Tag     bool `json:"tag,omitempty"`
	CORS    bool `json:"cors,omitempty"`
	// ResponseHeader adds a header to responses.
	ResponseHeader bool `json:"responseHeader,omitempty"`
}

// The values of Route.Reply.
const (
	Redirect = 302
	Direct   = 410
	Abort    = 418
)

// Backend is a share of a route. Its subset is a version or a cluster.
type Backend struct {
	Service string `json:"service"`
	Subset  string `json:"subset,omitempty"`
	Weight  int    `json:"weight"`
}

// Retries is the retry policy of a VirtualService.
type Retries struct {
	Attempts int    `json:"attempts"`
	On       string `json:"retryOn,omitempty"`
}

// Destination is the traffic policy of a DestinationRule. Every DestinationRule defines all subsets.
type Destination struct {
	// Balancer is a value of loadBalancer.simple, HashHeader or HashQuery.
	Balancer string `json:"balancer,omitempty"`
	// Locality is LocalityOff, Distribute, or a cluster to prefer.
	Locality string `json:"locality,omitempty"`
	Outliers bool   `json:"outliers,omitempty"`
	// Pool is a connectionPool whose limits the traffic stays below.
	Pool        map[string]any `json:"pool,omitempty"`
	Threshold   int            `json:"threshold,omitempty"`
	SpillOnLoad bool           `json:"spillOnLoad,omitempty"`
	// Boundary lists cluster/NAME and region/NAME.
	Boundary []string `json:"boundary,omitempty"`
}

// System is the namespace of MeshSettings and of the ingress gateway.
const System = "isthmus-system"

// Mesh is the content of MeshSettings.
type Mesh struct {
	Boundary    []string `json:"boundary,omitempty"`
	Threshold   int      `json:"threshold,omitempty"`
	SpreadZones bool     `json:"spreadZones,omitempty"`
	Global      bool     `json:"global,omitempty"`
	Lean        bool     `json:"lean,omitempty"`
	LoadAll     bool     `json:"loadAll,omitempty"`
}

// Values of Destination.
const (
	HashHeader  = "header"
	HashQuery   = "query"
	LocalityOff = "disabled"
	Distribute  = "distribute"
)

// Access is an AuthorizationPolicy with one rule.
type Access struct {
	// Action is ALLOW, DENY, AUDIT or CUSTOM. The provider of CUSTOM does not exist.
	Action string `json:"action"`
	DryRun bool   `json:"dryRun,omitempty"`
	// Principal is TRUSTDOMAIN/ns/NAMESPACE/sa/ACCOUNT. Not negates it, or Namespace.
	Principal string `json:"principal,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Not       bool   `json:"not,omitempty"`
	// Token requires a verified JWT.
	Token bool  `json:"token,omitempty"`
	Match Match `json:"match,omitempty"`
	Port  int   `json:"port,omitempty"`
}

// Name returns the name of the rule's object.
func (r Rule) Name() string {
	name := cmp.Or(r.Service, "all")
	switch {
	case r.Kind == MeshSettings:
		return "default"
	case r.Route.Ingress:
		return fmt.Sprintf("%s-ingress-%d", name, r.Route.Port)
	case r.Kind == AuthorizationPolicy:
		return name + "-" + strings.ToLower(r.Access.Action)
	}
	return name
}

// Key identifies the rule's object in a cluster.
func (r Rule) Key() string { return string(r.Kind) + " " + r.Namespace + "/" + r.Name() }

func (r Rule) String() string { return r.Key() + " in " + cmp.Or(r.Cluster, "every cluster") }

// IsRoute reports whether the rule has a Route.
func (r Rule) IsRoute() bool { return r.Route.Port != 0 }

// Exported reports whether the rule can take effect in other clusters.
func (r Rule) Exported() bool {
	return r.IsRoute() && !r.Route.Ingress || r.Kind == DestinationRule || r.Kind == ServiceExport
}
