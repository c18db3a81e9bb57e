package translate

import (
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// telemetryName is that of the one resource of its type.
const telemetryName = "telemetry"

// Telemetry tells an agent how calls are counted, logged and traced; ok is false where nobody says anything of it.
func Telemetry(said rule.Said, m *rule.Mesh) (r xds.Resource, ok bool) {
	told := said.Told(m, traffic.Metrics())
	if told.Empty() {
		return xds.Resource{}, false
	}
	return resource(telemetryName, &workloadpb.Telemetry{Sampling: told.Sampling, Caller: toldSide(&told.Caller), Server: toldSide(&told.Server)}), true
}

func toldSide(s *rule.ToldSide) *workloadpb.TelemetrySide {
	out := &workloadpb.TelemetrySide{Silent: s.Silent}
	for _, t := range s.Tags {
		out.Tags = append(out.Tags, &workloadpb.SpanTag{Name: t.Name, Value: t.Value, Variable: t.Variable})
	}
	for _, l := range s.Logs {
		log := &workloadpb.AccessLog{File: l.To, Text: l.Text, Fields: l.Fields, Terse: l.Terse, Name: l.Name}
		if l.Only != nil {
			log.Only = &workloadpb.CallCondition{Program: l.Only.Program, Status: l.Only.Status, Milliseconds: l.Only.Milliseconds}
		}
		out.Logs = append(out.Logs, log)
	}
	for _, c := range s.Counts {
		out.Metrics = append(out.Metrics, &workloadpb.MetricOverride{Metric: c.Metric, Off: c.Off, Without: c.Without})
	}
	return out
}
