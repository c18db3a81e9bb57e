package config

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// What a producer may decide is bounded: its rules run in other clusters' proxies. A time-out or a limit below its floor
// would break the callers of the service, wherever they are.
const (
	maxProducerRules     = 8 // of each kind, for one service
	maxProducerAttempts  = 5
	minProducerTimeout   = 100 * time.Millisecond
	maxProducerTimeout   = 15 * time.Minute
	minProducerPerTry    = 25 * time.Millisecond
	maxProducerPerTry    = time.Minute
	minProducerPause     = 5 * time.Millisecond
	maxProducerPause     = 10 * time.Second
	minProducerConnect   = 50 * time.Millisecond
	maxProducerConnect   = resilience.GiveUpTimeout
	minProducerIdle      = time.Second
	minProducerLimit     = 8 // of connections, requests and retries
	maxProducerEjection  = 5 * time.Minute
	minProducerInterval  = 100 * time.Millisecond
	maxProducerInterval  = time.Minute
	maxProducerMatch     = 256 // bytes of a pattern, with the name of its header
	maxProducerProgram   = 512 // of one regular expression, see programSize
	maxProducerRuleBytes = 64 << 10
	maxProducerDelay     = 10 * time.Second // of a fault

	// The actions of one service's routes, counted once for each match.
	maxProducerActionBytes    = 256 << 10
	maxProducerActionPrograms = 4096
)

// Producer compiles the rules that cluster c sends along with an export and restricts them to what a producer may
// decide: the routes of the host that is exported, to services of its namespace and their subsets, with bounded retries,
// time-outs, pools and outlier detection. A field or a match that goes further is skipped with a finding.
// Whether a route may change requests depends on the other exporters, and is decided when the route is linked.
// Whether another service may be a destination here is decided when the route is linked.
//
// Subsets may select clusters. They take effect only where the cluster's routes do, see [rule.Host.For].
func Producer(c mesh.ClusterName, svc *mesh.ExportedService) *rule.Producer {
	out := &rule.Producer{Cluster: c}
	p := &producer{cluster: c, service: svc.Name, r: &report{}}
	p.actions = allowance{bytes: maxProducerActionBytes, instructions: maxProducerActionPrograms}
	for i, raw := range svc.DestinationRules {
		if o := p.compile(raw, i); o != nil && o.Policy != nil {
			out.Policies = append(out.Policies, o.Policy)
		}
	}
	for i, raw := range p.attachedRoutes(svc.VirtualServices, out) {
		if o := p.compile(raw, i); o != nil && o.Traffic != nil {
			t := o.Traffic
			if p.restrictRoutes(t) && len(t.HTTP) > 0 {
				p.closeGap(t)
			}
			if len(t.HTTP)+len(t.TLS)+len(t.TCP) > 0 {
				out.Traffic = append(out.Traffic, t)
			}
		}
	}
	out.Patterns, out.Found = p.patterns, p.r.findings
	return out
}

// producer restricts the rules of one exported service.
type producer struct {
	cluster  mesh.ClusterName
	service  mesh.ServiceName
	r        *report
	patterns int       // what the regular expressions of all its rules come to
	actions  allowance // what its routes may still use
}

func (p *producer) file() string { return "exported by " + string(p.cluster) }

func (p *producer) compile(raw []byte, index int) *rule.Object {
	p.r.begin(p.file())
	about := mesh.ObjectName{Kind: KindService, Namespace: p.service.Namespace, Name: p.service.Name}
	switch {
	case index >= maxProducerRules:
		if index == maxProducerRules {
			p.quarantine(about, "", "the export carries more than %d resources of one kind, so importing clusters ignore some", maxProducerRules)
		}
		return nil
	case len(raw) > maxProducerRuleBytes:
		p.quarantine(about, "", "an exported resource is %d bytes, the limit is %d, so importing clusters ignore it", len(raw), maxProducerRuleBytes)
		return nil
	}
	r := &report{}
	docs := documents(File{Name: p.file(), Data: raw}, r)
	var it *item
	if len(docs) == 1 {
		it = decodeBy(docs[0], p.service.Namespace, p, r)
	}
	// What is an error at home is no error of this cluster: nothing here can be mended here.
	for _, f := range r.findings {
		if it != nil && f.Level == mesh.LevelWarning {
			f.Level = mesh.LevelInfo // the resource applies, and its own cluster shows the warning
		} else if f.Level != mesh.LevelInfo {
			f.Level, f.Code, f.Fix = mesh.LevelWarning, mesh.CodeProducer, p.fix()
		}
		p.r.findings = append(p.r.findings, f)
	}
	if it == nil {
		return nil
	}
	o, _ := it.Value.(*rule.Object)
	if o == nil || o.Name.Namespace != p.service.Namespace {
		return nil
	}
	return o
}

