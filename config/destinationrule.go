package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

const maxSubsets = 128

// destinationRuleFields says what is done with each field of networking.istio.io DestinationRule. Sidecars speak HTTP/2 and
// mTLS to each other whatever a rule says, and errors of the connection are always counted apart from answers.
var destinationRuleFields = fieldTable([]field{
	{path: "spec.host", producer: allow, note: "A service, by its `cluster.local` or `clusterset.local` name, a ServiceEntry host, or a [wildcard](namespaces.md#wildcard-hosts) over both.", test: "rule TestWhoseRuleWins"},
	{path: "spec.exportTo", standard: "`defaultDestinationRuleExportTo` of MeshSettings", producer: allow, note: audienceNote, test: "rule TestAudience"},
	{path: "spec.workloadSelector.matchLabels", note: "Selects client workloads in the DestinationRule's namespace. For those workloads, this DestinationRule replaces all others for the host.", test: "translate/build TestSelected"},
	{path: "spec.subsets.name", producer: allow, test: "translate testdata/canary.txtar"},
	{path: "spec.subsets.labels", producer: allow, note: "Also accepts `topology.kubernetes.io/region`, `topology.kubernetes.io/zone`, `topology.istio.io/cluster` and `topology.istio.io/network`. An importing cluster uses the subsets of the cluster whose routes it follows.",
		test: "translate TestTopologySubsets"},
}, beneath([]string{"spec.trafficPolicy", "spec.subsets.trafficPolicy"}, slices.Concat(policyFields, []field{
	{path: "retryBudget.percent", standard: "20", producer: leave, note: "Percentage of active requests that may be retries. Replaces `maxRetries`, and also limits retries of failed connections.", test: "config TestPolicyValues"},
	{path: "retryBudget.minRetryConcurrency", standard: "3", producer: leave, test: "config TestPolicyValues"},
	{path: "retryBudget.budgetInterval", standard: "0", producer: leave, test: "config TestPolicyValues"},
	{path: "proxyProtocol.version", values: []string{"V1", "V2"}, standard: "V1", producer: leave, note: "Only for traffic without mesh mTLS.", test: "translate testdata/outside-tls.txtar"},
	{path: "tunnel.targetHost", producer: leave, note: "Connections to TCP ports are tunnelled to this host. The DestinationRule's host acts as the proxy.", test: "translate testdata/outside-tls.txtar"},
	{path: "tunnel.targetPort", producer: leave, test: "translate testdata/outside-tls.txtar"},
	{path: "tunnel.protocol", standard: "CONNECT", producer: leave, note: "CONNECT or POST, over HTTP/1.1.", test: "translate testdata/outside-tls.txtar"},
	{path: "portLevelSettings.port.number", producer: allow, note: "Port settings replace all settings of the host or subset; they are not merged.", test: "translate testdata/policies.txtar"},
}, beneath([]string{"portLevelSettings"}, policyFields))))

// policyFields are what a rule says of connections, for a host, a subset or a port.
var policyFields = slices.Concat(poolFields, []field{
	{path: "outlierDetection.consecutive5xxErrors", standard: "5", producer: allow, note: "Timeouts and connection failures count too, unless `splitExternalLocalOriginErrors` is set.", test: "config TestPolicyValues"},
	{path: "outlierDetection.consecutiveGatewayErrors", standard: "0 (off)", producer: allow, note: "Timeouts and connection failures count too, unless `splitExternalLocalOriginErrors` is set.", test: "config TestPolicyValues"},
	{path: "outlierDetection.outlierDetectionHttpErrorCodes", standard: "500 to 599", producer: allow, note: "The status codes that count as errors.", test: "config TestPolicyValues"},
	{path: "outlierDetection.consecutiveLocalOriginFailures", standard: "5", ours: "4 for HTTP, 1 for TCP", producer: allow, note: "Applies where connection failures are counted separately.", test: "config TestPolicyValues"},
	{path: "outlierDetection.splitExternalLocalOriginErrors", standard: "false", producer: allow,
		note: "Counts connection failures separately from responses; timeouts then do not eject a hung application. Always on for TCP ports, and if no response counts as an error.", test: "config TestOutlierDetectionKeepsFailover"},
	{path: "outlierDetection.interval", standard: "10s", ours: "1s without `outlierDetection`", producer: allow, note: "Importing clusters clamp it to 100 ms–1 min.", test: "config TestPolicyValues"},
	{path: "outlierDetection.baseEjectionTime", standard: "30s", ours: "1s without `outlierDetection`", producer: allow, note: "Importing clusters clamp it to 100 ms–5 min.", test: "config TestPolicyValues"},
	{path: "outlierDetection.maxEjectionPercent", standard: "10", ours: "100 on TCP ports, and without `outlierDetection`", producer: allow, test: "config TestPolicyValues"},
	{path: "outlierDetection.consecutiveErrors", producer: leave, note: "Deprecated, and ignored with a warning. Istio ignores it too.", test: "config TestIstioAcceptsAndIgnores"},
	{path: "outlierDetection.minHealthPercent", standard: "0", ours: "1 without `outlierDetection`", producer: allow, test: "config TestPolicyValues"},
}, balanceFields, clientTLSFields)

