package istio

import (
	"slices"
	"strings"
)

// This file describes what the CLI reads of an Istio installation, in a cluster or in files.

// Names that Istio gives its ConfigMaps and their keys.
const (
	MeshKey      = "mesh"
	RootMap      = "istio-ca-root-cert"
	RootKey      = "root-cert.pem"
	SharedPrefix = "istio-shared-configmap-" // followed by a revision, on AKS
)

// Truncated is the reason of a finding that stands for further ones, which may concern any object.
const Truncated = "truncated"

// MayHoldMeshConfig reports whether a ConfigMap is named like that of a revision. It is one only if it has MeshKey.
func MayHoldMeshConfig(name string) bool {
	return name == "istio" || strings.HasPrefix(name, "istio-") && name != RootMap && !strings.HasPrefix(name, "istio-sidecar-injector")
}

// Source is a ConfigMap or an IstioOperator.
type Source struct {
	Kind, Namespace, Name string
	// File and Line are set for an object in a file.
	File string
	Line int
	// Text is the value of MeshKey or RootKey, or the spec of an IstioOperator.
	Text string
	// Err says why the object, which exists, could not be read.
	Err error
}

// ID names the object as findings do.
func (s Source) ID() string { return s.Kind + " " + s.Namespace + "/" + s.Name }

// Configuration is Istio's mesh-wide configuration, with what it is compared to.
type Configuration struct {
	MeshConfigs []Source
	// Root is the copy of RootMap that counts, among Roots; nil if there is none.
	Root  *Source
	Roots []Source
	// Named are the namespaces that the user named as Istio's. Ignored names the meshConfigs outside Istio's namespaces.
	Named, Ignored []string
	// Unlisted says why MeshConfigs may be incomplete.
	Unlisted error
	// Settings is the MeshSettings object as JSON; nil if there is none, or if SettingsErr is set.
	Settings    []byte
	SettingsErr error
	// Installed is set if the cluster has an Isthmus control plane.
	Installed bool
	// TrustDomain is CLUSTER.FEDERATION; empty until the cluster is in a federation.
	TrustDomain string
}

// Namespaces returns Istio's namespaces: those that the user named, or else the usual ones.
func Namespaces(named []string) []string {
	if len(named) > 0 {
		return named
	}
	return []string{"istio-system", "aks-istio-system"}
}

// Within returns the configuration in Istio's [Namespaces]. Anywhere else, a tenant can create objects with Istio's names.
func (c Configuration) Within(named []string) Configuration {
	own, all, istiods := Namespaces(named), c.MeshConfigs, map[string]bool{}
	c.Named, c.MeshConfigs, c.Root = named, nil, nil
	for _, s := range all {
		if slices.Contains(own, s.Namespace) {
			c.MeshConfigs, istiods[s.Namespace] = append(c.MeshConfigs, s), true
		} else {
			c.Ignored = append(c.Ignored, s.ID())
		}
	}
	for _, namespace := range own { // a copy may be stale where no istiod runs
		i := slices.IndexFunc(c.Roots, func(s Source) bool { return s.Namespace == namespace })
		if i >= 0 && (c.Root == nil || istiods[namespace] && !istiods[c.Root.Namespace]) {
			c.Root = &c.Roots[i]
		}
	}
	return c
}

// Role is what a pod is to a migration.
type Role int

// The roles. Pods of neither mesh have None.
const (
	None Role = iota
	IstioSidecar
	IstioAmbient
	IstioIngress
	IstioEgress
	Istiod
	IstioCNI
	// Isthmus is a pod with Isthmus's sidecar or an injected gateway.
	Isthmus
	// IsthmusUnlabelled has Isthmus's sidecar, but not the label for which Istio's proxies use mTLS.
	IsthmusUnlabelled
)

// Pod is a pod or a WorkloadEntry of either mesh.
type Pod struct {
	Namespace, Name string
	Role            Role
}

// Inventory is a cluster's objects, as decoded JSON.
type Inventory struct {
	Objects []map[string]any
	// Denied names the resources that RBAC did not allow listing.
	Denied []string
	// ClusterDomain is that of the installed control plane, if any.
	ClusterDomain string
}

// OtherMesh names the mesh, other than Istio, that an API group configures; "" if there is none.
func OtherMesh(group string) string {
	switch group {
	case "linkerd.io", "policy.linkerd.io":
		return "Linkerd"
	case "kuma.io":
		return "Kuma"
	case "consul.hashicorp.com":
		return "Consul"
	}
	return ""
}
