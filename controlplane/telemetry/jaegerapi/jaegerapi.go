// Package jaegerapi answers the read calls of Jaeger's query service from the traces that the control plane keeps, so that Jaeger's page,
// Grafana's data source for Jaeger and Kiali find them: https://www.jaegertracing.io/docs/latest/architecture/apis/.
package jaegerapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	usualTraces, mostTraces = 20, 1500 // of one answer
	// mostTags bounds what a question asks for.
	mostTags = 32
	// remoteLimit is how long one search waits for other clusters' spans.
	remoteLimit = 2 * time.Second
)

// Traces are those that are kept.
type Traces interface {
	Search(trace.Query) []trace.Summary
	// Spans are what this cluster has of a trace, Get asks the other clusters, too.
	Spans(traffic.TraceID) []traffic.Span
	Get(context.Context, traffic.TraceID) trace.Whole
}

type server struct {
	traces Traces
	log    *slog.Logger
}

// Handler answers below /api/.
func Handler(traces Traces, log *slog.Logger) http.Handler {
	s, mux := &server{traces, log}, http.NewServeMux()
	for path, answer := range map[string]func(*http.Request) (any, error){
		"/api/services": s.services, "/api/services/{service}/operations": s.operations, "/api/operations": s.kinds,
		"/api/traces": s.search, "/api/traces/{id}": s.get, "/api/dependencies": s.dependencies,
	} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { s.answer(w, r, answer) })
	}
	return mux
}

// problem is what Jaeger says of a question that it has no answer to.
type problem struct {
	Code    int    `json:"code"`
	Message string `json:"msg"`
}

func (p problem) Error() string { return p.Message }

func (s *server) answer(w http.ResponseWriter, r *http.Request, answer func(*http.Request) (any, error)) {
	data, err := answer(r)
	out := struct {
		Data   any       `json:"data"`
		Total  int       `json:"total"`
		Limit  int       `json:"limit"`
		Offset int       `json:"offset"`
		Errors []problem `json:"errors"`
	}{Data: data}
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		p := problem{http.StatusBadRequest, err.Error()}
		_ = errors.As(err, &p)
		out.Errors = []problem{p}
		w.WriteHeader(p.Code)
	} else if list, ok := data.([]string); ok {
		out.Total = len(list)
	}
	if err := json.NewEncoder(w).Encode(out); err != nil {
		s.log.Debug("cannot write the HTTP response", "err", err)
	}
}

func (s *server) services(*http.Request) (any, error) {
	all := map[string]bool{}
	for _, t := range s.traces.Search(trace.Query{}) {
		for _, p := range t.Processes {
			all[p] = true
		}
	}
	return sorted(all), nil
}

func (s *server) operations(r *http.Request) (any, error) {
	all := map[string]bool{}
	for _, o := range s.operationsOf(r.PathValue("service")) {
		all[o.Name] = true
	}
	return sorted(all), nil
}

type operation struct {
	Name string `json:"name"`
	Kind string `json:"spanKind"`
}

func (s *server) kinds(r *http.Request) (any, error) {
	kind, out := r.URL.Query().Get("spanKind"), []operation{}
	for _, o := range s.operationsOf(r.URL.Query().Get("service")) {
		if kind == "" || kind == o.Kind {
			out = append(out, o)
		}
	}
	return out, nil
}

func (s *server) operationsOf(service string) []operation {
	all := map[operation]bool{}
	for _, t := range s.traces.Search(trace.Query{Process: service}) {
		for _, span := range s.traces.Spans(t.ID) {
			if span.Process() == service {
				all[operation{span.Name(), span.Kind()}] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b operation) int {
		if a.Name != b.Name {
			return compare(a.Name, b.Name)
		}
		return compare(a.Kind, b.Kind)
	})
}

func compare(a, b string) int {
	if a < b {
		return -1
	}
	return 1
}

func sorted(all map[string]bool) []string {
	return slices.AppendSeq([]string{}, slices.Values(slices.Sorted(maps.Keys(all))))
}

func (s *server) search(r *http.Request) (any, error) {
	form := r.URL.Query()
	out := []traceDoc{}
	if ids := form["traceID"]; len(ids) > 0 {
		for _, text := range ids[:min(len(ids), usualTraces)] {
			id, err := parseID(text)
			if err != nil {
				return nil, err
			}
			if spans := s.traces.Spans(id); len(spans) > 0 {
				out = append(out, docOf(spans, nil))
			}
		}
		return out, nil
	}
	q, err := queryOf(form)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), remoteLimit)
	defer cancel()
	fetched := 0
	for _, t := range s.traces.Search(q) {
		spans := s.traces.Spans(t.ID)
		if q.Process != "" && !slices.Contains(t.Processes, q.Process) && fetched < usualTraces && ctx.Err() == nil {
			spans = s.traces.Get(ctx, t.ID).Spans // another cluster has the spans that were searched for
			fetched++
		}
		if len(spans) > 0 { // else it was forgotten meanwhile
			out = append(out, docOf(spans, nil))
		}
	}
	return out, nil
}

