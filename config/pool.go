package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	matcherconfigv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/xdsname"
)

// usualConnect is Istio's default connect timeout. Only a longer one gets a finding.
const usualConnect = 10 * time.Second

// minPingTimeout is the keepalive timeout of the Fast profile. Busy proxies miss a shorter one.
const minPingTimeout = 800 * time.Millisecond

// manyRetries is how many requests are under way at a gateway that stands still before that is found, at 1,000 a second.
const manyRetries = 1300

// poolFields bound connections and what is under way on them.
var poolFields = []field{
	{path: "connectionPool.tcp.maxConnections", standard: "2^32-1", producer: allow, note: "Circuit breaking. Also limits concurrent requests, unless `h2UpgradePolicy` is UPGRADE or `maxConcurrentStreams` is set. When the rule is exported, other clusters use at least 8.", test: "config TestPoolOfOne"},
	{path: "connectionPool.tcp.connectTimeout", standard: "10s", ours: "8s", producer: allow, note: "Includes the TLS handshake. The default is 0.7 s with the [Fast profile](timeouts.md#failure-detection-profiles). Importing clusters clamp it to 50 ms–8 s.", test: "config TestSlowConnectTimeout"},
	{path: "connectionPool.tcp.maxConnectionDuration", standard: "none", ours: "45 min for HTTP", producer: allow, note: "An HTTP connection is replaced at this age, or after 45 min, and its requests complete. A TCP connection is closed. When the rule is exported, other clusters use at least 1 s.", test: "config TestPolicyValues"},
	{path: "connectionPool.tcp.idleTimeout", standard: "1h", ours: "none; 1h at ingress gateways", producer: allow, note: "Applies to TCP ports. `0s` disables it. When the rule is exported, other clusters use at least 1 s.", test: "config TestPolicyValues"},
	{path: "connectionPool.tcp.tcpKeepalive.probes", standard: "9", ours: "11", producer: leave, test: "config TestPolicyValues"},
	{path: "connectionPool.tcp.tcpKeepalive.time", standard: "2h", ours: "20s", producer: leave, note: "Whole seconds. Also limits how long a busy connection outlasts a [lost path](timeouts.md#lost-paths). For a host with endpoints in other clusters, it is at most 20 s.", test: "config TestPolicyValues"},
	{path: "connectionPool.tcp.tcpKeepalive.interval", standard: "75s", ours: "10s", producer: leave, test: "config TestPolicyValues"},
	{path: "connectionPool.http.http1MaxPendingRequests", standard: "2^32-1", producer: allow, note: "When the rule is exported, other clusters use at least 8.", test: "config TestPoolOfOne"},
	{path: "connectionPool.http.http2MaxRequests", standard: "2^32-1", producer: allow, note: "When the rule is exported, other clusters use at least 8.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.maxRequestsPerConnection", standard: "2^29", producer: allow, note: "When the rule is exported, other clusters use at least 8.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.maxConcurrentStreams", standard: "2^31-1", ours: "120; 500 with `maxConnections`", producer: allow, note: "Per connection. 500 or more means the default; further requests open another connection. When the rule is exported, other clusters use at least 8.", test: "config TestPoolOfOne"},
	{path: "connectionPool.http.maxRetries", standard: "2^32-1", producer: allow,
		note: "Concurrent retries, including those of failed connections. The built-in [retry budget](failover.md#retry-budget) also applies. When the rule is exported, other clusters use at least 8.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.idleTimeout", standard: "1h", ours: "30s; 7m across clusters; 1h without mesh mTLS", producer: allow, note: "`0s` disables it between sidecars. Other values also apply from the server's sidecar to its application, where the default is 1 s, which is also the maximum for HTTP/2. When the rule is exported, other clusters use at least 1 s.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.http2KeepAlive.interval", standard: "none", ours: "1s; 5s across clusters", producer: leave, note: "Clamped to 1–45 s, because gateways close silent connections. It is raised if the first PING would time out before `connectTimeout`.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.http2KeepAlive.timeout", standard: "none", ours: "8s; 24s across clusters", producer: leave, note: "The default is 0.8 s with the Fast profile. A value below 0.8 s is raised to 0.8 s.", test: "config TestPolicyValues"},
	{path: "connectionPool.http.h2UpgradePolicy", values: []string{"DEFAULT", "DO_NOT_UPGRADE", "UPGRADE"}, standard: "DEFAULT", producer: allow, note: "UPGRADE selects HTTP/2 for external services. DO_NOT_UPGRADE gives each [WebSocket](http.md#websockets) its own HTTP/1.1 connection between proxies. Other requests always use HTTP/2 between sidecars, and HTTP/1.1 to an application's HTTP port.",
		test: "config TestPoolOfOne"},
	{path: "connectionPool.http.useClientProtocol", standard: "false", producer: leave, note: "Only for traffic without mesh mTLS, which the server's sidecar then passes on in the same version. Takes precedence over `h2UpgradePolicy`.", test: "translate testdata/outside-tls.txtar"},
}