// lowerDestinationRule makes the policy of one DestinationRule.
func lowerDestinationRule(m *maker, spec *istio.DestinationRule) *rule.Object {
	p := &rule.Policy{Origin: m.origin(), Since: m.item.Created, Source: m.whole}
	p.FailureDetection = resilience.Profile(m.setting(settings.FailureDetection).Text)
	p.WideWindow = m.setting(settings.WideWindow).Bool
	p.Host, _ = m.ruleHost(spec.Host, "spec", "host")
	p.Selector = m.callers(spec)
	p.Audience = m.seenBy(spec.ExportTo, "spec", "exportTo")
	everyone := spec.WorkloadSelector != nil && p.Selector == nil
	if everyone { // an empty selector selects the workloads of the rule's namespace
		p.Audience = rule.Audience{m.item.Namespace}
	}
	p.Settings, p.Spill = m.policy(spec.TrafficPolicy, nil, []any{"spec", "trafficPolicy"}), m.spill()
	p.Boundary = m.boundary()
	m.checkSpillOnLoad(p)
	if len(spec.Subsets) > maxSubsets {
		m.invalid([]any{"spec", "subsets"}, "more than %d subsets: every client's proxy holds an Envoy cluster for each subset and port", maxSubsets)("remove unused subsets, or split the service")
		return nil
	}
	names := map[string]bool{}
	for i, s := range spec.Subsets {
		at := []any{"spec", "subsets", i}
		if s.GetName() == "" || !subsetName(s.GetName()) || names[s.GetName()] {
			m.invalid(append(slices.Clone(at), "name"), "subset name %q is empty, invalid or duplicated", s.GetName())
		}
		names[s.GetName()] = true
		p.Subsets = append(p.Subsets, rule.Subset{
			Origin: m.origin(at...), Subset: mesh.Subset{Name: s.GetName(), Labels: s.GetLabels()},
			Settings: m.policy(s.GetTrafficPolicy(), spec.TrafficPolicy, append(slices.Clone(at), "trafficPolicy")),
		})
	}
	return &rule.Object{Name: m.item.ID(), Policy: p, DefaultAudience: len(spec.ExportTo) == 0 && !everyone, Source: m.whole}
}

