package config

import (
	"encoding/json"
	"testing"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/accesslog"
)

// FuzzTelemetry: whatever somebody writes as a condition or a format, it is refused, or what it means can be put to use.
func FuzzTelemetry(f *testing.F) {
	f.Add("response.code >= 400 || request.duration > duration('1s')", accesslog.DefaultText, 12.5, "response_code")
	f.Add("[[[[((((!!!!", "%REQ(:PATH?:METHOD):9%%%", -1.0, "")
	f.Add("'a' + 'b' in ['c'] && request.path.matches('(a*)*$')", "%%%", 1e300, "\x00")
	f.Fuzz(func(t *testing.T, condition, format string, percent float64, label string) {
		object := func(kind, apiVersion, name string, spec map[string]any) Object {
			text, err := json.Marshal(map[string]any{"apiVersion": apiVersion, "kind": kind, "metadata": map[string]any{"name": name, "namespace": "isthmus-system"}, "spec": spec})
			if err != nil {
				t.Skip() // a number that JSON has not
			}
			return Object{APIVersion: apiVersion, Kind: kind, Namespace: "isthmus-system", Name: name, JSON: text}
		}
		settings, _ := Compile(object(KindMeshSettings, "isthmus.dev/v1alpha1", "default", map[string]any{"accessLogFile": "/dev/stdout", "accessLogFormat": format}))
		said, findings := Compile(object(KindTelemetry, "telemetry.istio.io/v1", "a", map[string]any{
			"tracing":       []any{map[string]any{"randomSamplingPercentage": percent}},
			"accessLogging": []any{map[string]any{"filter": map[string]any{"expression": condition}}},
			"metrics":       []any{map[string]any{"overrides": []any{map[string]any{"tagOverrides": map[string]any{label: map[string]any{"operation": "REMOVE"}}}}}},
		}))
		if HasError(findings) != (said == nil) {
			t.Fatalf("%v and %v", said, findings)
		}
		var m *rule.Mesh
		if o, ok := settings.(*rule.Object); ok {
			m = o.Mesh
		}
		o, ok := said.(*rule.Object)
		if !ok {
			return
		}
		told := rule.Said{o.Telemetry}.Told(m, traffic.Metrics())
		if len(told.Caller.Logs) != 1 || len(told.Caller.Logs[0].Only.Program) == 0 || *told.Sampling > 10000 {
			t.Errorf("%+v", told)
		}
		if _, err := accesslog.ParseFormat(told.Caller.Logs[0].Text); err != nil {
			t.Errorf("a format was accepted: %v", err)
		}
	})
}