// limits are the parts of a policy that Envoy has in one: it cannot have those of a subset without those of the host.
type limits struct {
	*istio.ConnectionPoolSettings
	budget *istio.TrafficPolicy_RetryBudget
	errors []uint32 // codes that count as errors
	// said tells that the policy itself says any of it, own that it says it of the pool.
	said, own bool
}

func limitsOf(p, below *istio.TrafficPolicy) limits {
	l := limits{ConnectionPoolSettings: p.ConnectionPool, budget: p.RetryBudget, errors: p.GetOutlierDetection().GetOutlierDetectionHttpErrorCodes(), own: p.ConnectionPool != nil}
	inherited := below.GetOutlierDetection().GetOutlierDetectionHttpErrorCodes()
	l.said = l.own || l.budget != nil || !slices.Equal(l.errors, inherited) && p.OutlierDetection != nil
	if !l.own {
		l.ConnectionPoolSettings = below.GetConnectionPool()
	}
	if l.budget == nil {
		l.budget = below.GetRetryBudget()
	}
	if p.OutlierDetection == nil {
		l.errors = inherited
	}
	return l
}

// pool compiles a connection pool under both failure detection profiles, because the mesh's profile is not known yet.
func (m *maker) pool(p limits, at []any) *rule.Part {
	out := m.poolUnder(resilience.Patient, p, at)
	quiet := *m
	quiet.r = &report{file: m.r.file}
	out.Fast = quiet.poolUnder(resilience.Fast, p, at)
	return out
}

