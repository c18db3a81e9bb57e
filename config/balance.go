package config

import (
	"math/big"
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Bounds of Envoy's tables: every worker thread of every caller has one for each port and subset.
const (
	maxRing   = 1 << 20
	maxMaglev = 5_000_011
)

// balanceFields say how requests are shared among endpoints. What callers of other clusters do is not a producer's to say.
var balanceFields = []field{
	{path: "loadBalancer.simple", values: []string{"UNSPECIFIED", "ROUND_ROBIN", "LEAST_REQUEST", "LEAST_CONN", "RANDOM", "PASSTHROUGH"}, standard: "LEAST_REQUEST", ours: "ROUND_ROBIN", producer: leave,
		note: "PASSTHROUGH acts as the default, with a warning: a virtual IP is not an endpoint. Requests to the pods of a headless Service always keep their address.", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpHeaderName", producer: leave, note: hashes, test: "translate TestOneUserOnePod"},
	{path: "loadBalancer.consistentHash.httpCookie.name", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.path", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.ttl", producer: leave, note: "If a request lacks the cookie, the proxy sets one with this lifetime. `0s` creates a session cookie.", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.attributes.name", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.attributes.value", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.useSourceIp", producer: leave, note: "On TCP ports, the hash key is the client pod's IP. On HTTP ports, it is the last address in `x-forwarded-for`, if the request has that header.", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpQueryParameterName", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.ringHash.minimumRingSize", standard: "1024", producer: leave, note: "At most 1,048,576. When endpoints change, ring hash remaps more keys than Maglev.", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.maglev.tableSize", standard: "65537", producer: leave, note: "A prime, at most 5,000,011. Maglev is used when neither `ringHash` nor `maglev` is set.", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.minimumRingSize", standard: "1024", producer: leave, note: "`ringHash` takes precedence.", test: "config TestBalance"},
	{path: "loadBalancer.warmup.duration", producer: leave, note: "Only with ROUND_ROBIN and LEAST_REQUEST. An endpoint in another cluster starts to warm up when its [slot](../concepts.md#slot) first appears.", test: "config TestBalance"},
	{path: "loadBalancer.warmup.minimumPercent", standard: "10", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.warmup.aggression", standard: "1", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.warmupDurationSecs", producer: leave, note: "`warmup` takes precedence.", test: "config TestBalance"},
	{path: "loadBalancer.localityLbSetting.enabled", standard: "true", producer: leave,
		note: "`true` makes clients prefer their own zone, also without `outlierDetection`. `false` spreads requests over all zones and clusters.", test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.failover.from", producer: leave, test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.failover.to", producer: leave, test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.distribute.from", producer: leave, note: "`REGION`, `REGION/ZONE` or `*`. The keys of `to` have the same form.", test: "translate testdata/distribute.txtar"},
	{path: "loadBalancer.localityLbSetting.distribute.to", producer: leave, note: "Percentages that add up to 100. They replace the default locality order. Unlisted localities receive no traffic.", test: "translate testdata/distribute.txtar"},
	{path: "loadBalancer.localityLbSetting.failoverPriority", producer: leave, test: "translate testdata/distribute.txtar",
		note: "Replaces the default locality order. Accepts `topology.kubernetes.io/region`, `topology.kubernetes.io/zone`, `topology.istio.io/cluster` and `topology.istio.io/network`. An entry `LABEL=VALUE` prefers endpoints whose label has that value, instead of the client's value. Other labels are ignored with a warning."},
	{path: "loadBalancer.zoneAwareLbSetting", refused: "sidecars do not know how a service's clients are distributed over zones",
		instead: "use localityLbSetting to prefer the client's zone, or localityLbSetting.distribute to set each zone's share"},
}

const hashes = "Requests with the same key go to the same endpoint across all zones and clusters, from any client cluster. If this rule sets `localityLbSetting` or the Service sets `trafficDistribution`, the hash chooses only among the nearest endpoints. A global `cluster.local` name prefers its own cluster."

// balance is how requests are shared; nil where only localities are spoken of.
func (m *maker) balance(lb *istio.LoadBalancerSettings, at []any) *rule.Part {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &rule.Part{Origin: m.origin(at...)}
	start := m.warmup(lb, steps)
	if hash := lb.GetConsistentHash(); hash != nil {
		if start != nil {
			m.warning(mesh.CodeNoEffect, steps("warmup"), "warmup is ignored, as in Istio: it works only with ROUND_ROBIN and LEAST_REQUEST")("remove warmup")
		}
		m.hash(hash, out, steps("consistentHash"))
		return out
	}
	if lb.GetSimple() == istio.LoadBalancerSettings_PASSTHROUGH {
		m.warning(mesh.CodeNoEffect, steps("simple"), "PASSTHROUGH acts as the default load balancer: clients call a virtual IP, which only the proxy can map to an endpoint")(
			"remove simple; to reach the address that the client chose, use a headless Service or a ServiceEntry with resolution NONE")
	}
	c := &clusterv3.Cluster{}
	switch lb.GetSimple() {
	case istio.LoadBalancerSettings_RANDOM:
		if start != nil {
			m.warning(mesh.CodeNoEffect, steps("warmup"), "warmup is ignored, as in Istio: it works only with ROUND_ROBIN and LEAST_REQUEST")("remove warmup")
		}
		c.LbPolicy = clusterv3.Cluster_RANDOM
	//lint:ignore SA1019 it is what people wrote before LEAST_REQUEST
	case istio.LoadBalancerSettings_LEAST_REQUEST, istio.LoadBalancerSettings_LEAST_CONN:
		c.LbPolicy = clusterv3.Cluster_LEAST_REQUEST
		if start != nil {
			c.LbConfig = &clusterv3.Cluster_LeastRequestLbConfig_{LeastRequestLbConfig: &clusterv3.Cluster_LeastRequestLbConfig{SlowStartConfig: start}}
		}
	default:
		if lb.LbPolicy == nil && start == nil {
			return nil
		}
		if start != nil {
			c.LbConfig = &clusterv3.Cluster_RoundRobinLbConfig_{RoundRobinLbConfig: &clusterv3.Cluster_RoundRobinLbConfig{SlowStartConfig: start}}
		}
	}
	out.HTTP = rule.Encode(c)
	out.TCP = out.HTTP
	return out
}

// warmup gives new endpoints their share little by little.
func (m *maker) warmup(lb *istio.LoadBalancerSettings, steps func(...any) []any) *clusterv3.Cluster_SlowStartConfig {
	//lint:ignore SA1019 it is what people wrote before warmup
	w, window := lb.Warmup, m.duration(lb.WarmupDurationSecs, steps("warmupDurationSecs")...)
	if w != nil {
		if window = m.duration(w.Duration, steps("warmup", "duration")...); window == 0 {
			m.invalid(steps("warmup"), "warmup requires a duration")("for example duration: 30s")
		}
	}
	if window == 0 {
		return nil
	}
	aggression, least := 1.0, 10.0
	if w.GetAggression() != nil {
		aggression = w.Aggression.Value
	}
	if w.GetMinimumPercent() != nil {
		least = w.MinimumPercent.Value
	}
	if !(aggression > 0 && aggression <= 100) {
		m.invalid(steps("warmup", "aggression"), "%v must be greater than 0 and at most 100", aggression)
	}
	if !(least >= 0 && least <= 100) {
		m.invalid(steps("warmup", "minimumPercent"), "%v is not a percentage", least)
	}
	return &clusterv3.Cluster_SlowStartConfig{
		SlowStartWindow: durationpb.New(window), MinWeightPercent: &typev3.Percent{Value: least},
		Aggression: &corev3.RuntimeDouble{DefaultValue: aggression, RuntimeKey: "isthmus.warmup.aggression"},
	}
}

// hash keeps each user at one endpoint: the cluster has the table, the route says by what users are told apart. Where a rule does not ask
// for a ring it is Maglev's table: when endpoints go, a ring moves a fifth of the others' users too (docs/design/routing.md#destinationrule-semantics).
func (m *maker) hash(h *istio.LoadBalancerSettings_ConsistentHashLB, out *rule.Part, at []any) {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	c := &clusterv3.Cluster{LbPolicy: clusterv3.Cluster_MAGLEV}
	//lint:ignore SA1019 it is what people wrote before ringHash
	size, field := h.MinimumRingSize, steps("minimumRingSize")
	if ring := h.GetRingHash(); ring != nil {
		size, field = ring.MinimumRingSize, steps("ringHash", "minimumRingSize")
	}
	if table := h.GetMaglev().GetTableSize(); table > 0 {
		if table > maxMaglev || !new(big.Int).SetUint64(table).ProbablyPrime(0) {
			m.invalid(steps("maglev", "tableSize"), "%d must be a prime, at most %d", table, maxMaglev)("remove tableSize to use the default, 65537")
		}
		c.LbConfig = &clusterv3.Cluster_MaglevLbConfig_{MaglevLbConfig: &clusterv3.Cluster_MaglevLbConfig{TableSize: wrapperspb.UInt64(table)}}
	}
	if h.GetMaglev() == nil && (h.GetRingHash() != nil || size > 0) {
		c.LbPolicy = clusterv3.Cluster_RING_HASH
		if size > maxRing {
			m.invalid(field, "ring size %d exceeds the limit of %d: every worker thread of every client proxy holds a copy", size, maxRing)
		} else if size > 0 {
			c.LbConfig = &clusterv3.Cluster_RingHashLbConfig_{RingHashLbConfig: &clusterv3.Cluster_RingHashLbConfig{MinimumRingSize: wrapperspb.UInt64(size)}}
		}
	}
	by := m.hashKey(h, steps)
	if by == nil {
		return
	}
	out.HTTP, out.Route = rule.Encode(c), rule.Encode(&routev3.RouteAction{HashPolicy: []*routev3.RouteAction_HashPolicy{by}})
	if h.GetUseSourceIp() { // nothing else is known of a connection
		out.TCP = out.HTTP
		out.Proxy = rule.Encode(&tcpproxyv3.TcpProxy{HashPolicy: []*typev3.HashPolicy{{PolicySpecifier: &typev3.HashPolicy_SourceIp_{SourceIp: &typev3.HashPolicy_SourceIp{}}}}})
	}
}

// hashKey is by what users are told apart.
func (m *maker) hashKey(h *istio.LoadBalancerSettings_ConsistentHashLB, steps func(...any) []any) *routev3.RouteAction_HashPolicy {
	switch key := h.HashKey.(type) {
	case *istio.LoadBalancerSettings_ConsistentHashLB_HttpHeaderName:
		name := strings.ToLower(key.HttpHeaderName)
		if !headerName(name) {
			m.invalid(steps("httpHeaderName"), "%q is not a valid header name", name)
		}
		return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_Header_{Header: &routev3.RouteAction_HashPolicy_Header{HeaderName: name}}}
	case *istio.LoadBalancerSettings_ConsistentHashLB_HttpQueryParameterName:
		if name := key.HttpQueryParameterName; name == "" || len(name) > 256 || !printable(name) {
			m.invalid(steps("httpQueryParameterName"), "a query parameter name must have 1 to 256 characters and no control characters")
		}
		return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_QueryParameter_{
			QueryParameter: &routev3.RouteAction_HashPolicy_QueryParameter{Name: key.HttpQueryParameterName}}}
	case *istio.LoadBalancerSettings_ConsistentHashLB_HttpCookie:
		return m.cookie(key.HttpCookie, func(s ...any) []any { return steps(append([]any{"httpCookie"}, s...)...) })
	case *istio.LoadBalancerSettings_ConsistentHashLB_UseSourceIp:
		if key.UseSourceIp {
			return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_ConnectionProperties_{
				ConnectionProperties: &routev3.RouteAction_HashPolicy_ConnectionProperties{SourceIp: true}}}
		}
	}
	m.warning(mesh.CodeNoEffect, steps(), "consistentHash has no hash key, so requests have no affinity")("set httpHeaderName, httpCookie, httpQueryParameterName or useSourceIp: true")
	return nil
}

func (m *maker) cookie(c *istio.LoadBalancerSettings_ConsistentHashLB_HTTPCookie, steps func(...any) []any) *routev3.RouteAction_HashPolicy {
	plain := func(s string) bool { return len(s) <= 256 && printable(s) && !strings.ContainsAny(s, ";,") }
	if !headerName(strings.ToLower(c.GetName())) { // a token, as names of header fields are (RFC 6265 §4.1.1)
		m.invalid(steps("name"), "%q is not a valid cookie name", c.GetName())
	}
	if !plain(c.GetPath()) {
		m.invalid(steps("path"), "%q is not a path", c.GetPath())
	}
	out := &routev3.RouteAction_HashPolicy_Cookie{Name: c.GetName(), Path: c.GetPath()}
	if c.GetTtl() != nil {
		out.Ttl = durationpb.New(m.duration(c.Ttl, steps("ttl")...))
	}
	for i, a := range c.GetAttributes() {
		if a.GetName() == "" || !plain(a.GetName()) || !plain(a.GetValue()) || i >= 16 {
			m.invalid(steps("attributes", i), "a cookie can have at most 16 attributes; each needs a name, and names and values must not contain ';' or ','")
			break
		}
		out.Attributes = append(out.Attributes, &routev3.RouteAction_HashPolicy_CookieAttribute{Name: a.Name, Value: a.Value})
	}
	return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_Cookie_{Cookie: out}}
}
