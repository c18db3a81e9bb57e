package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// Bounds on one VirtualService, so that one object cannot fill every proxy.
const (
	maxHosts        = 32
	maxRouteHosts   = 256 // see allowanceFor
	maxHTTPRoutes   = 256
	maxMatches      = 64
	maxDestinations = 64
	maxMirrors      = 4
	maxPattern      = 2048
	maxWeight       = 1 << 24 // of one destination: their sum fits 32 bits
	// What a rule does with requests is in Envoy's configuration once for each of its matches, or twice: the bytes of it, and the
	// instructions of all regular expressions.
	maxRepeated = 1 << 20
	maxPrograms = 1 << 18
)

// virtualServiceFields says what is done with each field of networking.istio.io VirtualService.
var virtualServiceFields = fieldTable([]field{
	{path: "spec.hosts", producer: allow, note: "Services, by their `cluster.local` or `clusterset.local` name, ServiceEntry hosts, and [wildcards](namespaces.md#wildcard-hosts) over both. With a Gateway, any host.", test: "rule TestWhoseRuleWins"},
	{path: "spec.gateways", standard: "mesh", producer: allow, note: "Importing clusters use only the routes for sidecars (the gateway name `mesh`).", test: "translate testdata/ingress.txtar"},
	{path: "spec.exportTo", standard: "`defaultVirtualServiceExportTo` of MeshSettings", producer: allow, note: audienceNote + " A Gateway serves the VirtualService if this list includes at least one of these: the Gateway's namespace, `isthmus-system` or `istio-system`.", test: "rule TestAudience"},
	{path: "spec.http.name", producer: allow, test: "translate testdata/rules.txtar"},
}, matchFields, []field{
	{path: "spec.http.route.destination.host", producer: allow, note: siblingsNote, test: "translate testdata/rules.txtar"},
	{path: "spec.http.route.destination.subset", standard: "all endpoints", producer: allow, test: "translate testdata/rules.txtar"},
	{path: "spec.http.route.destination.port.number", standard: "the requested port, or the only port", producer: allow, test: "translate testdata/targets.txtar"},
	{path: "spec.http.route.weight", standard: "1 for a single destination", producer: allow, test: "translate testdata/canary.txtar"},
	{path: "spec.http.mirror.host", producer: leave, note: "Receives a copy of each request. Its responses are discarded.", test: "translate TestMirror"},
	{path: "spec.http.mirror.subset", producer: leave, standard: "all endpoints", test: "translate TestMirror"},
	{path: "spec.http.mirror.port.number", producer: leave, standard: "the requested port, or the only port", test: "translate TestMirror"},
	{path: "spec.http.mirrorPercentage.value", producer: leave, standard: "100", test: "config TestMirrors"},
	{path: "spec.http.mirrorPercent", producer: leave, standard: "100", note: "`mirrorPercentage` takes precedence.", test: "config TestMirrors"},
	{path: "spec.http.mirrors.destination.host", producer: leave, test: "translate TestMirror"},
	{path: "spec.http.mirrors.destination.subset", producer: leave, standard: "all endpoints", test: "translate TestMirror"},
	{path: "spec.http.mirrors.destination.port.number", producer: leave, standard: "the requested port, or the only port", test: "translate TestMirror"},
	{path: "spec.http.mirrors.percentage.value", producer: leave, standard: "100", test: "config TestMirrors"},
	{path: "spec.http.timeout", standard: "none", producer: allow, note: "Importing clusters clamp it to 100 ms–15 min.", test: "translate testdata/rules.txtar"},
}, retryFields, rewriteFields, headerFields, replyFields, corsFields, faultFields, delegateFields, tlsFields, tcpFields)