func (p *producer) fix() string {
	return "this cluster ignores the resource; ask the operators of cluster " + string(p.cluster) + " to change it"
}

func (p *producer) quarantine(o mesh.ObjectName, path, format string, args ...any) {
	p.r.file = p.file()
	place{r: p.r, object: o.String()}.level(mesh.LevelWarning, mesh.CodeProducer, "", path, format, args...)("%s", p.fix())
}

// clamped says that a value counts as another.
func (p *producer) clamped(m *maker, path string, was, is any) {
	p.r.file = p.file()
	place{r: p.r, object: m.item.ID().String()}.level(mesh.LevelInfo, mesh.CodeProducer, "", path, "%v is clamped to %v in importing clusters", was, is)(
		"no change is needed; docs/reference/%s.md lists the limits for exported resources", strings.ToLower(m.item.Kind))
}

// left says that a field is left out, and why.
func (p *producer) left(m *maker, path, why string) {
	p.r.file = p.file()
	place{r: p.r, object: m.item.ID().String()}.level(mesh.LevelInfo, mesh.CodeProducer, "", path, "%s, so importing clusters ignore the field", why)("to use the field, set it in a resource in this cluster")
}

// restrict bounds a rule before it is lowered; false quarantines it. Nobody restricts an own rule: the nil producer.
func (p *producer) restrict(m *maker, spec proto.Message) bool {
	if p == nil {
		return true
	}
	switch spec := spec.(type) {
	case *istio.VirtualService:
		return p.virtualService(m, spec)
	case *istio.DestinationRule:
		return p.destinationRule(m, spec)
	}
	return false
}

// covers reports whether a rule's host, which may be a wildcard, applies to one of the exported service's names.
func (p *producer) covers(written string, name mesh.Host) bool {
	return rule.Covers(qualified(written, p.service.Namespace), name)
}

func (p *producer) virtualService(m *maker, vs *istio.VirtualService) bool {
	gateways := slices.ContainsFunc(vs.Gateways, func(name string) bool { return name != meshGateway })
	vs.Hosts = slices.DeleteFunc(vs.Hosts, func(h string) bool { return gateways && h == "*" || !p.covers(h, p.service.ClusterSetHost()) })
	if len(vs.Hosts) == 0 {
		p.quarantine(m.item.ID(), "spec.hosts", "the resource was exported with service %s, but its host is another one", p.service)
		return false
	}
	for i, r := range vs.Http {
		p.matches(m, r, i)
		p.duration(m, r.GetFault().GetDelay().GetFixedDelay(), 0, maxProducerDelay, "spec", "http", i, "fault", "delay", "fixedDelay")
		p.duration(m, r.Timeout, minProducerTimeout, maxProducerTimeout, "spec", "http", i, "timeout")
		if r.Retries != nil {
			p.duration(m, r.Retries.PerTryTimeout, minProducerPerTry, maxProducerPerTry, "spec", "http", i, "retries", "perTryTimeout")
			p.duration(m, r.Retries.Backoff, minProducerPause, maxProducerPause, "spec", "http", i, "retries", "backoff")
			if r.Retries.RetryRemoteLocalities != nil {
				r.Retries.RetryRemoteLocalities = nil
				p.left(m, m.path("spec", "http", i, "retries", "retryRemoteLocalities"), "an exporting cluster cannot choose where other clusters send their retries")
			}
			if n := r.Retries.Attempts; n > maxProducerAttempts {
				r.Retries.Attempts = maxProducerAttempts
				p.clamped(m, m.path("spec", "http", i, "retries", "attempts"), n, maxProducerAttempts)
			}
		}
	}
	return true
}

func (p *producer) matches(m *maker, r *istio.HTTPRoute, route int) {
	for i, match := range r.Match {
		if match.GetStatPrefix() != "" {
			match.StatPrefix = ""
			p.left(m, m.path("spec", "http", route, "match", i, "statPrefix"), "an exporting cluster cannot add statistics to other clusters' proxies")
		}
	}
}

func (p *producer) destinationRule(m *maker, dr *istio.DestinationRule) bool {
	if !p.covers(dr.Host, p.service.ClusterSetHost()) {
		p.quarantine(m.item.ID(), "spec.host", "the resource was exported with service %s, but its host is another one", p.service)
		return false
	}
	p.policy(m, dr.TrafficPolicy, "spec", "trafficPolicy")
	for i, s := range dr.Subsets {
		p.policy(m, s.GetTrafficPolicy(), "spec", "subsets", i, "trafficPolicy")
	}
	return true
}

