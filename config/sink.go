package config

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"
	meshconfig "istio.io/api/mesh/v1alpha1"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/accesslog"
)

const (
	// operatorsNote says of which operators formats are made.
	operatorsNote = "Supports the Envoy command operators listed for `accessLogFormat`."
)

// sinkFields are those of MeshSettings about where logs and traces go.
var sinkFields = []field{
	{path: "spec.accessLogFile", note: "Enables access logs for all workloads that no Telemetry configures. `/dev/stdout` is the proxy's output.", test: "rule TestLogs"},
	{path: "spec.accessLogEncoding", standard: "TEXT", note: "Applies to `accessLogFile` and to the provider `envoy`.", test: "config testdata/sinks.txtar"},
	{path: "spec.accessLogFormat", standard: "Istio's", note: "An unsupported operator gets a warning and is logged as `-`; `START_TIME` ignores a custom format. These Envoy command operators are supported: " + strings.Join(accesslog.Operators, ", "), test: "config testdata/sinks.txtar"},
	{path: "spec.defaultProviders.accessLogging", note: "Used when no Telemetry applies to a workload, or when the Telemetry that applies lists no provider.", test: "rule TestLogs"},
	{path: "spec.defaultProviders.metrics", values: []string{"prometheus"}, test: "config testdata/sinks.txtar"},
	{path: "spec.defaultProviders.tracing", note: "A provider of traces. It gives all proxies [a tracer](metrics.md#traces).", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyFileAccessLog.path", standard: "/dev/stdout", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyFileAccessLog.logFormat.text", standard: "Istio's", note: operatorsNote, test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyFileAccessLog.logFormat.labels", note: "Writes JSON lines with these fields. `{}` selects Istio's default fields.", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyFileAccessLog.omitEmptyValues", standard: "false", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyOtelAls.logName", standard: "otel_envoy_accesslog", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyOtelAls.logFormat.text", standard: "Istio's", note: "The body of the log record.", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.envoyOtelAls.logFormat.labels", note: "The attributes of the log record.", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.opentelemetry", note: "Needs no fields: spans go to the control plane's `--otlp-endpoint`.", test: "config testdata/sinks.txtar"},
	{path: "spec.extensionProviders.zipkin", note: "Makes all proxies read and write [B3 headers](../tasks/observability.md#b3-headers). Needs no fields.", test: "translate TestB3Headers"},
	{path: "spec.defaultConfig.tracing.zipkin", note: "Like a provider of type `zipkin`.", test: "config TestZipkinEnablesB3"},
	{path: "spec.extensionProviders.prometheus", note: "Built in; it need not be declared.", test: "config testdata/sinks.txtar"},
}

// otlpLog is what Istio calls the log where nothing is said.
const otlpLog = "otel_envoy_accesslog"

// report reads what MeshSettings says of access logs beside its providers.
func (m *maker) report(spec *meshconfig.MeshConfig, out *rule.Mesh) {
	standard := &rule.Sink{Origin: m.origin("spec"), To: rule.StandardOutput}
	if spec.AccessLogEncoding == meshconfig.MeshConfig_JSON {
		standard.Fields = accesslog.DefaultFields()
		if spec.AccessLogFormat != "" {
			standard.Fields = nil
			if err := json.Unmarshal([]byte(spec.AccessLogFormat), &standard.Fields); err != nil || len(standard.Fields) == 0 {
				m.invalid([]any{"spec", "accessLogFormat"}, "with JSON encoding, accessLogFormat must be a JSON object of strings")(`for example {"path": "%%REQ(:PATH)%%"}; or set accessLogEncoding: TEXT`)
			}
		}
	} else {
		standard.Text = spec.AccessLogFormat
	}
	m.formats(standard, []any{"spec", "accessLogFormat"})
	if out.Sinks[rule.StandardSink] == nil && (standard.Text != "" || standard.Fields != nil) {
		out.Sinks[rule.StandardSink] = standard
	}
	if spec.AccessLogFile != "" {
		logged := *standard
		logged.To = m.file(spec.AccessLogFile, "spec", "accessLogFile")
		out.Logged = &logged
	}
	out.Standard = spec.GetDefaultProviders().GetAccessLogging()
	for field, names := range map[string][]string{"accessLogging": out.Standard, "tracing": spec.GetDefaultProviders().GetTracing()} {
		for i, name := range names {
			if field == "accessLogging" && out.Sink(name) == nil || field == "tracing" && !slices.Contains(out.Tracers, name) {
				m.invalid([]any{"spec", "defaultProviders", field, i}, "extensionProviders has no provider %q of the required type", name)("add it to extensionProviders")
			}
		}
	}
}

// sink reads a provider of logs or traces; ok is false if it is none.
func (m *maker) sink(p *meshconfig.MeshConfig_ExtensionProvider, out *rule.Mesh, at []any) (ok bool) {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	switch {
	case p.GetEnvoyFileAccessLog() != nil:
		f := p.GetEnvoyFileAccessLog()
		at = below("envoyFileAccessLog")
		s := &rule.Sink{Origin: m.origin(at...), To: rule.StandardOutput, Terse: f.OmitEmptyValues, Text: f.GetLogFormat().GetText()}
		if f.Path != "" {
			s.To = m.file(f.Path, append(at, "path")...)
		}
		if labels := f.GetLogFormat().GetLabels(); labels != nil {
			if s.Fields = m.labels(labels, append(at, "logFormat", "labels")); len(s.Fields) == 0 {
				s.Fields = accesslog.DefaultFields()
			}
		}
		m.formats(s, append(at, "logFormat"))
		out.Sinks[p.Name] = s
	case p.GetEnvoyOtelAls() != nil:
		o := p.GetEnvoyOtelAls()
		at = below("envoyOtelAls")
		s := &rule.Sink{Origin: m.origin(at...), Name: otlpLog, Text: o.GetLogFormat().GetText(), Fields: m.labels(o.GetLogFormat().GetLabels(), append(at, "logFormat", "labels"))}
		if o.LogName != "" {
			s.Name = o.LogName
		}
		if !printable(s.Name) || len(s.Name) > 253 {
			m.invalid(append(at, "logName"), "%q is not a valid log name", s.Name)
		}
		m.formats(s, append(at, "logFormat"))
		out.Sinks[p.Name] = s
	case p.GetOpentelemetry() != nil, p.GetZipkin() != nil, p.GetDatadog() != nil, p.GetSkywalking() != nil, p.GetStackdriver() != nil,
		m.hasField(below("lightstep")), m.hasField(below("opencensus")): // their getters are deprecated
		out.Tracers = append(out.Tracers, p.Name)
	case p.GetPrometheus() != nil:
	default:
		return false
	}
	return true
}

// labels reads the fields of a line.
func (m *maker) labels(all *structpb.Struct, at []any) map[string]string {
	if len(all.GetFields()) == 0 {
		return nil
	}
	out := map[string]string{}
	for name, value := range all.Fields {
		if _, text := value.Kind.(*structpb.Value_StringValue); !text {
			m.invalid(append(slices.Clone(at), name), `the value must be a string, such as "%%DURATION%%"`)
			continue
		}
		out[name] = value.GetStringValue()
	}
	return out
}

// formats checks that lines can be written so.
func (m *maker) formats(s *rule.Sink, at []any) {
	m.replaceUnsupportedOperators(s, at)
	all := 0
	for _, format := range append(slices.Sorted(maps.Values(s.Fields)), s.Text) {
		all += len(format)
		if _, err := accesslog.ParseFormat(format); err != nil {
			m.invalid(at, "%v", err)("docs/reference/meshsettings.md lists the supported operators")
			return
		}
	}
	if all > accesslog.MaxFormat {
		m.invalid(at, "the format is %d bytes, the limit is %d", all, accesslog.MaxFormat)
	}
}

// file reads where a proxy is to write.
func (m *maker) file(name string, at ...any) string {
	if !path.IsAbs(name) || path.Clean(name) != name || name == "/" || !printable(name) || len(name) > 4095 {
		m.invalid(at, "%q is not a valid file path", name)("use an absolute path, or /dev/stdout for the proxy's output")
	}
	return name
}

// hasField reports whether the object has the field at a path.
func (m *maker) hasField(at []any) bool {
	parent, _ := m.locate(at[:len(at)-1])
	return childOf(parent, at[len(at)-1].(string)) != nil
}