// lowerVirtualService makes the routing of one VirtualService.
func lowerVirtualService(m *maker, spec *istio.VirtualService) *rule.Object {
	m.pinned = m.pinsSplits()
	t := &rule.Traffic{Origin: m.origin(), Since: m.item.Created, Source: m.whole, Audience: m.seenBy(spec.ExportTo, "spec", "exportTo")}
	if n := len(spec.Hosts); n > maxRouteHosts {
		m.invalid([]any{"spec", "hosts"}, "%d hosts exceed the limit of %d: proxies hold a copy of the routes for each host", n, maxRouteHosts)("use a wildcard, or split the VirtualService")
		return nil
	}
	where, allowed := m.attach(spec.Gateways, "spec", "gateways"), allowanceFor(len(spec.Hosts))
	if len(spec.Hosts) == 0 {
		m.asDelegate(spec, where)
	}
	m.claimsAtGateways(spec, where)
	gated := &rule.Gated{Traffic: rule.Traffic{Origin: t.Origin, Since: t.Since, Audience: t.Audience}, Gateways: where.gateways}
	t.Hosts, gated.Hosts = m.hosts(spec.Hosts, where)
	if n := max(len(spec.Http), len(spec.Tcp), len(spec.Tls)); n > allowed.routes {
		m.invalid([]any{"spec", "http"}, "more than %d routes for %d hosts: proxies hold a copy of the routes for each host", allowed.routes, max(1, len(spec.Hosts)))(
			"list fewer hosts, or split the VirtualService")
		return nil
	}
	if len(spec.Http)+len(spec.Tls)+len(spec.Tcp) == 0 {
		m.invalid([]any{"spec"}, "the VirtualService has no routes")("add http, tls or tcp routes")
	}
	size := 0
	for i, r := range spec.Http {
		if r.Delegate != nil {
			t.Delegates = append(t.Delegates, m.delegate(spec, i, where))
			continue
		}
		route := m.httpRoute(r, i)
		inMesh, atGateways := []rule.HTTP{route}, []rule.HTTP(nil)
		if len(spec.Hosts) > 0 { // where a delegate's routes apply is decided when it is linked
			inMesh, atGateways = m.split(r, route, i, where)
		}
		t.HTTP, gated.HTTP, size = append(t.HTTP, inMesh...), append(gated.HTTP, atGateways...), size+repeatedSize(&route)
	}
	m.repeated(size, allowed)
	for i, r := range spec.Tls {
		t.TLS = append(t.TLS, m.tlsRoutes(r, i)...)
	}
	for i, r := range spec.Tcp {
		t.TCP = append(t.TCP, m.tcpRoutes(r, i)...)
	}
	return m.bind(spec, t, gated, where)
}

// bind makes one object of the rules for the mesh and of those for gateways.
func (m *maker) bind(spec *istio.VirtualService, t *rule.Traffic, gated *rule.Gated, where attached) *rule.Object {
	o := &rule.Object{Name: m.item.ID(), DefaultAudience: len(spec.ExportTo) == 0, Source: m.whole}
	if m.bad {
		return o // its rules need not be as many as are written
	}
	if len(t.Delegates) > 0 {
		gated.Delegates, gated.Source = t.Delegates, t.Source
	}
	t.TLS, gated.TLS = m.splitConnections(writtenIn[*istio.TLSMatchAttributes]("tls", spec.Tls), t.TLS, where)
	t.TCP, gated.TCP = m.splitConnections(writtenIn[*istio.L4MatchAttributes]("tcp", spec.Tcp), t.TCP, where)
	if len(where.gateways) > 0 {
		o.Gated = gated
	}
	if where.mesh && (len(t.Hosts) > 0 || len(where.gateways) == 0) {
		m.govern(o, t)
	}
	return o
}

// govern has an object's rules act at callers in the mesh.
func (m *maker) govern(o *rule.Object, t *rule.Traffic) {
	o.Traffic = t
	if t.Sources = rule.SourcesOf(t.HTTP, slices.Concat(t.TLS, t.TCP)...); len(t.Sources.Namespaces) > maxSources {
		m.invalid([]any{"spec"}, "the matches list %d source namespaces, the limit is %d", len(t.Sources.Namespaces), maxSources)(
			"create a VirtualService in each client namespace instead")
	}
}

func (m *maker) httpRoute(r *istio.HTTPRoute, i int) rule.HTTP {
	at := func(steps ...any) []any { return append([]any{"spec", "http", i}, steps...) }
	out := rule.HTTP{Origin: m.origin(at()...), Name: r.Name}
	if len(r.Name) > 253 || !printable(r.Name) {
		m.invalid(at("name"), "a route name must have at most 253 printable characters")
	}
	if out.Name == "" {
		out.Name = fmt.Sprintf("%s/%s[%d]", m.item.Namespace, m.item.Name, i)
	}
	if len(r.Match) > maxMatches {
		m.invalid(at("match"), "more than %d matches", maxMatches)("split the route into several with the same destinations")
		return out
	}
	for j, match := range r.Match {
		out.Matches = append(out.Matches, m.httpMatch(match, at("match", j)))
		if match.GetName() != "" {
			out.Matches[j].Name = r.Name + "." + match.Name
		}
	}
	if len(r.Match) == 0 {
		out.Matches = []rule.Match{{Origin: out.Origin, Route: anyPath, Always: true}}
	}
	matched := m.patterns
	for _, f := range []*rule.Filter{m.fault(r.Fault, at("fault")), m.cors(r.CorsPolicy, at("corsPolicy"))} {
		if f != nil {
			out.Filters = append(out.Filters, *f)
		}
	}
	changed, host := m.alter(r.Headers, at("headers"))
	if !m.reply(r, at, &out) {
		changed = m.forward(r, at, changed, host, &out)
	}
	out.Route = rule.Encode(changed)
	m.patterns += (m.patterns - matched) * (2*len(out.Matches) - 1)
	return out
}

