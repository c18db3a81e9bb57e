package promapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
)

// This file asks a Prometheus about what the control plane does not remember any more.

const (
	// late is how long one answer may take: the rest of a question's time is for what the control plane has itself.
	late = 5 * time.Second
	// rest is for how long nothing is asked of one that did not answer, so that questions are not all late meanwhile.
	rest = 15 * time.Second
	// maxAnswer bounds an answer, in bytes: 10,000 series of 100 values.
	maxAnswer = 32 << 20
)

// OlderConfig says which Prometheus, and how it is reached.
type OlderConfig struct {
	// URL is where its API is: /api/v1/query is below it. Empty: there is none.
	URL string
	// HTTP is a file of https://prometheus.io/docs/prometheus/latest/configuration/configuration/#http_config: certificates, passwords,
	// tokens, a proxy. Empty: none of them.
	HTTP string
}

// Older is one.
type Older struct {
	api     v1.API
	address string
	now     func() time.Time
	// failed is why it did not answer last, if it is to rest.
	failed atomic.Pointer[failure]
}

type failure struct {
	err   error
	until time.Time
}

// NewOlder makes what asks; it connects when it has something to ask. Without a URL it is nil.
func NewOlder(c OlderConfig) (*Older, error) {
	if c.URL == "" {
		if c.HTTP != "" {
			return nil, errors.New("--prometheus-http-config requires --prometheus-url")
		}
		return nil, nil
	}
	if u, err := url.Parse(c.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.User != nil {
		err := fmt.Errorf("--prometheus-url %q is not a valid Prometheus URL", c.URL)
		return nil, hint.Wrap(err, "use a URL such as http://prometheus.monitoring:9090; put credentials in --prometheus-http-config")
	}
	settings := &config.DefaultHTTPClientConfig
	if c.HTTP != "" {
		text, err := os.ReadFile(c.HTTP)
		if err == nil {
			settings, err = config.LoadHTTPConfig(string(text))
		}
		if err != nil {
			err = fmt.Errorf("--prometheus-http-config %s: %w", c.HTTP, err)
			return nil, hint.Wrap(err, "use the format of Prometheus' http_config: basic_auth, authorization, tls_config")
		}
		settings.SetDirectory(filepath.Dir(c.HTTP))
	}
	way, err := config.NewRoundTripperFromConfig(*settings, "isthmus")
	if err != nil {
		return nil, fmt.Errorf("--prometheus-http-config %s: %w", c.HTTP, err)
	}
	client, err := api.NewClient(api.Config{Address: c.URL, RoundTripper: bounded{way}})
	if err != nil {
		return nil, fmt.Errorf("--prometheus-url %s: %w", c.URL, err)
	}
	return &Older{api: v1.NewAPI(client), address: c.URL, now: time.Now}, nil
}

// bounded ends answers that are too long.
type bounded struct{ http.RoundTripper }

func (b bounded) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := b.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxAnswer)
	}
	return response, err
}

// ask puts one question, within its time. One that does not answer is left alone for a while.
func ask[T any](ctx context.Context, p *Older, question func(context.Context) (T, error)) (T, error) {
	if f := p.failed.Load(); f != nil && p.now().Before(f.until) {
		var none T
		return none, f.err
	}
	within, cancel := context.WithTimeout(ctx, late)
	defer cancel()
	answer, err := question(within)
	if err == nil || telemetry.IsPartial(err) {
		return answer, err
	}
	err = fmt.Errorf("query Prometheus at %s: %w", p.address, err)
	if refused := new(v1.Error); ctx.Err() == nil && (!errors.As(err, &refused) || refused.Type == v1.ErrServer) {
		p.failed.Store(&failure{err, p.now().Add(rest)})
	}
	return answer, err
}

// Instant implements telemetry.Older.
func (p *Older) Instant(ctx context.Context, expression string, at time.Time) (parser.Value, error) {
	return ask(ctx, p, func(ctx context.Context) (parser.Value, error) {
		value, warnings, _, err := p.api.Query(ctx, expression, at)
		if err != nil {
			return nil, err
		}
		result, err := valueOf(value)
		return result, cmp.Or(err, telemetry.Partial(warnings))
	})
}

// Range implements telemetry.Older.
func (p *Older) Range(ctx context.Context, expression string, start, end time.Time, step time.Duration) (promql.Matrix, error) {
	return ask(ctx, p, func(ctx context.Context) (promql.Matrix, error) {
		value, warnings, _, err := p.api.QueryRange(ctx, expression, v1.Range{Start: start, End: end, Step: step})
		if err != nil {
			return nil, err
		}
		matrix, ok := value.(model.Matrix)
		if !ok {
			return nil, fmt.Errorf("unexpected result type %s", value.Type())
		}
		return matrixOf(matrix), telemetry.Partial(warnings)
	})
}

// Names implements telemetry.Older.
func (p *Older) Names(ctx context.Context, label string, selectors []string, start, end time.Time) ([]string, error) {
	return ask(ctx, p, func(ctx context.Context) (out []string, err error) {
		if label == "" {
			names, _, _, err := p.api.LabelNames(ctx, selectors, start, end)
			for _, name := range names {
				out = append(out, string(name))
			}
			return out, err
		}
		values, _, _, err := p.api.LabelValues(ctx, label, selectors, start, end)
		for _, value := range values {
			out = append(out, string(value))
		}
		return out, err
	})
}

// Series implements telemetry.Older.
func (p *Older) Series(ctx context.Context, selectors []string, start, end time.Time) ([]labels.Labels, error) {
	return ask(ctx, p, func(ctx context.Context) (out []labels.Labels, err error) {
		series, _, _, err := p.api.Series(ctx, selectors, start, end)
		for _, s := range series {
			out = append(out, labelsOf(s))
		}
		return out, err
	})
}

func labelsOf[M model.Metric | model.LabelSet](of M) labels.Labels {
	b := labels.NewScratchBuilder(len(of))
	for name, value := range of {
		b.Add(string(name), string(value))
	}
	b.Sort()
	return b.Labels()
}

func valueOf(value model.Value) (parser.Value, error) {
	switch v := value.(type) {
	case model.Vector:
		out := promql.Vector{}
		for _, s := range v {
			if s.Histogram == nil {
				out = append(out, promql.Sample{T: int64(s.Timestamp), F: float64(s.Value), Metric: labelsOf(s.Metric)})
			}
		}
		return out, nil
	case model.Matrix:
		return matrixOf(v), nil
	case *model.Scalar:
		return promql.Scalar{T: int64(v.Timestamp), V: float64(v.Value)}, nil
	}
	return nil, fmt.Errorf("unexpected result type %s", value.Type())
}

func matrixOf(matrix model.Matrix) promql.Matrix {
	out := promql.Matrix{}
	for _, s := range matrix {
		series := promql.Series{Metric: labelsOf(s.Metric)}
		for _, v := range s.Values {
			series.Floats = append(series.Floats, promql.FPoint{T: int64(v.Timestamp), F: float64(v.Value)})
		}
		if len(series.Floats) > 0 {
			out = append(out, series)
		}
	}
	return out
}