// policy bounds a policy. How callers of other clusters share their requests, and where they fail over to, is the consumer's
// decision alone.
func (p *producer) policy(m *maker, policy *istio.TrafficPolicy, at ...any) {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	if policy == nil {
		return
	}
	for i, own := range policy.PortLevelSettings {
		p.policy(m, ofPort(own), steps("portLevelSettings", i)...)
	}
	drop := func(said bool, fields ...any) {
		if said {
			p.left(m, m.path(steps(fields...)...), "an exporting cluster cannot set load balancing, keepalive or retry budgets for other clusters")
		}
	}
	if lb := policy.LoadBalancer; lb != nil {
		drop(lb.LocalityLbSetting != nil, "loadBalancer", "localityLbSetting")
		drop(lb.GetConsistentHash() != nil, "loadBalancer", "consistentHash")
		drop(lb.GetSimple() != istio.LoadBalancerSettings_UNSPECIFIED && lb.GetSimple() != istio.LoadBalancerSettings_ROUND_ROBIN, "loadBalancer", "simple")
		//lint:ignore SA1019 it is what people wrote before warmup
		drop(lb.Warmup != nil || lb.WarmupDurationSecs != nil, "loadBalancer", "warmup")
		proto.Reset(lb)
	}
	drop(policy.RetryBudget != nil, "retryBudget")
	policy.RetryBudget = nil
	if policy.Tunnel != nil || policy.ProxyProtocol != nil || policy.GetConnectionPool().GetHttp().GetUseClientProtocol() {
		p.left(m, m.path(at...), "an exporting cluster cannot set tunnel, proxyProtocol or useClientProtocol for other clusters")
		policy.Tunnel, policy.ProxyProtocol = nil, nil
	}
	if c := policy.GetConnectionPool().GetTcp(); c != nil {
		drop(c.TcpKeepalive != nil, "connectionPool", "tcp", "tcpKeepalive")
		c.TcpKeepalive = nil
		p.duration(m, c.ConnectTimeout, minProducerConnect, maxProducerConnect, steps("connectionPool", "tcp", "connectTimeout")...)
		p.duration(m, c.IdleTimeout, minProducerIdle, maxDuration, steps("connectionPool", "tcp", "idleTimeout")...)
		p.duration(m, c.MaxConnectionDuration, minProducerIdle, maxDuration, steps("connectionPool", "tcp", "maxConnectionDuration")...)
		p.limit(m, &c.MaxConnections, steps("connectionPool", "tcp", "maxConnections")...)
	}
	if c := policy.GetConnectionPool().GetHttp(); c != nil {
		drop(c.Http2KeepAlive != nil, "connectionPool", "http", "http2KeepAlive")
		c.Http2KeepAlive, c.UseClientProtocol = nil, false
		p.duration(m, c.IdleTimeout, minProducerIdle, maxDuration, steps("connectionPool", "http", "idleTimeout")...)
		p.limit(m, &c.Http1MaxPendingRequests, steps("connectionPool", "http", "http1MaxPendingRequests")...)
		p.limit(m, &c.Http2MaxRequests, steps("connectionPool", "http", "http2MaxRequests")...)
		p.limit(m, &c.MaxRequestsPerConnection, steps("connectionPool", "http", "maxRequestsPerConnection")...)
		p.limit(m, &c.MaxConcurrentStreams, steps("connectionPool", "http", "maxConcurrentStreams")...)
		p.limit(m, &c.MaxRetries, steps("connectionPool", "http", "maxRetries")...)
	}
	if o := policy.OutlierDetection; o != nil {
		p.duration(m, o.Interval, minProducerInterval, maxProducerInterval, steps("outlierDetection", "interval")...)
		p.duration(m, o.BaseEjectionTime, minProducerInterval, maxProducerEjection, steps("outlierDetection", "baseEjectionTime")...)
	}
}

// duration bounds a time that is set.
func (p *producer) duration(m *maker, d *durationpb.Duration, least, most time.Duration, at ...any) {
	if d == nil || d.AsDuration() <= 0 {
		return // none, or found when it is lowered
	}
	was := d.AsDuration()
	if is := min(max(was, least), most); is != was {
		bounded := durationpb.New(is)
		d.Seconds, d.Nanos = bounded.Seconds, bounded.Nanos
		p.clamped(m, m.path(at...), was, is)
	}
}

// limit bounds a count that is set.
func (p *producer) limit(m *maker, n *int32, at ...any) {
	if was := *n; was > 0 && was < minProducerLimit {
		*n = minProducerLimit
		p.clamped(m, m.path(at...), was, minProducerLimit)
	}
}