// forward is what becomes of requests that are sent on. It gives the changes of header fields with those of an only destination.
func (m *maker) forward(r *istio.HTTPRoute, at func(...any) []any, changed *routev3.Route, host string, out *rule.HTTP) *routev3.Route {
	if n := len(r.Route); n == 0 || n > maxDestinations {
		m.invalid(at("route"), "a route needs 1 to %d destinations, not %d", maxDestinations, n)("add a destination, or use redirect or directResponse instead")
		return changed
	}
	rewritten := &routev3.RouteAction{}
	m.rewrite(rewritten, m.blankRewrite(r, at("rewrite", "uri")), host, at("rewrite"))
	weights := make([]int32, len(r.Route))
	for j, d := range r.Route {
		weights[j] = d.GetWeight()
		target := m.target(d.GetDestination(), d.GetWeight(), at("route", j))
		own, ownHost := m.alter(d.GetHeaders(), at("route", j, "headers"))
		if len(r.Route) > 1 {
			target.Share = share(own, ownHost)
		} else if changed = together(changed, own); ownHost != "" && rewritten.HostRewriteSpecifier == nil {
			m.rewrite(rewritten, nil, ownHost, nil)
		}
		out.Targets = append(out.Targets, target)
	}
	m.checkWeights(weights, at("route"))
	out.Mirrors = m.mirrors(r, at)
	retries := m.retries(r.Retries, at("retries"))
	if budget := resilience.BudgetContext(retries); budget != nil {
		out.Answers = rule.Encode(budget)
	}
	idempotent, other := resilience.Policies(retries)
	timeout := m.duration(r.Timeout, at("timeout")...)
	if r.Timeout != nil && timeout == 0 { // no timeout also lifts a gateway's idle timeout
		rewritten.IdleTimeout = durationpb.New(0)
	}
	rewriting := rule.Encode(rewritten)
	if out.Other = slices.Concat(action(timeout, other), rewriting); idempotent != other {
		out.Idempotent = slices.Concat(action(timeout, idempotent), rewriting)
	}
	return changed
}

// allowance limits the routes of one VirtualService, or is what some routes use of that.
type allowance struct{ routes, bytes, instructions int }

// allowanceFor returns the limits for a VirtualService with some number of hosts. Proxies hold a copy of the routes for each
// host, so the limits are for products: maxHosts hosts with maxHTTPRoutes routes, or more of one and fewer of the other.
func allowanceFor(hosts int) allowance {
	many := max(hosts, maxHosts)
	return allowance{min(maxElements, maxHosts*maxHTTPRoutes/max(hosts, 1)), maxHosts * maxRepeated / many, maxHosts * maxPrograms / many}
}

// repeatedSize is the size of what a route repeats for each of its matches, see maxRepeated.
func repeatedSize(r *rule.HTTP) int {
	one := len(r.Route) + len(r.Reply)
	for _, f := range r.Filters {
		one += len(f.Route)
	}
	for j := range r.Targets {
		one += len(r.Targets[j].Share)
	}
	return one * len(r.Matches)
}

// repeated bounds what a routing comes to in Envoy's configuration, see maxRepeated.
func (m *maker) repeated(size int, allowed allowance) {
	if size > allowed.bytes {
		m.invalid([]any{"spec", "http"}, "headers, response bodies and route policies total %d bytes, counted once for each match; the limit is %d", size, allowed.bytes)("use fewer matches, or smaller headers and bodies")
	}
	if m.patterns > allowed.instructions {
		m.invalid([]any{"spec", "http"}, "regular expressions compile to %d instructions, counting those in rewrite and corsPolicy once for each match; the limit is %d", m.patterns, allowed.instructions)(
			"use prefix or exact matches")
	}
}

