package translate_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	aggregatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/aggregate/v3"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// site is one exporter of reviews. The client is in zone a of east, in region eu.
type site struct {
	name, region string
	// pods has one letter for each pod: r is ready, f has failed, s is starting and t is terminating.
	// In east, capitals are in zone b.
	pods          string
	band          uint8
	lost, drained bool
	// policy is the trafficPolicy of the DestinationRule that the cluster exports.
	policy string
}

var webPort = mesh.Port{Name: "http", Number: 8080, TargetPort: 8080, Protocol: mesh.HTTP}

func (s site) exporter(t *testing.T, h *translate.Host) translate.Exporter {
	e := translate.Exporter{Reachable: true, Exporter: mesh.Exporter{
		Cluster: mesh.ClusterName(s.name), Region: s.region, Ports: []uint32{8080}, LatencyBand: s.band, Lost: s.lost, Drained: s.drained,
	}}
	if s.name == "east" {
		h.Self.Region = s.region
		e.Local, e.Backends = &mesh.Service{Name: reviews, Ports: []mesh.Port{webPort}}, &mesh.Backends{}
		for i, state := range s.pods {
			zone := map[bool]string{false: "a", true: "b"}[state < 'a']
			e.Backends.Instances = append(e.Backends.Instances, &mesh.Workload{
				Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("pod-", i)}, Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}),
				Zone: zone, Ready: state == 'r' || state == 'R', Failed: state == 'f' || state == 'F', Labels: map[string]string{"version": "v1"},
				Terminating: state == 't',
			})
		}
		return e
	}
	e.Remote = &mesh.ExportedService{Name: reviews}
	for i, state := range s.pods {
		slot := mesh.Slot{Index: uint32(i), Total: 1, Labels: map[string]string{"version": "v1"}}
		slot.Healthy, slot.Failed = map[rune]uint32{'r': 1}[state], map[rune]uint32{'f': 1}[state]
		slot.Starting = map[rune]uint32{'s': 1}[state]
		e.Remote.Slots = append(e.Remote.Slots, slot)
	}
	if s.policy != "" {
		p := compiled(t, destinationRule("", "trafficPolicy: "+s.policy))[0].Policy
		h.Producers = append(h.Producers, &rule.Producer{Cluster: e.Cluster, Policies: []*rule.Policy{p}})
	}
	return e
}