// policy is what is said for a host, or for a subset of it; below is then what is said for the host.
func (m *maker) policy(p, below *istio.TrafficPolicy, at []any) rule.Settings {
	var out rule.Settings
	if p == nil {
		return out
	}
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	if limits := limitsOf(p, below); limits.said {
		out.Pool = m.pool(limits, steps("connectionPool"))
	}
	if p.OutlierDetection != nil {
		out.Ejection = m.ejection(p.OutlierDetection, steps("outlierDetection"))
	}
	if p.LoadBalancer != nil {
		out.Balance = m.balance(p.LoadBalancer, steps("loadBalancer"))
	}
	if lb := p.GetLoadBalancer().GetLocalityLbSetting(); lb != nil {
		out.Locality = m.locality(lb, steps("loadBalancer", "localityLbSetting"))
	}
	out.TLS = m.clientTLS(p.Tls, steps("tls"))
	out.Tunnel = m.tunnel(p.Tunnel, steps("tunnel"))
	if p.ProxyProtocol != nil {
		out.Header = &rule.Header{Origin: m.origin(steps("proxyProtocol")...), Binary: p.ProxyProtocol.Version == istio.TrafficPolicy_ProxyProtocol_V2}
	}
	ports := rule.PortSettings{}
	if limits := limitsOf(p, below); limits.said {
		// Of a port that has settings of its own they are one with those, and not with the host's. What is wrong was said above.
		quiet := *m
		quiet.r = &report{file: m.r.file}
		alone := ofPort(&istio.TrafficPolicy_PortTrafficPolicy{ConnectionPool: p.ConnectionPool, OutlierDetection: p.OutlierDetection, LoadBalancer: p.LoadBalancer})
		alone.RetryBudget = p.RetryBudget
		for _, of := range below.GetPortLevelSettings() {
			ports[of.GetPort().GetNumber()] = quiet.policy(alone, ofPort(of), at)
		}
	}
	own := map[uint32]bool{}
	for i, port := range p.PortLevelSettings {
		number := port.GetPort().GetNumber()
		if number < 1 || number > 65535 {
			m.invalid(steps("portLevelSettings", i, "port", "number"), "port %d is not in 1..65535", number)
		}
		settings := m.policy(ofPort(port), nil, steps("portLevelSettings", i))
		if own[number] {
			m.warning(mesh.CodeNoEffect, steps("portLevelSettings", i, "port", "number"), "port %d is listed twice, and only its first entry applies", number)("merge the two entries")
			continue
		}
		own[number], ports[number] = true, settings
	}
	if len(ports) > 0 {
		out.Ports = &ports
	}
	return out
}

// callers are the labels of the workloads that a rule is for; nil: all.
func (m *maker) callers(spec *istio.DestinationRule) map[string]string {
	labels := spec.GetWorkloadSelector().GetMatchLabels()
	if len(labels) == 0 {
		return nil
	}
	return m.selected(labels, "spec", "workloadSelector", "matchLabels")
}

// tunnel leads connections through a proxy; nil where nothing is said.
func (m *maker) tunnel(t *istio.TrafficPolicy_TunnelSettings, at []any) *rule.Part {
	if t == nil {
		return nil
	}
	steps := func(s string) []any { return append(slices.Clone(at), s) }
	if _, err := netip.ParseAddr(t.TargetHost); err != nil && !isHostName(t.TargetHost) {
		m.invalid(steps("targetHost"), "%q is not a fully qualified host name or an IP address", t.TargetHost)
	}
	if t.TargetPort == 0 || t.TargetPort > 65535 {
		m.invalid(steps("targetPort"), "port %d is not in 1..65535", t.TargetPort)
	}
	if !slices.Contains([]string{"", "CONNECT", "POST"}, t.Protocol) {
		m.invalid(steps("protocol"), "%q is neither CONNECT nor POST", t.Protocol)
	}
	return &rule.Part{Origin: m.origin(at...), Proxy: rule.Encode(&tcpproxyv3.TcpProxy{TunnelingConfig: &tcpproxyv3.TcpProxy_TunnelingConfig{
		Hostname: net.JoinHostPort(t.TargetHost, fmt.Sprint(t.TargetPort)), UsePost: t.Protocol == "POST",
	}})}
}

// ofPort is what is said for a port, as a policy: its parts are shared.
func ofPort(p *istio.TrafficPolicy_PortTrafficPolicy) *istio.TrafficPolicy {
	return &istio.TrafficPolicy{ConnectionPool: p.GetConnectionPool(), OutlierDetection: p.GetOutlierDetection(), LoadBalancer: p.GetLoadBalancer(), Tls: p.GetTls()}
}

// Defaults of the API for a rule that asks for outlier detection (DestinationRule reference, OutlierDetection).
const (
	ruleServerErrors      = 5
	ruleInterval          = 10 * time.Second
	ruleBaseEjection      = 30 * time.Second
	ruleMaxEjection       = 10 // percent
	envoysLongestEjection = 300 * time.Second
)

