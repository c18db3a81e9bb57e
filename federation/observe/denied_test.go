package observe

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

func deny(t *Tally, now time.Time, caller mesh.ClusterName, service string, n uint64) {
	t.Add(now, &traffic.Series{
		Reporter: traffic.Destination, Source: traffic.Party{Cluster: caller, Workload: "web"}, Service: shop(service).LocalHost(),
		Protocol: mesh.HTTP, Denial: denial.Cause{Reason: denial.Authorization, Policy: "shop/closed"},
	}, &traffic.Counts{Denied: n})
}

// deniedRows are counts by "CLUSTER/WORKLOAD POLICY".
func deniedRows(r Reading) map[string]uint64 {
	out := map[string]uint64{}
	for _, row := range r.Rows {
		out[fmt.Sprintf("%s/%s %s", row.Source.Cluster, row.Source.Workload, row.Denial.Policy)] += row.Denied
	}
	return out
}

func TestViewerSeesDetailsOfItsOwnDenials(t *testing.T) {
	callers := &mesh.Observers{Clusters: []mesh.ClusterName{"east"}, Namespaces: []string{"shop"}, Callers: true}
	traces := &mesh.Observers{Clusters: callers.Clusters, Namespaces: callers.Namespaces, Callers: true, Traces: true}
	for _, tt := range []struct {
		exporter *Exporter
		want     map[string]uint64
	}{
		{west(), map[string]uint64{"east/web shop/closed": 3, "/ ": 5}},
		{west(traces), map[string]uint64{"east/web shop/closed": 3, "north/web shop/closed": 5, "west/web shop/closed": 7}},
		{west(callers), map[string]uint64{"east/web shop/closed": 3, "north/ shop/closed": 5, "west/ shop/closed": 7}},
	} {
		e, tally, r, now := tt.exporter, NewTally(start), &Reader{}, start
		next := func() map[string]uint64 {
			return deniedRows(read(t, r, now, digest(e, tally, now, "east"), peerOf(e, "east")))
		}
		next()
		// The second round adds to known rows. The third follows a pause in which the exporter forgets them.
		for round, pause := range []time.Duration{0, 2 * time.Second, 5 * time.Minute} {
			now = now.Add(pause)
			if got := next(); len(got) > 0 {
				t.Errorf("before round %d: got %v again", round, got)
			}
			deny(tally, now, "east", "reviews", 3)
			deny(tally, now, "north", "reviews", 5)
			deny(tally, now, "west", "payroll", 7) // not exported
			if got := next(); !maps.Equal(got, tt.want) {
				t.Errorf("round %d: got %v, want %v", round, got, tt.want)
			}
		}
	}
}

func TestDryRunIsNoDenialForAnyViewer(t *testing.T) {
	e, tally, r := west(), NewTally(start), &Reader{}
	read(t, r, start, digest(e, tally, start, "east"), peerOf(e, "east"))
	for range 2 {
		tally.Add(start, &traffic.Series{
			Reporter: traffic.Destination, Source: traffic.Party{Cluster: "east", Workload: "web"}, Service: shop("reviews").LocalHost(),
			Protocol: mesh.HTTP, Denial: denial.Cause{Reason: denial.Authorization, Policy: "shop/trial"},
		}, &traffic.Counts{WouldDeny: 4})
		response, sent := digest(e, tally, start, "east"), &observepb.Digest{}
		if err := proto.Unmarshal(response.Own, sent); err != nil || len(sent.Denials) != 1 || sent.Denials[0].Number != 0 {
			t.Errorf("earlier releases read %v (%v), want no denied call", sent.Denials, err)
		}
		if got := read(t, r, start, response, peerOf(e, "east")).Rows; len(got) != 1 || got[0].Counts != (traffic.Counts{WouldDeny: 4}) {
			t.Errorf("got %+v, want 4 would-be denials", got)
		}
	}
}

func TestFailedConnectionsStayErrorsInASummary(t *testing.T) {
	rows := ended(nil, traffic.Series{Protocol: mesh.TCP}, 1, 2)
	if rows[0].Failed() || !rows[1].Failed() {
		t.Errorf("got %+v, want the second row to have failed", rows)
	}
}

func TestInvalidDenialsAreDropped(t *testing.T) {
	e, tally, r := west(), NewTally(start), &Reader{}
	called(tally, start, "east", "reviews", 200, 1)
	read(t, r, start, digest(e, tally, start, "east"), peerOf(e, "east"))
	response := digest(e, tally, start, "east")
	response.Own = encode(&observepb.Digest{Denials: []*observepb.Denial{
		{Reason: "jwt", Service: 9, Number: 1, Fresh: 1},
		{Reason: "jwt", Policy: "<b>", Number: 1, Fresh: 1},
		{Reason: "jwt", Cluster: "east", Workload: "a\nb", Number: 1, Fresh: 1},
		{Reason: "jwt", Number: 1 << 60, Fresh: 1},
		{Reason: "of-a-later-version", Number: 1, Fresh: 1},
	}})
	if got := read(t, r, start, response, peerOf(e, "east")); len(got.Rows) > 0 || got.Dropped != 4 {
		t.Errorf("got %+v, want no rows and 4 dropped", got)
	}
}

func TestGatewayConnectionsAreNotCountedAgain(t *testing.T) {
	tally := NewTally(start)
	for reporter, from := range map[traffic.Reporter]mesh.ClusterName{traffic.Destination: "east", traffic.Passing: "west"} {
		series := traffic.Series{Reporter: reporter, Service: shop("ledger").ClusterSetHost(), Protocol: mesh.TCP}
		series.Source.Cluster = from
		tally.Add(start, &series, &traffic.Counts{Opened: 100, Closed: 100})
	}
	if got, _ := tally.Look(start); len(got.Served) != 1 || got.Served[0].Closed != 100 || len(got.Served[0].Callers) != 1 {
		t.Errorf("got %+v, want 100 connections from east", got.Served)
	}
}