// poolUnder bounds connections. Between sidecars one HTTP/2 connection would carry any number of requests, so where a rule counts
// connections each carries one request at a time: maxConnections then bounds what the application sees, as it does with
// HTTP/1.1. h2UpgradePolicy UPGRADE asks for the other meaning.
func (m *maker) poolUnder(profile resilience.Profile, p limits, at []any) *rule.Part {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	tcp, http := p.GetTcp(), p.GetHttp()
	ownConnect := m.duration(tcp.GetConnectTimeout(), steps("tcp", "connectTimeout")...)
	connect := cmp.Or(ownConnect, profile.ConnectTimeout())
	if p.own {
		m.slower(connect, http.GetMaxRetries(), steps)
	}
	options, http2 := profile.HTTP2(connect)
	idle := m.duration(http.GetIdleTimeout(), steps("http", "idleTimeout")...)
	if http.GetIdleTimeout() != nil { // 0s disables it
		options.CommonHttpProtocolOptions.IdleTimeout = durationpb.New(idle)
	}
	if n := m.count(http.GetMaxRequestsPerConnection(), steps("http", "maxRequestsPerConnection")); n.Value != resilience.Unlimited {
		options.CommonHttpProtocolOptions.MaxRequestsPerConnection = n
	}
	if n := m.count(http.GetMaxConcurrentStreams(), steps("http", "maxConcurrentStreams")); n.Value != resilience.Unlimited {
		http2.MaxConcurrentStreams.Value = min(n.Value, http2.MaxConcurrentStreams.Value) // more could fill the connection's window
	} else if tcp.GetMaxConnections() > 0 && http.GetH2UpgradePolicy() != istio.ConnectionPoolSettings_HTTPSettings_UPGRADE {
		http2.MaxConcurrentStreams = wrapperspb.UInt32(1)
	}
	if k := http.GetHttp2KeepAlive(); k != nil {
		http2.ConnectionKeepalive = m.keepalive(k, http2.ConnectionKeepalive, ownConnect, steps("http", "http2KeepAlive"))
	}
	proxy := &tcpproxyv3.TcpProxy{}
	if idle := tcp.GetIdleTimeout(); idle != nil {
		proxy.IdleTimeout = durationpb.New(m.duration(idle, steps("tcp", "idleTimeout")...))
	}
	if life := m.duration(tcp.GetMaxConnectionDuration(), steps("tcp", "maxConnectionDuration")...); life > 0 {
		proxy.MaxDownstreamConnectionDuration = durationpb.New(life)
		options.CommonHttpProtocolOptions.MaxConnectionDuration = durationpb.New(min(life, resilience.ConnectionLife))
	}
	if len(p.errors) > 0 {
		options.OutlierDetection = m.errorCodes(p.errors, append(slices.Clone(at[:len(at)-1]), "outlierDetection", "outlierDetectionHttpErrorCodes"))
	}
	breakers := resilience.Breakers()
	limit := breakers.Thresholds[0]
	limit.MaxConnections = m.count(tcp.GetMaxConnections(), steps("tcp", "maxConnections"))
	limit.MaxPendingRequests = m.count(http.GetHttp1MaxPendingRequests(), steps("http", "http1MaxPendingRequests"))
	limit.MaxRequests = m.count(http.GetHttp2MaxRequests(), steps("http", "http2MaxRequests"))
	limit.MaxRetries = m.count(http.GetMaxRetries(), steps("http", "maxRetries"))
	if p.budget != nil {
		limit.RetryBudget = m.budget(p.budget, append(slices.Clone(at[:len(at)-1]), "retryBudget"))
	}
	forHTTP, forTCP := resilience.Pool(connect, options), resilience.Pool(connect, nil)
	for _, c := range []*clusterv3.Cluster{forHTTP, forTCP} {
		c.CircuitBreakers = breakers
		if k := tcp.GetTcpKeepalive(); k != nil {
			c.UpstreamConnectionOptions = &clusterv3.UpstreamConnectionOptions{TcpKeepalive: m.probes(k, steps("tcp", "tcpKeepalive"))}
		}
	}
	if http.GetH2UpgradePolicy() == istio.ConnectionPoolSettings_HTTPSettings_DO_NOT_UPGRADE {
		forHTTP.Metadata = &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{xdsname.DedicatedKey: {}}}
	}
	out := &rule.Part{Origin: m.origin(at...), HTTP: rule.Encode(forHTTP), TCP: rule.Encode(forTCP), Proxy: rule.Encode(proxy), Idle: idle}
	out.OwnKeepalive = tcp.GetTcpKeepalive() != nil
	switch {
	case http.GetUseClientProtocol():
		out.Speech = rule.AsCalled
	case http.GetH2UpgradePolicy() == istio.ConnectionPoolSettings_HTTPSettings_UPGRADE:
		out.Speech = rule.HTTP2
	}
	return out
}

// count is a limit; none is no limit.
func (m *maker) count(n int32, at []any) *wrapperspb.UInt32Value {
	if n < 0 {
		m.invalid(at, "%d must not be negative", n)
	}
	if n <= 0 {
		return wrapperspb.UInt32(resilience.Unlimited)
	}
	return wrapperspb.UInt32(uint32(n))
}

// slower says what a pool costs when a gateway or peer stands still.
func (m *maker) slower(connect time.Duration, retries int32, steps func(...any) []any) {
	if connect > usualConnect {
		m.info(mesh.CodeSlowFailover, steps("tcp", "connectTimeout"),
			"a request that waits for a connection to an unresponsive gateway or endpoint is retried elsewhere after %v instead of %v",
			connect, resilience.GiveUpTimeout)("remove connectTimeout, unless connections need that long")
	}
	if retries > 0 && retries < manyRetries {
		m.info(mesh.CodeSharedKnob, steps("http", "maxRetries"), "Envoy has one retry limit for error responses and connection failures: if many connections fail at once, for "+
			"example at an unresponsive gateway, only %d requests are retried and the rest fail", retries)("remove it: the built-in retry budget already limits retries of error responses to 20%% extra load")
	}
}

