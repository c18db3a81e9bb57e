package admin

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
)

// Queries answers PromQL about calls, and about what the control plane says of itself.
type Queries interface {
	Instant(ctx context.Context, now time.Time, expression string, at time.Time) (*promql.Result, error)
	Range(ctx context.Context, now time.Time, expression string, start, end time.Time, step time.Duration) (*promql.Result, error)
	Metrics() map[string]telemetry.Metric
}

// Bounds of a question and its answer.
const (
	longestExpression = 32 << 10 // bytes: what its regular expressions take to be read grows with it
	usualPoints       = 240
	mostPoints        = 11_000 // of one series, as Prometheus has it
	mostSeries        = 500
	mostValues        = 250_000 // of all series together: 2 MB
	mostWarnings      = 10
)

// Query evaluates one expression at a time.
func (s *meshServer) Query(ctx context.Context, r *adminpb.QueryRequest) (*adminpb.QueryResponse, error) {
	if s.config.Telemetry.Queries == nil {
		return nil, status.Error(codes.Unimplemented, "this control plane does not store metrics")
	}
	now := time.Now()
	end, span, step, err := spanOf(r, now)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, telemetry.QueryTimeout)
	defer cancel()
	select {
	case s.asking <- struct{}{}:
		defer func() { <-s.asking }()
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	var result *promql.Result
	start := end.Add(max(0, step-time.Millisecond)).Truncate(step).Add(-span)
	if span == 0 {
		result, err = s.config.Telemetry.Queries.Instant(ctx, now, r.GetExpression(), end)
	} else {
		result, err = s.aligned(ctx, now, r.GetExpression(), start, end, step)
	}
	if err == nil {
		err = result.Err
	}
	if err != nil {
		return nil, refusal(ctx, err)
	}
	out, err := answerOf(result.Value, start, int(span/max(1, step))+1, step)
	if err != nil {
		return nil, err
	}
	warnings, infos := result.Warnings.AsStrings(r.GetExpression(), mostWarnings, mostWarnings)
	out.Warnings, out.EndUnixMs = slices.Concat(warnings, infos), end.UnixMilli()
	return out, nil
}

// aligned evaluates an expression at each step from start, and at the end. Start is a multiple of the step, so a later query gives
// the same values for the same times. The last value keeps the result current even if the step is hours long.
func (s *meshServer) aligned(ctx context.Context, now time.Time, expression string, start, end time.Time,
	step time.Duration) (*promql.Result, error) {
	last, err := s.config.Telemetry.Queries.Range(ctx, now, expression, end, end, step)
	if err != nil || last.Err != nil {
		return last, err
	}
	result, err := s.config.Telemetry.Queries.Range(ctx, now, expression, start, end.Add(-time.Millisecond), step)
	if err != nil || result.Err != nil {
		return result, err
	}
	earlier, _ := result.Value.(promql.Matrix)
	latest, _ := last.Value.(promql.Matrix)
	result.Value = telemetry.Joined(earlier, latest)
	result.Warnings.Merge(last.Warnings)
	return result, nil
}

// spanOf is the time that is asked about. A step of 0 is of one value.
func spanOf(r *adminpb.QueryRequest, now time.Time) (end time.Time, span, step time.Duration, err error) {
	end, span, step = now.Truncate(time.Millisecond), time.Duration(r.GetSpanMs())*time.Millisecond, time.Duration(r.GetStepMs())*time.Millisecond
	if r.GetEndUnixMs() != 0 {
		end = time.UnixMilli(r.GetEndUnixMs())
	}
	const longest = 10 * 365 * 24 * time.Hour
	refused := func(what, fix string) error {
		return hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, what), "usage"), fix)
	}
	switch {
	case len(r.GetExpression()) > longestExpression:
		err = refused("query is longer than 32 KiB", "split it into shorter queries")
	case strings.TrimSpace(r.GetExpression()) == "":
		err = refused("query is empty", "for example: sum by (destination_service) (rate(istio_requests_total[1m]))")
	case r.GetSpanMs() < 0 || r.GetSpanMs() > longest.Milliseconds() || r.GetStepMs() < 0 || r.GetStepMs() > longest.Milliseconds():
		err = refused("query range or step is negative or longer than ten years", "metrics are retained for one hour, and for longer only in the Prometheus of --prometheus-url")
	case span == 0:
		return end, 0, 0, nil
	case step == 0:
		step = max(time.Second, (span / usualPoints).Round(time.Second))
	}
	if err == nil && span/step >= mostPoints {
		err = refused("query would return more than 11,000 points per series", "increase the step")
	}
	if err != nil {
		return end, 0, 0, err
	}
	return end, span / step * step, step, nil
}

// refusal says who has to do something about an error: an expression that means nothing is the asker's. Its place is in the text.
func refusal(ctx context.Context, err error) error {
	var late promql.ErrQueryTimeout
	var much promql.ErrTooManySamples
	switch {
	case ctx.Err() != nil || errors.As(err, &late):
		return hint.Wrap(status.Error(codes.DeadlineExceeded, "query timed out"), "shorten the time range, or select fewer series")
	case errors.As(err, &much):
		return hint.Wrap(status.Error(codes.ResourceExhausted, err.Error()), "shorten the time range, or select fewer series")
	}
	return hint.Code(status.Error(codes.InvalidArgument, err.Error()), "usage")
}

// answerOf puts values at their steps.
func answerOf(value any, start time.Time, points int, step time.Duration) (*adminpb.QueryResponse, error) {
	out := &adminpb.QueryResponse{StartUnixMs: start.UnixMilli(), StepMs: step.Milliseconds()}
	add := func(s *adminpb.QuerySeries) {
		if len(out.Series) >= max(1, min(mostSeries, mostValues/points)) {
			out.Rest++
			return
		}
		out.Series = append(out.Series, s)
	}
	switch v := value.(type) {
	case promql.Scalar:
		add(&adminpb.QuerySeries{Values: []float64{v.V}})
	case promql.Vector:
		for _, one := range v {
			add(&adminpb.QuerySeries{Labels: one.Metric.Map(), Values: []float64{one.F}})
		}
	case promql.Matrix:
		if step == 0 {
			return nil, hint.Wrap(status.Error(codes.InvalidArgument, "query returns a range vector, expected an instant vector"), "wrap it in rate(), or remove the range selector")
		}
		for _, one := range v {
			values := slices.Repeat([]float64{math.NaN()}, points)
			for _, p := range one.Floats {
				if i := (p.T - out.GetStartUnixMs() + step.Milliseconds() - 1) / step.Milliseconds(); i >= 0 && i < int64(points) {
					values[i] = p.F
				}
			}
			add(&adminpb.QuerySeries{Labels: one.Metric.Map(), Values: values})
		}
	default:
		return nil, status.Error(codes.InvalidArgument, "query returns a string, expected a number")
	}
	return out, nil
}

// ListMetrics tells what expressions can be about.
func (s *meshServer) ListMetrics(context.Context, *adminpb.ListMetricsRequest) (*adminpb.ListMetricsResponse, error) {
	if s.config.Telemetry.Queries == nil {
		return nil, status.Error(codes.Unimplemented, "this control plane does not store metrics")
	}
	out := &adminpb.ListMetricsResponse{}
	for name, m := range s.config.Telemetry.Queries.Metrics() {
		out.Metrics = append(out.Metrics, &adminpb.Metric{Name: name, Type: m.Type, Help: m.Help})
	}
	slices.SortFunc(out.Metrics, func(a, b *adminpb.Metric) int { return strings.Compare(a.GetName(), b.GetName()) })
	return out, nil
}
