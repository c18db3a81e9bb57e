package config

import (
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	telemetry "istio.io/api/telemetry/v1alpha1"

	"isthmus.dev/isthmus/config/expression"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
)

// Why some of Istio's fields of telemetry are refused: proxies are told what to report while they run.
const (
	keepsListeners = "tracing is configured in listeners that all proxies share, and changing a listener would drop its connections"
	countsByTags   = "all proxies report metrics with the same fixed set of labels"
)

// telemetryFields says what is done with each field of telemetry.istio.io Telemetry.
var telemetryFields = fieldTable(targetFields, []field{
	{path: "spec.selector.matchLabels", note: "Without a selector, the Telemetry applies to every workload in its namespace. In the root namespace it applies to all namespaces. If several select the same workloads, the oldest applies.", test: "rule TestSaidOf"},

	{path: "spec.tracing.match.mode", standard: "CLIENT_AND_SERVER", note: "CLIENT selects spans of outbound requests, and SERVER those of inbound requests.", test: "rule TestTraces"},
	{path: "spec.tracing.providers.name", note: "A provider of type `opentelemetry` in MeshSettings. Spans always go to the control plane, which forwards them to its `--otlp-endpoint`.", test: "analyze TestTelemetry"},
	{path: "spec.tracing.randomSamplingPercentage", standard: "0", ours: "1", note: "Once [a tracer is on](metrics.md#traces). In steps of 0.01. A request that already carries a sampling decision keeps it.", test: "config testdata/telemetry.txtar"},
	{path: "spec.tracing.disableSpanReporting", standard: "false", test: "rule TestTraces"},
	{path: "spec.tracing.customTags.literal.value", note: "At most 256 printable bytes. A span has at most 32 tags.", test: "config testdata/telemetry.txtar"},
	{path: "spec.tracing.customTags.environment.name", note: "An environment variable of the proxy.", test: "config testdata/telemetry.txtar"},
	{path: "spec.tracing.customTags.environment.defaultValue", test: "config testdata/telemetry.txtar"},
	{path: "spec.tracing.customTags.header", refused: keepsListeners, instead: "add the header to the access log, which includes the trace ID (%TRACE_ID%)"},
	{path: "spec.tracing.customTags.formatter", refused: keepsListeners, instead: "add the value to the access log, which includes the trace ID (%TRACE_ID%)"},
	{path: "spec.tracing.useRequestIdForTraceSampling", refused: "the sampling decision is carried in traceparent, not in the request ID", instead: "remove it"},
	{path: "spec.tracing.enableIstioTags", refused: keepsListeners, instead: "remove it"},
	{path: "spec.tracing.disableContextPropagation", refused: keepsListeners, instead: "remove traceparent with headers.request.remove in a VirtualService for the host"},

	{path: "spec.metrics.providers.name", values: []string{"prometheus"}, test: "config testdata/telemetry.txtar"},
	{path: "spec.metrics.overrides.match.metric", standard: "ALL_METRICS", note: "Isthmus has no request size, response size or gRPC message metrics.", test: "config testdata/telemetry.txtar"},
	{path: "spec.metrics.overrides.match.mode", standard: "CLIENT_AND_SERVER", test: "rule TestCounts"},
	{path: "spec.metrics.overrides.disabled", note: "A disabled metric is also missing from `isthmus stat`.", test: "proxy/telemetry/metrics TestOverrides"},
	{path: "spec.metrics.overrides.tagOverrides.operation", standard: "UPSERT", note: "REMOVE drops the label. UPSERT is ignored with a warning.", test: "proxy/telemetry/metrics TestOverrides"},
	{path: "spec.metrics.overrides.tagOverrides.value", note: "Ignored: " + countsByTags + ".", test: "config testdata/telemetry.txtar"},
	{path: "spec.metrics.overrides.match.customMetric", refused: countsByTags, instead: "use one of Istio's standard metrics"},
	{path: "spec.metrics.reportingInterval", refused: "the bytes of an open connection are counted at a fixed interval", instead: "remove it"},

	{path: "spec.accessLogging.match.mode", standard: "CLIENT_AND_SERVER", note: "CLIENT selects outbound traffic, and SERVER inbound traffic. An ingress gateway counts as CLIENT.", test: "rule TestLogs"},
	{path: "spec.accessLogging.providers.name", standard: "`defaultProviders` of MeshSettings", note: "The built-in provider `envoy` writes to the proxy's output.", test: "rule TestLogs"},
	{path: "spec.accessLogging.disabled", note: "If a mesh-wide or namespace-wide Telemetry sets `true`, only an explicit `false` enables logs again.", test: "rule TestLogs"},
	{path: "spec.accessLogging.filter.expression", note: "A CEL expression over these Envoy attributes: " + attributeNames() + ". A comparison with an attribute that the request lacks is false.", test: "config/expression TestCompile"},
})

