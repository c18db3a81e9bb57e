package stat

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// diagnosedCalls is what one proxy counted. from is "CLUSTER/APP", and to is "CLUSTER/SERVICE/VERSION".
type diagnosedCalls struct {
	at       traffic.Reporter
	from, to string
	code     uint16
	flags    string
	n        uint64
}

func (c diagnosedCalls) row() (mesh.ClusterName, observe.Row) {
	from, to := strings.Split(c.from, "/"), strings.Split(c.to, "/")
	s := traffic.Series{
		Reporter: c.at, Source: traffic.Party{Cluster: mesh.ClusterName(from[0]), Namespace: "shop", App: from[1]},
		Destination: traffic.Party{Cluster: mesh.ClusterName(to[0]), Version: to[2]},
		Service:     mesh.Host(to[1] + ".shop.svc.clusterset.local"), Protocol: mesh.HTTP, Code: c.code, Flags: c.flags,
	}
	row := observe.Row{Series: s, Counts: traffic.Counts{Requests: c.n}}
	row.Buckets[2] = c.n
	if c.at == traffic.Source {
		return s.Source.Cluster, row
	}
	return s.Destination.Cluster, row
}

// diagnose returns the diagnosis of the service a, as the cluster east sees it.
func diagnose(stored, reported []diagnosedCalls) (out []string) {
	now, store := time.Now(), telemetry.New(func() mesh.ClusterName { return "east" })
	for _, c := range stored {
		cluster, row := c.row()
		store.Add(now, cluster, row.Series, row.Counts)
	}
	var rows []observe.Row
	for _, c := range reported {
		_, row := c.row()
		rows = append(rows, row)
	}
	d := NewDiagnosis(store.Window(now, time.Minute), rows).Of(Service{Namespace: "shop", Name: "a"})
	for _, f := range d.Failures {
		out = append(out, fmt.Sprintf("%d %s %s>%s/%s", f.Number, f.Cause.Reason, f.ClientCluster, f.Cluster, f.Version))
	}
	for _, c := range d.Dependencies {
		out = append(out, fmt.Sprintf("%s>%s/%s %d/%d %s %t", c.Client, c.Cluster, c.Name, c.Errors, c.Number, c.Cause.GetReason(), c.Deepest))
	}
	return out
}

func TestDiagnosis(t *testing.T) {
	const src, dst = traffic.Source, traffic.Destination
	for _, tt := range []struct {
		why              string
		stored, reported []diagnosedCalls
		want             []string
	}{
		{
			why: "a timeout that both ends count appears once",
			stored: []diagnosedCalls{
				{src, "east/x", "east/a/v2", 504, "UT", 4}, {dst, "east/x", "east/a/v2", 0, "DC", 4}, {src, "east/x", "east/a/v1", 200, "", 9},
			},
			want: []string{"4 UT east>east/v2"},
		},
		{
			why:    "a failure that a retry hid is none",
			stored: []diagnosedCalls{{src, "east/x", "east/a/v1", 200, "", 4}, {dst, "east/x", "east/a/v2", 503, "", 4}},
		},
		{
			why: "the server's proxy explains a plain 503",
			stored: []diagnosedCalls{
				{src, "east/x", "east/a/v1", 503, "", 5}, {dst, "east/x", "east/a/v1", 503, "UF", 3}, {dst, "east/x", "east/a/v1", 503, "", 2},
			},
			want: []string{"3 application east>east/v1", "2 server east>east/v1"},
		},
		{
			why:    "a closed port is the cause after retries too, and while the server's report is late",
			stored: []diagnosedCalls{{src, "east/x", "east/a/v1", 503, "URX", 9}, {dst, "east/x", "east/a/v1", 503, "UF", 4}},
			want:   []string{"9 application east>east/v1"},
		},
		{
			why:    "without the server's report, another cluster's 503 may be its sidecar's",
			stored: []diagnosedCalls{{src, "east/x", "west/a/v1", 503, "URX", 9}},
			want:   []string{"9 remote east>west/v1"},
		},
		{
			why:    "both clusters' summaries count a failure once",
			stored: []diagnosedCalls{{src, "north/", "west/a/", 500, "", 7}, {dst, "north/", "west/a/", 500, "", 7}},
			want:   []string{"7 unreported north>west/"},
		},
		{
			why:    "a dependency that fails in another cluster is no cause",
			stored: []diagnosedCalls{{src, "east/x", "north/a/v1", 502, "", 9}, {src, "east/a", "east/b/v1", 500, "", 9}},
			want:   []string{"9 server east>north/v1", "a>east/b 9/9 server false"},
		},
		{
			why:    "a summary's placeholder status is no cause",
			stored: []diagnosedCalls{{dst, "north/", "west/a/", 500, "", 7}},
			want:   []string{"7 unreported north>west/"},
		},
		{
			why:      "a reported cause replaces the summary",
			stored:   []diagnosedCalls{{dst, "north/", "west/a/", 500, "", 7}},
			reported: []diagnosedCalls{{src, "north/x", "west/a/v2", 504, "UT", 7}, {dst, "north/x", "west/a/v2", 0, "DC", 7}},
			want:     []string{"7 UT north>west/v2"},
		},
		{
			why: "a failure is followed through other clusters",
			stored: []diagnosedCalls{
				{src, "east/a", "west/b/v1", 500, "", 6}, {src, "east/a", "east/ok/v1", 200, "", 9},
				{dst, "west/b", "north/c/", 500, "", 6}, {dst, "west/b", "north/ok/", 200, "", 9},
			},
			reported: []diagnosedCalls{{src, "west/b", "north/c/v1", 504, "UT", 6}, {src, "north/c", "/d/", 503, "UH", 2}},
			want: []string{
				"a>west/b 6/6 server false", "b>north/c 6/6 UT false", "c>/d 2/2 UH true", "a>east/ok 0/9  false",
			},
		},
		{
			why:    "a cycle ends",
			stored: []diagnosedCalls{{src, "east/a", "east/b/v1", 500, "", 1}, {src, "east/b", "east/a/v1", 500, "", 1}},
			want:   []string{"1 server east>east/v1", "a>east/b 1/1 server false", "b>east/a 1/1 server false"},
		},
	} {
		if diff := cmp.Diff(tt.want, diagnose(tt.stored, tt.reported)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.why, diff)
		}
	}
}

func TestReportsExpire(t *testing.T) {
	var r DiagnosisReports
	now := time.Now()
	r.Set("west", now, make([]observe.Row, 3))
	r.Set("west", now, make([]observe.Row, 2))
	r.Set("north", now.Add(-2*time.Minute), make([]observe.Row, 5))
	if got := len(r.Current(now)); got != 2 {
		t.Errorf("got %d rows, want the 2 of west's latest report", got)
	}
}

func TestDashboardUsesTheSameWords(t *testing.T) {
	words, err := os.ReadFile("../../../dashboard/web/src/words/failures.ts")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range meanings {
		if want := fmt.Sprintf("cause%s: '%s'", m.flag, strings.ReplaceAll(m.text, "'", `\'`)); !strings.Contains(string(words), want) {
			t.Errorf("failures.ts lacks %s", want)
		}
	}
}