// queryOf reads what is asked for.
func queryOf(form url.Values) (trace.Query, error) {
	q := trace.Query{Process: form.Get("service"), Operation: form.Get("operation"), Limit: usualTraces, Tags: map[string]string{}}
	for name, at := range map[string]*time.Time{"start": &q.After, "end": &q.Before} {
		if text := form.Get(name); text != "" {
			us, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return q, fmt.Errorf("parameter %s: %.80q is not a number of microseconds", name, text)
			}
			*at = time.UnixMicro(us)
		}
	}
	for name, d := range map[string]*time.Duration{"minDuration": &q.Least, "maxDuration": &q.Most} {
		if text := form.Get(name); text != "" {
			var err error
			if *d, err = time.ParseDuration(text); err != nil {
				return q, fmt.Errorf("parameter %s: %.80q is not a duration such as 1.5ms", name, text)
			}
		}
	}
	if text := form.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n <= 0 {
			return q, fmt.Errorf("parameter limit: %.80q is not a positive number", text)
		}
		q.Limit = min(n, mostTraces)
	}
	if text := form.Get("tags"); text != "" {
		if err := json.Unmarshal([]byte(text), &q.Tags); err != nil || len(q.Tags) > mostTags {
			return q, fmt.Errorf("parameter tags: %.80q is not a JSON object of at most %d strings", text, mostTags)
		}
	}
	if q.Tags["error"] == "true" {
		q.Failed = true
		delete(q.Tags, "error")
	}
	return q, nil
}

// parseID takes ids without their leading zeros, too.
func parseID(text string) (traffic.TraceID, error) {
	if n := 2 * len(traffic.TraceID{}); len(text) < n {
		text = fmt.Sprintf("%0*s", n, text)
	}
	return traffic.ParseTraceID(text)
}

func (s *server) get(r *http.Request) (any, error) {
	id, err := parseID(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	whole := s.traces.Get(r.Context(), id)
	if len(whole.Spans) == 0 {
		return nil, problem{http.StatusNotFound, "trace not found"}
	}
	var warnings []string
	for _, c := range whole.Missing {
		warnings = append(warnings, fmt.Sprintf("cluster %s did not return its spans", c))
	}
	if whole.Hidden > 0 {
		warnings = append(warnings, fmt.Sprintf("%d spans are hidden because they belong to other clusters' internal requests", whole.Hidden))
	}
	return []traceDoc{docOf(whole.Spans, warnings)}, nil
}

type dependency struct {
	Parent string `json:"parent"`
	Child  string `json:"child"`
	Calls  int    `json:"callCount"`
}

// dependencies are who has called whom in the traces of a time.
func (s *server) dependencies(r *http.Request) (any, error) {
	times := map[string]int64{"endTs": time.Now().UnixMilli(), "lookback": time.Hour.Milliseconds()}
	for name := range times {
		if text := r.URL.Query().Get(name); text != "" {
			ms, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("parameter %s: %.80q is not a number of milliseconds", name, text)
			}
			times[name] = ms
		}
	}
	end := time.UnixMilli(times["endTs"])
	calls := map[dependency]int{}
	for _, t := range s.traces.Search(trace.Query{Before: end, After: end.Add(-time.Duration(times["lookback"]) * time.Millisecond)}) {
		spans := s.traces.Spans(t.ID)
		by := map[traffic.SpanID]string{}
		for i := range spans {
			by[spans[i].ID] = spans[i].Process()
		}
		for i := range spans {
			if parent, child := by[spans[i].Parent], spans[i].Process(); parent != "" && parent != child {
				calls[dependency{Parent: parent, Child: child}]++
			}
		}
	}
	out := []dependency{}
	for d, n := range calls {
		d.Calls = n
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b dependency) int { return compare(a.Parent+" "+a.Child, b.Parent+" "+b.Child) })
	return out, nil
}