// istioMetrics are those that are counted here, by the API's names.
var istioMetrics = map[telemetry.MetricSelector_IstioMetric]string{
	telemetry.MetricSelector_REQUEST_COUNT:          traffic.MetricRequests,
	telemetry.MetricSelector_REQUEST_DURATION:       traffic.MetricDuration,
	telemetry.MetricSelector_TCP_OPENED_CONNECTIONS: traffic.MetricOpened,
	telemetry.MetricSelector_TCP_CLOSED_CONNECTIONS: traffic.MetricClosed,
	telemetry.MetricSelector_TCP_SENT_BYTES:         traffic.MetricSent,
	telemetry.MetricSelector_TCP_RECEIVED_BYTES:     traffic.MetricReceived,
}

// maxStatements bounds each list of a Telemetry.
const maxStatements = 64

// lowerTelemetry makes what one Telemetry says.
func lowerTelemetry(m *maker, spec *telemetry.Telemetry) *rule.Object {
	out := &rule.Telemetry{Origin: m.origin(), Since: m.item.Created, Labels: m.selected(spec.GetSelector().GetMatchLabels(), "spec", "selector", "matchLabels")}
	for name, n := range map[string]int{"tracing": len(spec.Tracing), "metrics": len(spec.Metrics), "accessLogging": len(spec.AccessLogging)} {
		if n > maxStatements {
			m.invalid([]any{"spec", name}, "%d entries exceed the limit of %d", n, maxStatements)
			return nil
		}
	}
	for i, t := range spec.Tracing {
		out.Tracing = append(out.Tracing, m.tracing(t, "spec", "tracing", i))
	}
	for i, metrics := range spec.Metrics {
		for j, o := range metrics.GetOverrides() {
			if c, ok := m.uncounted(o, "spec", "metrics", i, "overrides", j); ok {
				out.Metrics = append(out.Metrics, c)
			}
		}
	}
	for i, l := range spec.AccessLogging {
		at := []any{"spec", "accessLogging", i}
		one := rule.Logging{Origin: m.origin(at...), Sides: sidesOf(l.GetMatch().GetMode()), Sinks: providersOf(l.GetProviders())}
		if l.GetDisabled() != nil {
			one.Off = &l.Disabled.Value
		}
		if l.GetFilter() != nil {
			one.Only = m.condition(l.Filter.Expression, append(at, "filter", "expression"))
		}
		out.Logging = append(out.Logging, one)
	}
	return &rule.Object{Name: m.item.ID(), Telemetry: out, Source: m.whole}
}

func sidesOf(mode telemetry.WorkloadMode) rule.Sides {
	return rule.Sides{Caller: mode != telemetry.WorkloadMode_SERVER, Server: mode != telemetry.WorkloadMode_CLIENT}
}

func providersOf(all []*telemetry.ProviderRef) []string {
	var out []string
	for _, p := range all {
		out = append(out, p.GetName())
	}
	return out
}

// condition reads what calls are logged.
func (m *maker) condition(text string, at []any) *rule.Condition {
	c, err := expression.Compile(text)
	if err != nil {
		m.invalid(at, "%v", err)("for example response.code >= 400; docs/reference/telemetry-api.md lists the attributes")
	}
	return &rule.Condition{Text: text, Program: c.Program, Status: c.Status, Milliseconds: c.Milliseconds}
}

