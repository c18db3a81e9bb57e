package config

import (
	"slices"
	"strings"
	"sync"
)

// The kinds of objects.
const (
	KindService         = "Service"
	KindServiceExport   = "ServiceExport"
	KindVirtualService  = "VirtualService"
	KindDestinationRule = "DestinationRule"
	KindServiceEntry    = "ServiceEntry"
	KindGateway         = "Gateway"
	KindWorkloadEntry   = "WorkloadEntry"
	KindWorkloadGroup   = "WorkloadGroup"
	KindSidecar         = "Sidecar"
	KindEnvoyFilter     = "EnvoyFilter"

	KindPeerAuthentication    = "PeerAuthentication"
	KindRequestAuthentication = "RequestAuthentication"
	KindAuthorizationPolicy   = "AuthorizationPolicy"

	KindMeshSettings = "MeshSettings"
	KindRateLimit    = "RateLimit"

	KindObserverGrant = "ObserverGrant"
	KindTelemetry     = "Telemetry"
)

// Kind is a kind of object that this version acts on.
type Kind struct {
	Name  string // "VirtualService"
	Short string // as kubectl abbreviates it: "vs"
	Group string // of its API; empty for Kubernetes' own
	// Versions of its API that are read. Objects made here are of the first.
	Versions []string
}

var (
	istioVersions    = []string{"v1", "v1beta1", "v1alpha3"}
	securityVersions = []string{"v1", "v1beta1"}
)

// Kinds lists the kinds in the order in which people read them. It is the one list of them; what a kind's fields are is
// beside it in this package (kinds), what it shows in columns is the command line's.
func Kinds() []Kind {
	return append([]Kind{
		{Name: KindService, Short: "svc", Versions: []string{"v1"}},
		{Name: KindServiceExport, Short: "svcex", Group: "multicluster.x-k8s.io", Versions: []string{"v1beta1", "v1alpha1"}},
		{Name: KindVirtualService, Short: "vs", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindDestinationRule, Short: "dr", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindServiceEntry, Short: "se", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindGateway, Short: "gw", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindWorkloadEntry, Short: "we", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindWorkloadGroup, Short: "wg", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindSidecar, Short: "sdc", Group: "networking.istio.io", Versions: istioVersions},
		{Name: KindEnvoyFilter, Short: "ef", Group: "networking.istio.io", Versions: []string{"v1alpha3"}},
		{Name: KindPeerAuthentication, Short: "pa", Group: "security.istio.io", Versions: securityVersions},
		{Name: KindRequestAuthentication, Short: "ra", Group: "security.istio.io", Versions: securityVersions},
		{Name: KindAuthorizationPolicy, Short: "ap", Group: "security.istio.io", Versions: securityVersions},
		{Name: KindTelemetry, Short: "tel", Group: "telemetry.istio.io", Versions: []string{"v1", "v1alpha1"}},
		{Name: KindRateLimit, Short: "rl", Group: "isthmus.dev", Versions: []string{"v1alpha1"}},
		{Name: KindObserverGrant, Short: "og", Group: "isthmus.dev", Versions: []string{"v1alpha1"}},
		{Name: KindMeshSettings, Short: "ms", Group: "isthmus.dev", Versions: []string{"v1alpha1"}},
	}, gatewayAPIKinds()...)
}

// APIVersion is what objects of the kind that are made here have.
func (k Kind) APIVersion() string { return strings.TrimPrefix(k.Group+"/"+k.Versions[0], "/") }

// Resource is what the kind is called in paths of Kubernetes' API: its plural, "virtualservices".
func (k Kind) Resource() string {
	name := strings.ToLower(k.Written())
	stem, y := strings.CutSuffix(name, "y")
	switch {
	case strings.HasSuffix(name, "s"):
		return name
	case y && !strings.ContainsAny(stem[len(stem)-1:], "aeiou"):
		return stem + "ies"
	}
	return name + "s"
}

// KindNamed finds the kind that a person means: any case, singular, plural or short.
func KindNamed(typed string) (Kind, bool) {
	k, found := kindsBySpelling()[strings.ToLower(typed)]
	k.Versions = slices.Clone(k.Versions)
	return k, found
}

var kindsBySpelling = sync.OnceValue(func() map[string]Kind {
	all := map[string]Kind{}
	for _, k := range slices.Backward(append(Kinds(), namespaceKind().Kind)) { // the first kind keeps a shared spelling
		for _, name := range []string{strings.ToLower(k.Name), k.Resource(), k.Resource() + "." + k.Group, k.Short} {
			all[name] = k
		}
	}
	return all
})