// mirrors are where copies of requests go: of mirror, or of mirrors, but not of both.
func (m *maker) mirrors(r *istio.HTTPRoute, at func(...any) []any) []rule.Mirror {
	switch {
	case r.Mirror != nil && len(r.Mirrors) > 0:
		m.invalid(at("mirrors"), "mirror cannot be combined with mirrors")("list all destinations in mirrors")
		return nil
	case len(r.Mirrors) > maxMirrors:
		m.invalid(at("mirrors"), "%d mirrors exceed the limit of %d", len(r.Mirrors), maxMirrors)("mirror to one service that forwards the copies")
		return nil
	case r.Mirror != nil:
		percent := 100.0
		//lint:ignore SA1019 it is what people wrote before mirrorPercentage
		if old := r.MirrorPercent; old != nil {
			percent = float64(old.Value)
		}
		if r.MirrorPercentage != nil {
			percent = r.MirrorPercentage.Value
		}
		return []rule.Mirror{m.mirror(r.Mirror, percent, at("mirror"), at("mirrorPercentage"))}
	}
	var out []rule.Mirror
	for i, one := range r.Mirrors {
		percent := 100.0
		if one.GetPercentage() != nil {
			percent = one.Percentage.Value
		}
		out = append(out, m.mirror(one.GetDestination(), percent, at("mirrors", i), at("mirrors", i, "percentage")))
	}
	return out
}

func (m *maker) mirror(d *istio.Destination, percent float64, at, atPercent []any) rule.Mirror {
	return rule.Mirror{Target: m.target(d, 0, at), Part: rule.Encode(&routev3.RouteAction_RequestMirrorPolicy{
		RuntimeFraction:               &corev3.RuntimeFractionalPercent{DefaultValue: m.partOf(percent, atPercent)},
		DisableShadowHostSuffixAppend: true, // the host stays what it was, as in Istio since 1.28
	})}
}

// partOf is a percentage as Envoy has it.
func (m *maker) partOf(percent float64, at []any) *typev3.FractionalPercent {
	const million = 1_000_000
	if !(percent >= 0 && percent <= 100) {
		m.invalid(at, "%v is not a percentage", percent)
		percent = 0
	}
	return &typev3.FractionalPercent{Numerator: uint32(math.Round(percent * million / 100)), Denominator: typev3.FractionalPercent_MILLION}
}

// checkWeights refuses destinations that share nothing.
func (m *maker) checkWeights(weights []int32, at []any) {
	total := int64(0)
	for _, w := range weights {
		total += int64(w)
	}
	if len(weights) > 1 && total == 0 {
		m.invalid(at, "the weights of the destinations are all 0")("set a weight for each destination, for example 90 and 10")
	}
}

// action is a RouteAction without clusters.
func action(timeout time.Duration, retries *routev3.RetryPolicy) rule.Fragment {
	return rule.Encode(rule.Action(timeout, retries))
}

func (m *maker) target(d *istio.Destination, weight int32, at []any) rule.Target {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := rule.Target{Origin: m.origin(at...), Pinned: m.pinned}
	if d == nil {
		m.invalid(at, "the destination is missing")
		return out
	}
	out.Host, _ = m.destinationHost(d.Host, steps("destination", "host")...)
	out.Subset = d.Subset
	if d.Subset != "" && !subsetName(d.Subset) {
		m.invalid(steps("destination", "subset"), "subset name %q is invalid (letters, digits, '-', '_' and '.')", d.Subset)
	}
	if out.Port = d.GetPort().GetNumber(); d.Port != nil && (out.Port < 1 || out.Port > 65535) {
		m.invalid(steps("destination", "port", "number"), "port %d is not in 1..65535", out.Port)
	}
	if weight < 0 || weight > maxWeight {
		m.invalid(steps("weight"), "weight %d is not in 0..%d", weight, maxWeight)
		return out
	}
	out.Weight = uint32(weight)
	return out
}

// maxDuration bounds every time a rule may name. It leaves room for the multiples that Envoy computes in 64-bit nanoseconds.
const maxDuration = 10 * 365 * 24 * time.Hour

func (m *maker) duration(d *durationpb.Duration, steps ...any) time.Duration {
	if d == nil {
		return 0
	}
	v := d.AsDuration()
	if d.CheckValid() != nil || v < 0 || v > maxDuration || v > 0 && v < time.Millisecond {
		m.invalid(steps, "duration %v is not in 1ms..%v", v, maxDuration)("use a duration in that range, or remove the field")
		return 0
	}
	return v
}

func subsetName(s string) bool {
	return len(s) <= 63 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") == ""
}

func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}