// attributeNames lists what conditions may use.
func attributeNames() string {
	var names []string
	for of, fields := range expression.Attributes() {
		for name := range fields {
			names = append(names, of+"."+name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func (m *maker) tracing(t *telemetry.Tracing, at ...any) rule.Tracing {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	out := rule.Tracing{Origin: m.origin(at...), Sides: sidesOf(t.GetMatch().GetMode()), Providers: providersOf(t.GetProviders())}
	if t.GetRandomSamplingPercentage() != nil {
		percent := t.RandomSamplingPercentage.Value
		if !(percent >= 0 && percent <= 100) {
			m.invalid(below("randomSamplingPercentage"), "%v is not in 0..100", percent)
			return out
		}
		if out.Sides != (rule.Sides{Caller: true, Server: true}) {
			m.refuse(below("match", "mode"), "a proxy has one sampling rate for inbound and outbound requests")("set randomSamplingPercentage in an entry without match")
		}
		share := uint32(math.Round(percent * 100))
		out.Sampling = &share
	}
	if t.GetDisableSpanReporting() != nil {
		out.Silent = &t.DisableSpanReporting.Value
	}
	if n, _ := m.locate(at); childOf(n, "customTags") == nil {
		return out
	}
	if len(t.CustomTags) > traffic.MaxTags {
		m.invalid(below("customTags"), "%d tags exceed the limit of %d", len(t.CustomTags), traffic.MaxTags)
		return out
	}
	tags := []rule.Tag{}
	for _, name := range slices.Sorted(maps.Keys(t.CustomTags)) {
		tag, said := rule.Tag{Name: name}, t.CustomTags[name]
		if e := said.GetEnvironment(); e != nil {
			tag.Variable, tag.Value = e.Name, e.DefaultValue
		} else {
			tag.Value = said.GetLiteral().GetValue()
		}
		if name == "" || tag.Value == "" && tag.Variable == "" || strings.ContainsFunc(name+tag.Value, func(r rune) bool { return !unicode.IsPrint(r) }) || max(len(name), len(tag.Value), len(tag.Variable)) > traffic.MaxTag {
			m.invalid(below("customTags", name), "a tag needs a name and a value of at most %d printable bytes each", traffic.MaxTag)("set literal.value or environment.name")
		}
		tags = append(tags, tag)
	}
	out.Tags = &tags
	return out
}

// uncounted reads one override; ok is false for one that is about nothing that is counted here.
func (m *maker) uncounted(o *telemetry.MetricsOverrides, at ...any) (out rule.Counting, ok bool) {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	out.Sides = sidesOf(o.GetMatch().GetMode())
	if o.GetDisabled() != nil {
		out.Off = &o.Disabled.Value
	}
	labels := (&traffic.Series{Protocol: mesh.GRPC, Backend: "any"}).Labels() // it has all
	for _, name := range slices.Sorted(maps.Keys(o.GetTagOverrides())) {
		tag := below("tagOverrides", name)
		if o.TagOverrides[name].GetOperation() != telemetry.MetricsOverrides_TagOverride_REMOVE {
			m.warning(mesh.CodeNoEffect, tag, "the label %q is not added or changed: %s", name, countsByTags)(
				"add the value to the access log (accessLogFormat in MeshSettings), and update the queries that use the label")
			continue
		}
		if !slices.ContainsFunc(labels, func(l traffic.Label) bool { return l.Name == name }) {
			m.info(mesh.CodeNoLabel, tag, "no metric has the label %q, so the override has no effect", name)("correct the label; docs/reference/metrics.md lists the labels")
			continue
		}
		if out.Without == nil {
			out.Without = map[string]bool{}
		}
		out.Without[name] = true
	}
	if metric := o.GetMatch().GetMetric(); metric != telemetry.MetricSelector_ALL_METRICS {
		if istioMetrics[metric] == "" {
			if out.Off != nil && !*out.Off {
				m.refuse(below("disabled"), "Isthmus does not report the metric %s", metric)("remove the override")
			}
			return out, false
		}
		out.Metrics = []string{istioMetrics[metric]}
	}
	return out, true
}
