package proxies

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/api/workloadpb"
)

func TestHubGatewaysLearnOfTheirReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := New(Config{})
		orders := make(chan string, 10)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go (&session{tracker: tracker, id: 9, order: func(o Order) { orders <- o.Replicas }}).watchGateways(ctx)
		at := func(address string) *workloadpb.HealthReport {
			return &workloadpb.HealthReport{Ready: true, Tunnels: &workloadpb.TunnelReport{Address: address}}
		}
		draining := at("10.0.0.2:15443")
		draining.DrainRound = 1
		for _, step := range []struct {
			why     string
			stream  uint64
			report  *workloadpb.HealthReport // nil: the stream ends
			want    []string
			reports int
		}{
			{"a gateway without tunnels", 1, &workloadpb.HealthReport{Ready: true}, nil, 0},
			{"the first replica", 1, at("10.0.0.2:15443"), []string{"10.0.0.2:15443"}, 1},
			{"the second", 2, at("10.0.0.1:15443"), []string{"10.0.0.1:15443,10.0.0.2:15443"}, 2},
			{"it reconnects before its old stream ends", 3, at("10.0.0.1:15443"), nil, 3},
			{"the old stream ends", 2, nil, nil, 2},
			{"an invalid address is ignored", 4, at("10.0.0.3:1,10.0.0.4:1"), nil, 3},
			{"a replica drains", 1, draining, []string{"10.0.0.1:15443"}, 2},
			{"an empty list is not sent", 3, nil, nil, 1},
		} {
			tracker.gateways.set(step.stream, gatewayReportOf(step.report))
			tracker.gateways.setTunnels(step.stream, step.report.GetTunnels())
			synctest.Wait()
			var got []string
			for len(orders) > 0 {
				got = append(got, <-orders)
			}
			if !slices.Equal(got, step.want) || len(tracker.Tunnels()) != step.reports {
				t.Errorf("%s: orders %q and %d reports, want %q and %d", step.why, got, len(tracker.Tunnels()), step.want, step.reports)
			}
		}
	})
}

func TestDrainingHubMakesAMembersClientsReconnect(t *testing.T) {
	tracker := New(Config{})
	for _, step := range []struct {
		why    string
		stream uint64
		report *workloadpb.TunnelReport
		want   uint32
	}{
		{"a count from before this stream", 1, &workloadpb.TunnelReport{Reconnects: 3}, 0},
		{"a hub drains", 1, &workloadpb.TunnelReport{Reconnects: 4}, 1},
		{"another change of the report", 1, &workloadpb.TunnelReport{Reconnects: 4, Failures: map[string]string{"hub": "refused"}}, 1},
		{"a second gateway", 2, &workloadpb.TunnelReport{}, 1},
		{"the hub tells that one", 2, &workloadpb.TunnelReport{Reconnects: 1}, 2},
		{"a stream ends", 1, nil, 2},
	} {
		tracker.gateways.setTunnels(step.stream, step.report)
		if got := tracker.Gateways().Reconnects; got != step.want {
			t.Errorf("%s: %d reconnects, want %d", step.why, got, step.want)
		}
	}
}

func TestOversizedTunnelReportIsRejected(t *testing.T) {
	report := &workloadpb.TunnelReport{ListenFailure: strings.Repeat("x", maxTunnelReport)}
	if err := checkReport(&workloadpb.HealthReport{Tunnels: report}); err == nil {
		t.Error("the report was accepted")
	}
}
