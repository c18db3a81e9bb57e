package view

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// Charts are values over the same time.
type Charts struct {
	Start  int64   `json:"start"` // of the first value, in milliseconds since 1970
	Step   int64   `json:"step"`  // in milliseconds; 0: there is one value
	End    int64   `json:"end"`   // of the last value, which may follow after less than a step; 0: unknown
	Charts []Chart `json:"charts"`
	// Spans are the longer time ranges on offer, which need a Prometheus.
	Spans []string `json:"spans,omitempty"`
}

// Chart is what one expression gives.
type Chart struct {
	Name       string   `json:"name"`
	Expression string   `json:"expression"`
	Lines      []Line   `json:"lines"`
	Rest       int      `json:"rest"` // lines that are left out because there are very many
	Warnings   []string `json:"warnings"`
}

// Line is one series. A value is null where there is none, and where no number says it.
type Line struct {
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels"`
	Values []*float64        `json:"values"`
	// Infinite has the sign of each infinite value, by its index.
	Infinite map[int]float64 `json:"infinite,omitempty"`
}

// ChartOf has at most so many lines, those with the greatest values first, if some are left out.
func ChartOf(name, expression string, r *adminpb.QueryResponse, most int) Chart {
	out := Chart{Name: name, Expression: expression, Lines: []Line{}, Rest: int(r.GetRest()), Warnings: append([]string{}, r.GetWarnings()...)}
	for _, s := range r.GetSeries() {
		l := Line{Name: lineName(s.GetLabels(), r.GetSeries()), Labels: s.GetLabels(), Values: make([]*float64, len(s.GetValues()))}
		l.Infinite = map[int]float64{}
		for i, v := range s.GetValues() {
			if math.IsInf(v, 0) {
				l.Infinite[i] = math.Copysign(1, v)
			} else if !math.IsNaN(v) {
				l.Values[i] = &v
			}
		}
		out.Lines = append(out.Lines, l)
	}
	if more := len(out.Lines) - most; more > 0 {
		slices.SortStableFunc(out.Lines, func(a, b Line) int { return cmp.Compare(b.greatest(), a.greatest()) })
		out.Lines, out.Rest = out.Lines[:most], out.Rest+more
	}
	return out
}

func (l *Line) greatest() float64 {
	most := math.Inf(-1)
	for _, v := range l.Values {
		if v != nil {
			most = max(most, *v)
		}
	}
	return most
}

// lineName says by which labels a series is another than those beside it: the value of the only one, or all of them.
func lineName(labels map[string]string, all []*adminpb.QuerySeries) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if len(all) == 1 || slices.ContainsFunc(all, func(s *adminpb.QuerySeries) bool { return s.GetLabels()[name] != labels[name] }) {
			out = append(out, name+"="+labels[name])
		}
	}
	if len(out) == 1 {
		_, value, _ := strings.Cut(out[0], "=")
		return value
	}
	return strings.Join(out, " ")
}

// Metrics are what a question can be about.
type Metrics struct {
	Items []Metric `json:"items"`
}

// Metric is one name.
type Metric struct {
	Name string `json:"name"`
	Type string `json:"type"`
	Help string `json:"help"`
}

// MetricsOf keeps their order.
func MetricsOf(r *adminpb.ListMetricsResponse) Metrics {
	out := Metrics{[]Metric{}}
	for _, m := range r.GetMetrics() {
		out.Items = append(out.Items, Metric{m.GetName(), m.GetType(), m.GetHelp()})
	}
	return out
}
