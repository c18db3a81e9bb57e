package promapi

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	prom "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// federate gives the newest value of each series, for a Prometheus to scrape
// (https://prometheus.io/docs/prometheus/latest/federation/). It is written as it is read: a large mesh has hundreds of megabytes.
func (s *server) federate(w http.ResponseWriter, r *http.Request) {
	out := &exposition{Writer: bufio.NewWriterSize(w, 64<<10)}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, err := s.inTurn(w, r, func(ctx context.Context, f *form) (any, error) {
		return nil, s.write(ctx, f, out)
	})
	switch {
	case err == nil:
		err = out.Flush()
	case out.written == out.Buffered(): // nobody has seen any of it
		http.Error(w, err.Error(), kindOf(err).code)
	default:
		panic(http.ErrAbortHandler) // half an answer must not look like a whole one
	}
	if err != nil {
		s.log.Debug("cannot write the HTTP response", "err", err)
	}
}

// write writes one metric after the other, as the format wants them.
func (s *server) write(ctx context.Context, f *form, out *exposition) error {
	selectors, err := s.selectors(f, true)
	if err != nil {
		return err
	}
	names, err := s.names(f, func(q storage.Querier, matchers []*labels.Matcher) ([]string, error) {
		names, _, err := q.LabelValues(ctx, model.MetricNameLabel, nil, matchers...)
		return names, err
	})
	if err != nil {
		return err
	}
	for _, name := range names {
		out.printf("# TYPE %s untyped\n", name)
		named, written := labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name), map[string]bool{}
		for _, matchers := range selectors {
			set := s.queries.Querier(f.now).Select(ctx, false, nil, append(matchers[:len(matchers):len(matchers)], named)...)
			for set.Next() {
				series := set.At()
				if len(selectors) > 1 {
					key := string(series.Labels().Bytes(nil))
					if written[key] {
						continue
					}
					written[key] = true
				}
				out.series(name, series)
			}
			if err := set.Err(); err != nil {
				return err
			}
		}
	}
	return nil
}

// exposition writes https://prometheus.io/docs/instrumenting/exposition_formats/#text-based-format. Its errors are kept until it is flushed.
type exposition struct {
	*bufio.Writer
	written int
	it      chunkenc.Iterator
}

func (e *exposition) printf(format string, args ...any) {
	n, _ := fmt.Fprintf(e, format, args...)
	e.written += n
}

var escape = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (e *exposition) series(name string, series storage.Series) {
	var at int64
	var value float64
	for e.it = series.Iterator(e.it); e.it.Next() != chunkenc.ValNone; {
		at, value = e.it.At()
	}
	if prom.IsStaleNaN(value) {
		return // it is not there any more
	}
	e.printf("%s", name)
	before := "{"
	series.Labels().Range(func(l labels.Label) {
		if l.Name != model.MetricNameLabel {
			e.printf(`%s%s="%s"`, before, l.Name, escape.Replace(l.Value))
			before = ","
		}
	})
	e.printf("} %s %d\n", strconv.FormatFloat(value, 'g', -1, 64), at)
}
