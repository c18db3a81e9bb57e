package promapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"isthmus.dev/isthmus/controlplane/telemetry"
)

// maxPoints are as many of one series as Prometheus gives.
const maxPoints = 11_000

func (s *server) query(ctx context.Context, f *form) (any, error) {
	at, err := f.time("time", f.now)
	if err != nil {
		return nil, err
	}
	r, err := s.queries.Instant(ctx, f.now, f.Get("query"), at)
	return result(r, err, f.Get("query"))
}

func (s *server) queryRange(ctx context.Context, f *form) (any, error) {
	start, err := f.time("start", time.Time{})
	if err != nil {
		return nil, err
	}
	end, err := f.time("end", time.Time{})
	if err != nil {
		return nil, err
	}
	step, err := f.duration("step")
	switch {
	case err != nil:
		return nil, err
	case start.IsZero() || end.IsZero():
		return nil, badData(errors.New("parameters start and end are required"))
	case end.Before(start):
		return nil, badData(errors.New("parameter end is before start"))
	case step < time.Millisecond || end.Sub(start)/step > maxPoints:
		return nil, badData(fmt.Errorf("query would return more than %d points per series; increase the step", maxPoints))
	}
	r, err := s.queries.Range(ctx, f.now, f.Get("query"), start, end, step)
	return result(r, err, f.Get("query"))
}

// maxNotes is how many warnings there are in one answer, and how many other remarks.
const maxNotes = 10

// result is what an expression gives. An error before it was evaluated is the asker's.
func result(r *promql.Result, err error, expression string) (any, error) {
	if err != nil {
		return nil, badData(err)
	}
	if r.Err != nil {
		return nil, r.Err
	}
	warnings, infos := r.Warnings.AsStrings(expression, maxNotes, maxNotes)
	return annotated{queryResult{r.Value.Type(), r.Value}, warnings, infos}, nil
}

// selectors are those that are asked for. Without one there is one for all, unless they are needed.
func (s *server) selectors(f *form, needed bool) ([][]*labels.Matcher, error) {
	selectors, err := s.queries.Selectors(f.Values["match[]"])
	switch {
	case err != nil:
		return nil, badData(err)
	case len(selectors) > 0:
		return selectors, nil
	case needed:
		return nil, badData(errors.New("parameter match[] is required"))
	}
	return [][]*labels.Matcher{nil}, nil
}

func (s *server) series(ctx context.Context, f *form) (any, error) {
	limit, err := f.limit()
	if err != nil {
		return nil, err
	}
	selectors, err := s.selectors(f, true)
	if err != nil {
		return nil, err
	}
	out, seen := []labels.Labels{}, map[uint64]bool{}
	querier := s.queries.Querier(f.now) // it limits all selections together
	for _, matchers := range selectors {
		set := querier.Select(ctx, true, nil, matchers...)
		for set.Next() && (limit == 0 || len(out) < limit) {
			l := set.At().Labels()
			if key := l.Hash(); !seen[key] {
				seen[key] = true
				out = append(out, l)
			}
		}
		if err := set.Err(); err != nil {
			return nil, err
		}
	}
	return withOlder(s, f, out, limit, func(start, end time.Time) ([]labels.Labels, error) {
		return s.queries.Older.Series(ctx, f.Values["match[]"], start, end)
	}, labels.Compare)
}

// withOlder adds what there was in the time that is asked about, if that begins before all that the control plane has.
func withOlder[T any](s *server, f *form, have []T, limit int, ask func(start, end time.Time) ([]T, error), compare func(T, T) int) (any, error) {
	start, err := f.time("start", f.now)
	if err != nil {
		return nil, err
	}
	end, err := f.time("end", f.now)
	if err != nil || !s.queries.Forgotten(f.now, start) || limit > 0 && len(have) == limit {
		return have, err
	}
	more, err := ask(start, end)
	if err != nil {
		return annotated{have, []string{telemetry.Missing(err).Error()}, nil}, nil
	}
	have = append(have, more...)
	slices.SortFunc(have, compare)
	have = slices.CompactFunc(have, func(a, b T) bool { return compare(a, b) == 0 })
	if limit > 0 && len(have) > limit {
		have = have[:limit]
	}
	return have, nil
}

func (s *server) labels(ctx context.Context, f *form) (any, error) {
	return s.olderNames(ctx, f, func(q storage.Querier, matchers []*labels.Matcher) ([]string, error) {
		names, _, err := q.LabelNames(ctx, nil, matchers...)
		return names, err
	})
}

func (s *server) values(ctx context.Context, f *form) (any, error) {
	return s.olderNames(ctx, f, func(q storage.Querier, matchers []*labels.Matcher) ([]string, error) {
		values, _, err := q.LabelValues(ctx, f.name, nil, matchers...)
		return values, err
	})
}

type namesOf func(storage.Querier, []*labels.Matcher) ([]string, error)

// olderNames are names, and what else there was in the time that is asked about.
func (s *server) olderNames(ctx context.Context, f *form, of namesOf) (any, error) {
	names, err := s.names(f, of)
	if err != nil {
		return nil, err
	}
	limit, err := f.limit()
	if err != nil {
		return nil, err
	}
	return withOlder(s, f, names, limit, func(start, end time.Time) ([]string, error) {
		return s.queries.Older.Names(ctx, f.name, f.Values["match[]"], start, end)
	}, strings.Compare)
}

// names are what all selectors give together.
func (s *server) names(f *form, of namesOf) ([]string, error) {
	limit, err := f.limit()
	if err != nil {
		return nil, err
	}
	selectors, err := s.selectors(f, false)
	if err != nil {
		return nil, err
	}
	all := map[string]bool{}
	for _, matchers := range selectors {
		names, err := of(s.queries.Querier(f.now), matchers)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			all[name] = true
		}
	}
	out := slices.AppendSeq([]string{}, maps.Keys(all))
	slices.Sort(out)
	if limit > 0 && limit < len(out) {
		out = out[:limit]
	}
	return out, nil
}

func (s *server) metadata(_ context.Context, f *form) (any, error) {
	type described struct {
		Type string `json:"type"`
		Help string `json:"help"`
		Unit string `json:"unit"`
	}
	out := map[string][]described{}
	for name, m := range s.queries.Metrics() {
		if asked := f.Get("metric"); asked == "" || asked == name {
			out[name] = []described{{m.Type, m.Help, ""}}
		}
	}
	return out, nil
}
