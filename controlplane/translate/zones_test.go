package translate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// zonedScene has a client in zone a, and endpoints of reviews in east's zones a and b, in north (same region) and in west.
func zonedScene(t *testing.T) *scene {
	l := newLab(t)
	s := l.cluster("east", podIP(1), podIP(2))
	for name, zone := range map[string]string{"caller": "a", "east-0": "a", "east-1": "b"} {
		s.Workloads[mesh.WorkloadName{Namespace: "shop", Name: name}].Zone = zone
	}
	s.Remote["west"], s.Remote["north"] = exported(l.cluster("west", podIP(3))), exported(l.cluster("north", podIP(4)))
	return s
}

// priorities lists the localities of reviews by priority, such as "a b > north > west".
func priorities(t *testing.T, s *scene) string {
	resources := ResourcesOf(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions)
	of := func(typeURL string) any {
		return resources[typeURL][slices.IndexFunc(resources[typeURL], func(r Named) bool { return r.Name == ClusterName(8080, "", reviews.ClusterSetHost()) })].Message
	}
	var ranks []string
	for _, group := range of(xds.EndpointType).(*endpointv3.ClusterLoadAssignment).Endpoints {
		if int(group.Priority) == len(ranks) {
			ranks = append(ranks, "")
		}
		name := group.GetLocality().GetZone()
		if name == "" {
			name = group.GetLocality().GetSubZone()
		}
		if weight := group.GetLoadBalancingWeight(); weight != nil {
			name += fmt.Sprintf("=%d", weight.Value/10_000)
			if of(xds.ClusterType).(*clusterv3.Cluster).GetCommonLbConfig().GetLocalityWeightedLbConfig() == nil {
				t.Error("the Envoy cluster ignores the weights of localities")
			}
		}
		names := append(strings.Fields(ranks[group.Priority]), name)
		slices.Sort(names) // the clusters of one priority are interleaved
		ranks[group.Priority] = strings.Join(names, " ")
	}
	return strings.Join(ranks, " > ")
}

func TestZoneOrder(t *testing.T) {
	const (
		zoned, spread, mixed = "a > b > north > west", "a b > north > west", "a b north west"
		hash                 = "{loadBalancer: {consistentHash: {httpHeaderName: user}}}"
		shares               = "{distribute: [{from: eu/a, to: {eu/a: 70, eu/b: 30}}]}"
	)
	own := func(setting string) string { return "{loadBalancer: {localityLbSetting: " + setting + "}}" }
	for _, c := range []struct {
		reason               string
		policy, meshSetting  string
		service              bool
		kubernetes, machines string
	}{
		{"the platform decides by default", "", "", false, spread, zoned},
		{"the Service requests zones", "", "", true, zoned, zoned},
		{"a DestinationRule requests zones", own("{enabled: true}"), "", false, zoned, zoned},
		{"outlierDetection requests zones, as in Istio", "{outlierDetection: {consecutive5xxErrors: 5}}", "", false, zoned, zoned},
		{"another policy does not", "{loadBalancer: {simple: RANDOM}}", "", false, spread, zoned},
		{"the mesh requests zones", "", "{enabled: true}", false, zoned, zoned},
		{"the mesh spreads, but only within the cluster", "", "{enabled: false}", false, spread, spread},
		{"the mesh overrides outlierDetection", "{outlierDetection: {}}", "{enabled: false}", false, spread, spread},
		{"the Service overrides the mesh", "", "{enabled: false}", true, zoned, zoned},
		{"a DestinationRule overrides the Service", own("{enabled: false}"), "", true, mixed, mixed},
		{"a DestinationRule overrides the mesh", own("{}"), shares, false, zoned, zoned},
		{"the mesh orders regions", "", "{failover: [{from: eu, to: us}]}", false, zoned, zoned},
		{"the mesh ranks by labels", "", "{failoverPriority: [topology.kubernetes.io/region]}", false, "a b north > west", "a b north > west"},
		{"the mesh distributes", "", shares, false, "a=70 b=30", "a=70 b=30"},
		{"the mesh's distribution leaves no host without endpoints", "", "{distribute: [{from: eu, to: {eu/z: 100}}]}", false, "a b > north", "a > b > north"},
		{"a distribution for other clients changes nothing", own("{distribute: [{from: us, to: {us: 100}}]}"), "", false, spread, zoned},
		{"consistent hashing overrides defaults, within their regions", hash, shares, false, "a b north", "a b north"},
		{"but not the Service", hash, "", true, zoned, zoned},
	} {
		for spreadZones, want := range map[bool]string{true: c.kubernetes, false: c.machines} {
			s := zonedScene(t)
			documents := "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: {}}"
			if c.meshSetting != "" {
				documents = strings.Replace(documents, "spec: {}", "spec: {localityLbSetting: "+c.meshSetting+"}", 1)
			}
			s.Config.Rules = compiled(t, documents)
			s.Config.Rules[0].Mesh.Localities.SpreadZones = spreadZones
			if c.policy != "" {
				s.Config.Rules = append(s.Config.Rules, compiled(t, "{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: r}, spec: {host: reviews, trafficPolicy: "+c.policy+"}}")...)
			}
			if c.service {
				s.Config.Services[reviews].ZonePreference = "spec.trafficDistribution"
			}
			if got := priorities(t, s); got != want {
				t.Errorf("%s (Kubernetes: %v): got %q, want %q", c.reason, spreadZones, got, want)
			}
		}
	}
}

func TestUnreachableExporterPolicy(t *testing.T) {
	const kept, demoted, withdrawn = "a > b > north > west", "a > b > west > north", "a > b > west"
	for _, c := range []struct {
		policy      string
		lost, stale bool
		want        string
	}{
		{"", true, true, demoted},
		{"Demote", true, false, demoted},
		{"Serve", true, true, kept},
		{"Withdraw", true, false, demoted},
		{"withdraw", true, true, withdrawn},
		{"Withdraw", false, true, kept}, // after a restart, before the first attempt to connect
	} {
		s := zonedScene(t)
		s.Config.Rules = compiled(t, fmt.Sprintf("{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system, "+
			"annotations: {isthmus.dev/unreachable-exporters: %q}}, spec: {}}", c.policy))
		s.Remote["north"].Lost, s.Remote["north"].Stale = c.lost, c.stale
		if got := priorities(t, s); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