func destinationRule(annotations, fields string) string {
	return fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: r, annotations: {%s}},
  spec: {host: reviews, %s}}`, annotations, fields)
}

// hostOf returns the clusterset host of reviews under a DestinationRule.
func hostOf(t *testing.T, policy string, sites ...site) *translate.Host {
	h := &translate.Host{ClusterSet: true, Ports: []mesh.Port{webPort}}
	h.Self = translate.Self{Cluster: "east", Region: "eu", Federation: testFederation}
	h.Host = rule.Host{Name: reviews.ClusterSetHost(), Service: reviews, OwnPods: true}
	h.Rules = &rule.Set{Policies: []rule.Written[rule.Policy]{{Under: reviews.LocalHost(), Rule: compiled(t, policy)[0].Policy}}}
	for _, s := range sites {
		h.Exporters = append(h.Exporters, s.exporter(t, h))
	}
	return h
}

// assignmentsOf returns a destination's assignments for the client, in the order of its aggregate if it has one.
// It checks that each Envoy cluster has a TLS context for every cluster among its endpoints.
func assignmentsOf(t *testing.T, h *translate.Host, destination string) []*endpointv3.ClusterLoadAssignment {
	t.Helper()
	rules, sockets := h.For("shop"), map[string][]string{}
	order := []string{translate.ClusterName(8080, destination, h.Name)}
	for _, r := range translate.Clusters(h, h.Ports[0], destination, rules) {
		c, parts := &clusterv3.Cluster{}, &aggregatev3.ClusterConfig{}
		if err := r.Body.UnmarshalTo(c); err != nil {
			t.Fatal(err)
		}
		if c.GetClusterType().GetTypedConfig().UnmarshalTo(parts) == nil {
			order = parts.Clusters
		}
		for _, match := range c.TransportSocketMatches {
			sockets[c.Name] = append(sockets[c.Name], match.Name)
		}
	}
	out := make([]*endpointv3.ClusterLoadAssignment, len(order))
	for _, r := range translate.Endpoints(h, h.Ports[0], destination, rules, []string{"a"})[0] {
		a, unmatched := &endpointv3.ClusterLoadAssignment{}, map[string]bool{}
		if err := r.Body.UnmarshalTo(a); err != nil {
			t.Fatal(err)
		}
		if err := a.ValidateAll(); err != nil {
			t.Error(err)
		}
		for _, group := range a.Endpoints {
			if name := group.GetLocality().GetSubZone(); name != "" && !slices.Contains(sockets[r.Name], name) {
				unmatched[name] = true
			}
		}
		if len(unmatched) > 1 {
			t.Errorf("%s has one default TLS context for the endpoints of %v", r.Name, unmatched)
		}
		out[slices.Index(order, r.Name)] = a
	}
	return out
}

// sharesOf lists the priorities, with the percentage of each cluster in those that several share: "east=40 north=60 > west".
// Zone b of east is listed as b.
func sharesOf(t *testing.T, h *translate.Host, destination string) string {
	t.Helper()
	var out []string
	for _, a := range assignmentsOf(t, h, destination) {
		weights, sums := map[uint32]map[string]float64{}, map[uint32]float64{}
		for _, group := range a.Endpoints {
			for _, e := range group.LbEndpoints {
				name := group.Locality.SubZone
				if group.Locality.Zone == "b" {
					name = "b"
				}
				if weights[group.Priority] == nil {
					weights[group.Priority] = map[string]float64{}
				}
				weights[group.Priority][name] += float64(e.LoadBalancingWeight.Value)
				sums[group.Priority] += float64(e.LoadBalancingWeight.Value)
			}
		}
		for _, priority := range slices.Sorted(maps.Keys(weights)) {
			names := slices.Sorted(maps.Keys(weights[priority]))
			for i, name := range names {
				if len(names) > 1 {
					names[i] = fmt.Sprintf("%s=%.0f", name, 100*weights[priority][name]/sums[priority])
				}
			}
			out = append(out, strings.Join(names, " "))
		}
	}
	return strings.Join(out, " > ")
}

func TestRankingOfClusters(t *testing.T) {
	const (
		half, onLoad = `isthmus.dev/failover-threshold: "50"`, `isthmus.dev/spill-on-load: "true"`
		all          = `isthmus.dev/failover-threshold: "100"`
		hash         = "trafficPolicy: {loadBalancer: {consistentHash: {httpHeaderName: user}%s}}"
		pool         = "{connectionPool: {http: {http2MaxRequests: 100}}}"
	)
	east := func(pods string) site { return site{name: "east", region: "eu", pods: pods} }
	north := func(pods string) site { return site{name: "north", region: "eu", pods: pods} }
	west := func(pods string) site { return site{name: "west", region: "us", pods: pods, band: 3} }
	with := func(s site, change func(*site)) site { change(&s); return s }
	drained, lost, pooled := func(s *site) { s.drained = true }, func(s *site) { s.lost = true }, func(s *site) { s.policy = pool }
	south, asia := site{name: "south", region: "eu", pods: "rrr"}, site{name: "asia", region: "ap", pods: "r", band: 5}
	for _, c := range []struct {
		reason, annotations, fields string
		sites                       []site
		want                        string
	}{
		{"one distance shares by ready pods", "", "", []site{east("r"), north("rs"), south, west("r")}, "east > north=25 south=75 > west"},
		{"retries can leave a large cluster", "", "", []site{north("rrrrrrr"), south}, "north=70 south=30 > north=50 south=50"},
		{"or go to the next region", "", "", []site{north("rrrrrrr"), south, west("r")}, "north=70 south=30 > west"},
		{"regions go by round trip, not by name", "", "", []site{asia, west("r")}, "west > asia"},
		{"an unmeasured region is last", "", "", []site{with(asia, func(s *site) { s.band = 0 }), west("r")}, "west > asia"},
		{"regions of one band share", "", "", []site{with(asia, func(s *site) { s.band = 3 }), west("r")}, "asia=50 west=50"},
		{"a rule's failover region precedes a nearer one", "",
			"trafficPolicy: {loadBalancer: {localityLbSetting: {failover: [{from: eu, to: ap}]}}}", []site{asia, west("r")}, "asia > west"},
		{"drained precedes lost", "", "", []site{with(east("r"), drained), with(north("r"), lost), west("r")}, "west > east > north"},
		{"a hash table omits a drained cluster", "", fmt.Sprintf(hash, ""),
			[]site{east("r"), with(north("r"), drained), west("r")}, "east=50 west=50 > north"},

		{"half of the pods keep their traffic", "", "", []site{east("rrff"), north("r")}, "east > north"},
		{"fewer spill within the region", "", "", []site{east("rffff"), north("r"), west("r")}, "east=50 north=50 > north > west"},
		{"only the missing capacity is borrowed", "", "", []site{east("rrrrffffff"), north("rrrrrrrr")}, "east=80 north=20 > north"},
		{"starting pods do not spill", "", "", []site{east("rssss"), north("r")}, "east > north"},
		{"under a threshold, the first pod of a scale-up shares", all, "", []site{east("rss"), west("rr")}, "east=33 west=67 > west"},
		{"also in another cluster", all, "", []site{north("rss"), west("rr")}, "north=33 west=67 > west"},
		{"a rolling update does not", all, "", []site{east("rstt"), west("rr")}, "east > west"},
		{"the default stays in the region", "", "", []site{east("rffff"), west("r")}, "east > west"},
		{"clusters without a region may be anywhere", "", "", []site{{name: "east", pods: "rffff"}, {name: "west", pods: "r"}}, "east > west"},
		{"a threshold crosses regions", half, "", []site{east("rffff"), west("r")}, "east=50 west=50 > west"},
		{"a threshold of 0 never spills", `isthmus.dev/failover-threshold: "0"`, "", []site{east("rffff"), north("r")}, "east > north"},
		{"a threshold of 100 replaces each failed pod", `isthmus.dev/failover-threshold: "100"`, "",
			[]site{east("rrrf"), north("rr")}, "east=75 north=25 > north"},
		{"a bad threshold leaves the default", `isthmus.dev/failover-threshold: "120"`, "",
			[]site{east("rffff"), north("r")}, "east=50 north=50 > north"},
		{"an unhealthy neighbour passes the rest on", half, "", []site{east("rfffffff"), north("rff"), west("rrrr")},
			"east=25 north=25 west=50 > north > west"},
		{"a remote priority spills too", half, "", []site{north("rfff"), west("rr")}, "north=50 west=50 > west"},
		{"a zone spills into its cluster", "", "", []site{east("rfffRRRR"), north("r")}, "b=50 east=50 > north"},
		{"a failed zone counts for the rest of its cluster", "", "", []site{east("fffR"), north("r")}, "b=50 north=50 > north"},
		{"nothing spills to a drained cluster", "", "", []site{east("rffff"), with(north("r"), drained)}, "east > north"},
		{"keys stay on their healthy pod", "", fmt.Sprintf(hash, ", localityLbSetting: {enabled: true}"),
			[]site{east("rffff"), north("r")}, "east > north"},

		{"load spills to the next priority", onLoad, "", []site{east("rR"), west("rrr"), asia}, "b=50 east=50 west=0 > west > asia"},
		{"a hash does not spill on load", onLoad, fmt.Sprintf(hash, ", localityLbSetting: {enabled: true}"),
			[]site{east("r"), west("r")}, "east > west"},

		{"an exporter's policy does not end sharing", "", "", []site{with(north("r"), pooled), south, west("r")}, "north=25 south=75 > west"},
		{"nor spill-over by health", "", "", []site{east("rffff"), with(north("r"), pooled), west("r")}, "east=50 north=50 > north > west"},
		{"nor by load", onLoad, "", []site{east("r"), with(west("r"), pooled)}, "east=100 west=0 > west"},
		{"nor a drain", "", "", []site{with(east("r"), drained), with(west("r"), pooled)}, "west > east"},
	} {
		if got := sharesOf(t, hostOf(t, destinationRule(c.annotations, c.fields), c.sites...), ""); got != c.want {
			t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
		}
	}
}

func TestDestinationRuleOverridesMeshSpillSettings(t *testing.T) {
	objects, findings := config.Decode([]config.File{{Name: "mesh.yaml", Data: []byte(`{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings,
  metadata: {name: default, namespace: isthmus-system, annotations: {isthmus.dev/failover-threshold: "100"}}, spec: {}}`)}}, "shop")
	if len(findings) > 0 {
		t.Fatal(findings)
	}
	for annotations, want := range map[string]string{
		"":                                     "east=50 west=50 > west",
		`isthmus.dev/spill-on-load: "false"`:   "east=50 west=50 > west",
		`isthmus.dev/failover-threshold: "10"`: "east > west",
	} {
		h := hostOf(t, destinationRule(annotations, ""),
			site{name: "east", region: "eu", pods: "rf"}, site{name: "west", region: "us", pods: "r"})
		h.Localities = objects[0].Value.(*rule.Object).Mesh.LocalityDefaults()
		if got := sharesOf(t, h, ""); got != want {
			t.Errorf("with {%s}: got %q, want %q", annotations, got, want)
		}
	}
}

func TestManyExportersFitEnvoysPriorities(t *testing.T) {
	for _, bands := range []int{1, 200} {
		var sites []site
		for i := range 300 {
			sites = append(sites, site{name: fmt.Sprint("c", i), region: fmt.Sprint("r", i), pods: "r", band: uint8(1 + i%bands)})
		}
		endpoints := 0
		for _, group := range assignmentsOf(t, hostOf(t, destinationRule("", ""), sites...), "")[0].Endpoints { // which validates priorities
			endpoints += len(group.LbEndpoints)
		}
		if endpoints != len(sites) {
			t.Errorf("in %d bands: %d endpoints, want %d", bands, endpoints, len(sites))
		}
	}
}

func TestConnectionsSpillOnlyUnderAThreshold(t *testing.T) {
	for annotation, want := range map[string]string{"": "east > north", `isthmus.dev/failover-threshold: "50"`: "east=67 north=33 > north"} {
		for _, undeclared := range []bool{false, true} {
			h := hostOf(t, destinationRule(annotation, ""),
				site{name: "east", region: "eu", pods: "rff"}, site{name: "north", region: "eu", pods: "r"})
			h.Ports = []mesh.Port{{Number: 8080, Protocol: mesh.TCP, Detect: undeclared}}
			if got := sharesOf(t, h, ""); got != want {
				t.Errorf("%q, undeclared port %t: got %q, want %q", annotation, undeclared, got, want)
			}
		}
	}
}
