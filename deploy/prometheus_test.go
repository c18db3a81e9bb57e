//go:build integration

package deploy

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	client "github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/promtest"
)

// Every expression of the dashboards and the alerts has the same answer here and in a real Prometheus that reads us as isthmus observe
// prometheus says: not an empty one. The pages are those of a control plane that runs, in a federation whose root is being replaced; ten
// seconds of calls pass each time that Prometheus has stored them.
func TestSameAnswers(t *testing.T) {
	t.Parallel()
	expressions := everyExpression(t)
	pages := running(t, expressions)

	const reads = 40
	var mu sync.Mutex
	now, count := time.Now().Truncate(time.Minute).Add(-15*time.Minute), 0
	clock := func() time.Time { mu.Lock(); defer mu.Unlock(); return now }
	store, log := telemetry.New(func() mesh.ClusterName { return "east" }), slog.New(slog.DiscardHandler)
	store.Note(now, at(pages, now, 0))
	own := client.GathererFunc(func() ([]*dto.MetricFamily, error) { mu.Lock(); defer mu.Unlock(); return at(pages, now, count), nil })
	ours := httptest.NewServer(promapi.HandlerAt(telemetry.NewQueries(store, log), own, log, clock))
	defer ours.Close()
	theirs := promtest.Start(t, told(t, ours.URL))
	for {
		promtest.AwaitScrape(t, ours.URL, theirs, `sum(isthmus_xds_nacks_total)`, clock()) // from /metrics
		promtest.AwaitScrape(t, ours.URL, theirs, `sum(istio_requests_total)`, clock())    // from /federate
		if count == reads-1 {
			break
		}
		mu.Lock()
		now, count = now.Add(telemetry.Interval), count+1
		store.Note(now, at(pages, now, count))
		called(store, now)
		mu.Unlock()
	}
	for _, expression := range expressions {
		promtest.Same(t, expression, promtest.Vector(t, ours.URL, expression, clock()), promtest.Vector(t, theirs, expression, clock()))
	}
}

// told writes what Prometheus is to be told, with less time between.
func told(t *testing.T, address string) (folder string) {
	t.Helper()
	folder = t.TempDir()
	source, err := ParseSource(address, "east")
	if err != nil {
		t.Fatal(err)
	}
	files, err := prometheus(source, folder)
	if err != nil {
		t.Fatal(err)
	}
	// Here it reads one control plane alone, and so takes what others have told that, too.
	change := strings.NewReplacer("scrape_interval: 10s", "scrape_interval: 200ms\n  scrape_timeout: 200ms", `,cluster="east"`, "")
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(folder, f.Name), []byte(change.Replace(f.Text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

// everyExpression is what panels ask, and what alerts look at: without the value from which on they fire.
func everyExpression(t *testing.T) (all []string) {
	t.Helper()
	for _, d := range Dashboards {
		for _, p := range d.Panels {
			for _, q := range p.Queries {
				all = append(all, fill.Replace(q.Expression))
			}
		}
	}
	var rules ruleFile
	decode(t, "alerts/isthmus.yaml", &rules)
	var recorded []string
	for _, group := range rules.Groups {
		for _, rule := range group.Rules {
			expression := strings.NewReplacer(recorded...).Replace(rule.Expr)
			if rule.Record != "" {
				recorded = append(recorded, rule.Record, "("+expression+")")
			}
			parsed, err := parser.NewParser(parser.Options{}).ParseExpr(expression)
			if err != nil {
				t.Fatalf("%s: %v", expression, err)
			}
			all = append(all, watched(parsed).String())
		}
	}
	return all
}

// watched is an expression without comparisons that leave something out.
func watched(e parser.Expr) parser.Expr {
	switch e := e.(type) {
	case *parser.ParenExpr:
		e.Expr = watched(e.Expr)
	case *parser.AggregateExpr:
		e.Expr = watched(e.Expr)
	case *parser.BinaryExpr:
		if e.RHS.Type() == parser.ValueTypeScalar && e.Op.IsComparisonOperator() && !e.ReturnBool {
			return watched(e.LHS)
		}
		e.LHS, e.RHS = watched(e.LHS), watched(e.RHS)
		if e.Op == parser.LUNLESS && !strings.Contains(e.LHS.String(), "isthmus_denied_total") {
			// The others subtract everything while a control plane runs and bytes flow, so add their two sides.
			e.Op, e.RHS = parser.ADD, &parser.AggregateExpr{Op: parser.MAX, Expr: e.RHS}
			e.VectorMatching = &parser.VectorMatching{Card: parser.CardManyToOne, On: true}
		}
	}
	return e
}

// running is the page of a control plane of two, with all that the expressions ask for.
func running(t *testing.T, expressions []string) []*dto.MetricFamily {
	t.Helper()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east := m.Cluster("east")
	east.Reconfigure(func(c *controlplane.Config) { c.RootRotationInterval = 24 * time.Hour })
	east.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews"})
	certifyRoot(t, east)
	backup, err := east.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{})
	if err == nil {
		_, err = east.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{Written: backup.GetHash()})
	}
	if err == nil {
		_, err = east.Trust().RotateRoot(t.Context(), &adminpb.RotateRootRequest{PauseAfter: "distribute"})
	}
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]bool{}
	for _, expression := range expressions {
		parsed, err := parser.NewParser(parser.Options{}).ParseExpr(expression)
		if err != nil {
			t.Fatal(err)
		}
		parser.Inspect(parsed, func(node parser.Node, _ []parser.Node) error {
			if s, ok := node.(*parser.VectorSelector); ok && !strings.HasPrefix(s.Name, "istio_") && !slices.Contains(traffic.Metrics(), s.Name) {
				want[s.Name] = true
			}
			return nil
		})
	}
	socket := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", east.Status().GetMetricsSocket())
	}}}
	defer socket.CloseIdleConnections()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		response, err := socket.Get("http://metrics/metrics")
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		families, err := new(expfmt.NewTextParser(model.UTF8Validation)).TextToMetricFamilies(bytes.NewReader(append(page, kubernetesPage...)))
		if err != nil {
			t.Fatal(err)
		}
		missing := maps.Clone(want)
		for name := range families {
			delete(missing, name)
		}
		if len(missing) == 0 {
			return slices.SortedFunc(maps.Values(families), func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
		}
		if time.Since(begun) > meshtest.Patience {
			t.Fatalf("a control plane that runs does not tell %v", slices.Sorted(maps.Keys(missing)))
		}
	}
}

// at is a page at a time; what is counted has grown with each.
func at(page []*dto.MetricFamily, now time.Time, n int) (out []*dto.MetricFamily) {
	for _, f := range page {
		moved := &dto.MetricFamily{Name: f.Name, Help: f.Help, Type: f.Type}
		for _, m := range f.Metric {
			c := &dto.Metric{Label: m.Label, Gauge: m.Gauge, Counter: m.Counter, Summary: m.Summary, Histogram: m.Histogram, TimestampMs: new(now.UnixMilli())}
			if m.Counter != nil {
				c.Counter = &dto.Counter{Value: new(m.Counter.GetValue() + float64(10*n))}
			}
			moved.Metric = append(moved.Metric, c)
		}
		out = append(out, moved)
	}
	return out
}