// keepalive returns the PINGs that a rule sets, in place of those of the profile, standard.
func (m *maker) keepalive(k *istio.ConnectionPoolSettings_HTTPSettings_ConnectionKeepalive, standard *corev3.KeepaliveSettings, connect time.Duration, at []any) *corev3.KeepaliveSettings {
	steps := func(s string) []any { return append(slices.Clone(at), s) }
	interval, timeout := m.duration(k.Interval, steps("interval")...), m.duration(k.Timeout, steps("timeout")...)
	if interval == 0 || timeout == 0 {
		m.invalid(at, "http2KeepAlive needs an interval and a timeout")("for example interval: 10s, timeout: 2s")
		return standard
	}
	// Envoy starts the interval when it begins to connect, so the first PING must not time out before the rule's connect timeout.
	timeout = max(timeout, minPingTimeout)
	interval = min(max(interval, resilience.PingInterval, connect-timeout), resilience.MaxKeepalive)
	out := &corev3.KeepaliveSettings{Interval: durationpb.New(interval), Timeout: durationpb.New(timeout)}
	if found, usual := out.Interval.AsDuration()+out.Timeout.AsDuration(), standard.Interval.AsDuration()+standard.Timeout.AsDuration(); found > usual {
		m.info(mesh.CodeSlowFailover, at, "requests in flight to an unresponsive gateway or endpoint are retried elsewhere after up to %v instead of %v", found, usual)("remove http2KeepAlive, unless frequent pings are too costly")
	}
	return out
}

// probes are those of the kernel, which counts in seconds.
func (m *maker) probes(k *istio.ConnectionPoolSettings_TCPSettings_TcpKeepalive, at []any) *corev3.TcpKeepalive {
	seconds := func(d *durationpb.Duration, field string) *wrapperspb.UInt32Value {
		v := m.duration(d, append(slices.Clone(at), field)...)
		if v == 0 {
			return nil
		}
		return wrapperspb.UInt32(uint32(max(v, time.Second) / time.Second))
	}
	out := resilience.TCPKeepalive()
	out.KeepaliveTime = cmp.Or(seconds(k.Time, "time"), out.KeepaliveTime)
	out.KeepaliveInterval = cmp.Or(seconds(k.Interval, "interval"), out.KeepaliveInterval)
	if k.Probes > 127 { // TCP_KEEPCNT, tcp(7)
		m.invalid(append(slices.Clone(at), "probes"), "%d probes exceed the limit of 127", k.Probes)
	} else if k.Probes > 0 {
		out.KeepaliveProbes = wrapperspb.UInt32(k.Probes)
	}
	return out
}

// budget bounds retries by what is under way.
func (m *maker) budget(b *istio.TrafficPolicy_RetryBudget, at []any) *clusterv3.CircuitBreakers_Thresholds_RetryBudget {
	steps := func(s string) []any { return append(slices.Clone(at), s) }
	out := &clusterv3.CircuitBreakers_Thresholds_RetryBudget{BudgetPercent: &typev3.Percent{Value: 20}, MinRetryConcurrency: wrapperspb.UInt32(3)}
	if b.Percent != nil {
		if v := b.Percent.Value; !(v >= 0 && v <= 100) {
			m.invalid(steps("percent"), "%v is not a percentage", v)
		}
		out.BudgetPercent.Value = b.Percent.Value
	}
	if b.MinRetryConcurrency > 0 {
		out.MinRetryConcurrency.Value = b.MinRetryConcurrency
	}
	if interval := m.duration(b.BudgetInterval, steps("budgetInterval")...); interval > 0 {
		out.BudgetInterval = durationpb.New(interval)
	}
	m.info(mesh.CodeSharedKnob, at, "Envoy has one retry budget for error responses and connection failures: if many connections fail at once, for "+
		"example at an unresponsive gateway, requests beyond the budget fail")("remove it: the built-in retry budget already limits retries of error responses to 20%% extra load")
	return out
}

// errorCodes are the answers that count as errors.
func (m *maker) errorCodes(codes []uint32, at []any) *httpv3.HttpProtocolOptions_OutlierDetection {
	var all []string
	for i, code := range codes {
		if code < 100 || code > 599 || len(codes) > 500 {
			m.invalid(append(slices.Clone(at), i), "status %d is not in 100..599, or the list has more than 500 entries", code)
			break
		}
		all = append(all, fmt.Sprint(code))
	}
	return &httpv3.HttpProtocolOptions_OutlierDetection{ErrorMatcher: &matcherconfigv3.MatchPredicate{Rule: &matcherconfigv3.MatchPredicate_HttpResponseHeadersMatch{
		HttpResponseHeadersMatch: &matcherconfigv3.HttpHeadersMatch{Headers: []*routev3.HeaderMatcher{headerMatcher(":status", &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: strings.Join(all, "|")}},
		}, false)}},
	}}}
}