// ejection leaves out endpoints for what they answer, by the API's defaults. Envoy has one interval, one ejection time and
// one greatest share for answers and for failures of the connection: a rule's count for both, and a finding says so
// (docs/design/routing.md#destinationrule-semantics).
func (m *maker) ejection(o *istio.OutlierDetection, at []any) *rule.Part {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	percent := func(n int32, field string, standard uint32) *wrapperspb.UInt32Value {
		if n < 0 || n > 100 {
			m.invalid(steps(field), "%d is not a percentage", n)
		}
		if n <= 0 {
			return wrapperspb.UInt32(standard)
		}
		return wrapperspb.UInt32(uint32(n))
	}
	or := func(d, standard time.Duration) time.Duration {
		if d == 0 {
			return standard
		}
		return d
	}
	//lint:ignore SA1019 older manifests set it
	if o.ConsecutiveErrors != 0 {
		m.warning(mesh.CodeNoEffect, steps("consecutiveErrors"), "consecutiveErrors is deprecated and ignored, as in Istio")(
			"use consecutive5xxErrors, or consecutiveGatewayErrors for only 502, 503 and 504")
	}
	interval := or(m.duration(o.Interval, steps("interval")...), ruleInterval)
	base := or(m.duration(o.BaseEjectionTime, steps("baseEjectionTime")...), ruleBaseEjection)
	most := percent(o.MaxEjectionPercent, "maxEjectionPercent", ruleMaxEjection)
	panicBelow := percent(o.MinHealthPercent, "minHealthPercent", 0)
	part := &rule.Part{Origin: m.origin(at...)}
	for _, http := range []bool{true, false} {
		d := resilience.Ejection(http)
		d.Interval, d.BaseEjectionTime, d.MaxEjectionTime = durationpb.New(interval), durationpb.New(base), durationpb.New(max(base, envoysLongestEjection))
		answers(d, o)
		lb := resilience.Panic(float64(panicBelow.Value))
		if http || o.MaxEjectionPercent > 0 {
			d.MaxEjectionPercent = most
		} else if panicBelow.Value == 0 {
			// Only ejection makes TCP connections fail over, and no client's bad requests can cause it: the default cap has no use.
			lb = resilience.LastResort()
		}
		// When Envoy counts them separately, each new request resets the count of timeouts, and a hung application stays in use.
		countsErrors := d.Consecutive_5Xx != nil || d.ConsecutiveGatewayFailure != nil
		d.SplitExternalLocalOriginErrors = o.SplitExternalLocalOriginErrors || !http || !countsErrors
		encoded := rule.Encode(&clusterv3.Cluster{OutlierDetection: d, CommonLbConfig: lb})
		if http {
			part.HTTP = encoded
		} else {
			part.TCP = encoded
		}
	}
	m.info(mesh.CodeSharedKnob, at, "Envoy has one outlier detection setting for error responses and connection failures, so these values also apply to "+
		"unreachable endpoints: on HTTP ports at most %d %% are ejected, checked every %v, for %v", most.Value, interval, base)(
		"retries avoid unreachable endpoints in the meantime; to eject them sooner, tune interval, baseEjectionTime and maxEjectionPercent")
	return part
}

// answers sets what a rule counts.
func answers(d *clusterv3.OutlierDetection, o *istio.OutlierDetection) {
	always := wrapperspb.UInt32(100)
	count := func(v *wrapperspb.UInt32Value, standard uint32) uint32 {
		if v == nil {
			return standard
		}
		return v.Value
	}
	if n := count(o.Consecutive_5XxErrors, ruleServerErrors); n > 0 {
		d.Consecutive_5Xx, d.EnforcingConsecutive_5Xx = wrapperspb.UInt32(n), always
	}
	if n := count(o.ConsecutiveGatewayErrors, 0); n > 0 {
		d.ConsecutiveGatewayFailure, d.EnforcingConsecutiveGatewayFailure = wrapperspb.UInt32(n), always
	}
	if v := o.ConsecutiveLocalOriginFailures; v != nil {
		d.ConsecutiveLocalOriginFailure = wrapperspb.UInt32(max(v.Value, 1))
		if v.Value == 0 {
			d.EnforcingConsecutiveLocalOriginFailure = wrapperspb.UInt32(0)
		}
	}
}
