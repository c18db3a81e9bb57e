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

	"isthmus.dev/isthmus/rule"
)

// Bounds of Envoy's tables: every worker thread of every caller has one for each port and subset.
const (
	maxRing   = 1 << 20
	maxMaglev = 5_000_011
)

// balanceFields say how requests are shared among endpoints. What callers of other clusters do is not a producer's to say.
var balanceFields = []field{
	{path: "loadBalancer.simple", values: []string{"UNSPECIFIED", "ROUND_ROBIN", "LEAST_REQUEST", "LEAST_CONN", "RANDOM"}, standard: "LEAST_REQUEST", ours: "ROUND_ROBIN", producer: leave,
		note: "PASSTHROUGH is refused: a service's address is virtual", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpHeaderName", producer: leave, note: hashes, test: "translate TestOneUserOnePod"},
	{path: "loadBalancer.consistentHash.httpCookie.name", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.path", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.ttl", producer: leave, note: "who has no such cookie is given one that lasts so long; 0s: for the session", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.attributes.name", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpCookie.attributes.value", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.useSourceIp", producer: leave, note: "of TCP ports the caller's pod, of HTTP the last address in x-forwarded-for where there is one", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.httpQueryParameterName", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.ringHash.minimumRingSize", standard: "1024", producer: leave, note: "1,048,576 at most; with a ring a fifth of all users move when endpoints come or go", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.maglev.tableSize", standard: "65537", producer: leave, note: "a prime, 5,000,011 at most; maglev is what counts where neither is said", test: "config TestBalance"},
	{path: "loadBalancer.consistentHash.minimumRingSize", standard: "1024", producer: leave, note: "ringHash wins", test: "config TestBalance"},
	{path: "loadBalancer.warmup.duration", producer: leave, note: "with ROUND_ROBIN and LEAST_REQUEST; a pod of another cluster is new when its slot is", test: "config TestBalance"},
	{path: "loadBalancer.warmup.minimumPercent", standard: "10", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.warmup.aggression", standard: "1", producer: leave, test: "config TestBalance"},
	{path: "loadBalancer.warmupDurationSecs", producer: leave, note: "warmup wins", test: "config TestBalance"},
	{path: "loadBalancer.localityLbSetting.enabled", standard: "true", producer: leave, test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.failover.from", producer: leave, test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.failover.to", producer: leave, test: "translate testdata/priorities.txtar"},
	{path: "loadBalancer.localityLbSetting.distribute.from", producer: leave, note: "region, region/zone or `*`, as in to", test: "translate testdata/distribute.txtar"},
	{path: "loadBalancer.localityLbSetting.distribute.to", producer: leave, note: "shares of 100, in place of the order of zones and clusters: who is not named gets nothing", test: "translate testdata/distribute.txtar"},
	{path: "loadBalancer.localityLbSetting.failoverPriority", producer: leave, test: "translate testdata/distribute.txtar",
		note: "labels that say where an endpoint is (topology.kubernetes.io/region and /zone, topology.istio.io/cluster and /network), with =VALUE in place of the caller's; in place of the order of zones and clusters"},
	{path: "loadBalancer.zoneAwareLbSetting", refused: "requests stay in the caller's zone while one of its endpoints answers, whatever their number, and then in its cluster and region",
		instead: "leave it out; to share requests among zones write localityLbSetting.distribute, and for the order of regions localityLbSetting.failover"},
}

const hashes = "one user's requests go to one endpoint of all zones and clusters, whichever cluster they come from; with a localityLbSetting to one of the nearest"

// balance is how requests are shared; nil where only localities are spoken of.
func (m *maker) balance(lb *istio.LoadBalancerSettings, at []any) *rule.Part {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &rule.Part{Origin: m.origin(at...)}
	start := m.warmup(lb, steps)
	if hash := lb.GetConsistentHash(); hash != nil {
		if start != nil {
			m.invalid(steps("warmup"), "endpoints warm up with ROUND_ROBIN and LEAST_REQUEST alone")("leave warmup out")
		}
		m.hash(hash, out, steps("consistentHash"))
		return out
	}
	c := &clusterv3.Cluster{}
	switch lb.GetSimple() {
	case istio.LoadBalancerSettings_RANDOM:
		if start != nil {
			m.invalid(steps("warmup"), "endpoints warm up with ROUND_ROBIN and LEAST_REQUEST alone")("leave warmup out")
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
			m.invalid(steps("warmup"), "a warm-up needs a duration")("for example duration: 30s")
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
		m.invalid(steps("warmup", "aggression"), "%v is not above 0 and at most 100", aggression)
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
			m.invalid(steps("maglev", "tableSize"), "%d is not a prime up to %d", table, maxMaglev)("leave it out: 65537")
		}
		c.LbConfig = &clusterv3.Cluster_MaglevLbConfig_{MaglevLbConfig: &clusterv3.Cluster_MaglevLbConfig{TableSize: wrapperspb.UInt64(table)}}
	}
	if h.GetMaglev() == nil && (h.GetRingHash() != nil || size > 0) {
		c.LbPolicy = clusterv3.Cluster_RING_HASH
		if size > maxRing {
			m.invalid(field, "%d is more than %d: every thread of every caller has such a ring", size, maxRing)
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
			m.invalid(steps("httpHeaderName"), "%q is not the name of a header", name)
		}
		return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_Header_{Header: &routev3.RouteAction_HashPolicy_Header{HeaderName: name}}}
	case *istio.LoadBalancerSettings_ConsistentHashLB_HttpQueryParameterName:
		if name := key.HttpQueryParameterName; name == "" || len(name) > 256 || !printable(name) {
			m.invalid(steps("httpQueryParameterName"), "the name of a query parameter has 1 to 256 characters and no control characters")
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
	m.invalid(steps(), "a consistentHash has to say by what users are told apart")("write httpHeaderName, httpCookie, httpQueryParameterName or useSourceIp: true")
	return nil
}

func (m *maker) cookie(c *istio.LoadBalancerSettings_ConsistentHashLB_HTTPCookie, steps func(...any) []any) *routev3.RouteAction_HashPolicy {
	plain := func(s string) bool { return len(s) <= 256 && printable(s) && !strings.ContainsAny(s, ";,") }
	if !headerName(strings.ToLower(c.GetName())) { // a token, as names of header fields are (RFC 6265 §4.1.1)
		m.invalid(steps("name"), "%q is not the name of a cookie", c.GetName())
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
			m.invalid(steps("attributes", i), "an attribute has a name, and neither it nor its value a ';'; 16 at most")
			break
		}
		out.Attributes = append(out.Attributes, &routev3.RouteAction_HashPolicy_CookieAttribute{Name: a.Name, Value: a.Value})
	}
	return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_Cookie_{Cookie: out}}
}
