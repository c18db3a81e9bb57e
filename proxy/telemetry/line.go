package telemetry

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds/accesslog"
)

// This file writes calls down as people want to read them: a line as Istio's proxies write it, one in JSON, or a record for
// OpenTelemetry; and it decides which calls are written.
//
// It is pure: what becomes of the lines is the agent's affair. What formats are made of, package xds/accesslog says.

// AccessLog is one access log, ready to write. It is never changed.
type AccessLog struct {
	// File is where the lines go; empty: to the control plane, as records.
	File  string
	Name  string
	only  *condition
	text  format
	in    []field // of JSON, or attributes of a record; sorted
	terse bool
}

// field is one of a line in JSON.
type field struct {
	name  string
	quote []byte // the name as JSON has it, with the colon
	format
}

// NewAccessLog reads what the control plane says. A format or a condition that this version cannot read is an error: the log would say too little,
// or too much.
func NewAccessLog(said *workloadpb.AccessLog) (*AccessLog, error) {
	l := &AccessLog{File: said.GetFile(), Name: said.GetName(), terse: said.GetTerse()}
	var err error
	if text := said.GetText(); text != "" || len(said.GetFields()) == 0 || l.File == "" {
		if text == "" {
			text = accesslog.DefaultText
		}
		if l.text, err = newFormat(text); err != nil {
			return nil, err
		}
	}
	for _, name := range accesslog.FormatNames(said.GetFields()) {
		f := field{name: name}
		if f.format, err = newFormat(said.GetFields()[name]); err != nil {
			return nil, fmt.Errorf("field %q: %w", name, err)
		}
		quoted, err := json.Marshal(name)
		if err != nil {
			return nil, err
		}
		f.quote = append(quoted, ':')
		l.in = append(l.in, f)
	}
	l.only, err = newCondition(said.GetOnly())
	return l, err
}

// Wants tells whether a call is logged.
func (l *AccessLog) Wants(e *accesslog.Entry) bool { return l.only == nil || l.only.holds(e) }

// Append appends the line about a call, with its end.
func (l *AccessLog) Append(out []byte, e *accesslog.Entry) []byte {
	if len(l.in) == 0 {
		out = l.text.append(out, e, l.terse)
	} else {
		out = l.object(out, e)
	}
	if len(out) == 0 || out[len(out)-1] != '\n' {
		out = append(out, '\n')
	}
	return out
}

func (l *AccessLog) object(out []byte, e *accesslog.Entry) []byte {
	out = append(out, '{')
	first := true
	for i := range l.in {
		f := &l.in[i]
		value := f.value(e, l.terse)
		if value == nil && l.terse {
			continue
		}
		if !first {
			out = append(out, ',')
		}
		first = false
		out = append(out, f.quote...)
		text, err := json.Marshal(value)
		if err != nil { // there are texts and whole numbers alone
			text = []byte("null")
		}
		out = append(out, text...)
	}
	return append(out, '}')
}

// Record is a call as OpenTelemetry has it.
func (l *AccessLog) Record(e *accesslog.Entry) *logspb.LogRecord {
	text := func(s string) *commonpb.AnyValue {
		return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: strings.ToValidUTF8(s, "?")}}
	}
	r := &logspb.LogRecord{
		TimeUnixNano: uint64(max(0, e.Start.UnixNano())), ObservedTimeUnixNano: uint64(max(0, e.Start.Add(e.Duration).UnixNano())),
		Body: text(strings.TrimSuffix(string(l.text.append(nil, e, l.terse)), "\n")), Attributes: []*commonpb.KeyValue{{Key: "log_name", Value: text(l.Name)}},
	}
	r.TraceId, _ = hex.DecodeString(e.TraceID) // an entry has 32 digits, or none
	for i := range l.in {
		value := text("")
		switch v := l.in[i].value(e, l.terse).(type) {
		case nil:
			continue
		case string:
			value = text(v)
		case int64:
			value = &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: v}}
		}
		r.Attributes = append(r.Attributes, &commonpb.KeyValue{Key: l.in[i].name, Value: value})
	}
	return r
}
