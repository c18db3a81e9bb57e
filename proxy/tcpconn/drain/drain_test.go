package drain

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// play observes load(now) for 30 s. It returns when the drain finished, or -1, and when clients were asked to reconnect.
func play(policy Policy, load func(now time.Duration) Load) (finished time.Duration, rounds []time.Duration) {
	tracker := Tracker{Policy: policy}
	for now := time.Duration(0); now < 30*time.Second; now += pollInterval {
		done, reconnect := tracker.Observe(now, load(now))
		if reconnect {
			rounds = append(rounds, now)
		}
		if done {
			return now, rounds
		}
	}
	return -1, rounds
}

// until returns load before end, and an idle proxy from then on.
func until(end time.Duration, load Load) func(time.Duration) Load {
	return func(now time.Duration) Load {
		if now < end {
			return load
		}
		return Load{}
	}
}

func TestDrainFinishesWhenNothingIsInFlight(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		why    string
		policy Policy
		load   func(time.Duration) Load
		want   time.Duration
	}{
		{"idle", Policy{}, until(0, Load{}), 0},
		{"idle, but clients must learn of it", Policy{Minimum: s}, until(0, Load{}), s},
		{"a slow request", Policy{Silence: s, OutboundLimit: s}, until(20*s, Load{Requests: 1}), 20 * s},
		{"a slow reader of a finished response", Policy{}, until(9*s, Load{Buffered: 4096}), 9 * s},
		{"a silent inbound TCP connection", Policy{OutboundLimit: s}, until(12*s, Load{Inbound: 1}), 12 * s},
		{"a silent outbound TCP connection", Policy{}, until(12*s, Load{Outbound: 1}), 12 * s},
		{"the database pool of an application that still runs", Policy{OutboundLimit: s}, until(time.Hour, Load{Outbound: 8}), s},
		{"half-closed connections of an application that exited", Policy{Silence: 5 * s}, until(time.Hour, Load{Inbound: 2}), 5 * s},
		{"such connections while they deliver data", Policy{Silence: 5 * s}, func(now time.Duration) Load {
			return Load{Inbound: 1, Bytes: int64(min(now, 10*s))}
		}, 15 * s},
		{"data waits behind a paused gateway", Policy{Silence: 5 * s}, until(8*s, Load{Outbound: 1, Undelivered: true}), 8 * s},
		{"a restart, with idle pools and new requests", Policy{Silence: s, Serving: true}, func(now time.Duration) Load {
			return Load{Inbound: 2, Outbound: 8, Arrived: 1 + int64(now)}
		}, s},
		{"a restart, with a slow request", Policy{Silence: s, Serving: true}, until(20*s, Load{Requests: 1}), 20 * s},
		{"short requests keep arriving between readings", Policy{}, func(now time.Duration) Load {
			return Load{Arrived: 1 + int64(min(now, 3*s))}
		}, 3*s + quietPeriod},
	} {
		if got, _ := play(test.policy, test.load); got != test.want {
			t.Errorf("%s: finished at %v, want %v", test.why, got, test.want)
		}
	}
}

func TestGatewayAsksAgainOnlyAfterNewConnections(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		why         string
		lastArrival time.Duration
		want        []time.Duration
	}{
		{"a TCP session that cannot move", 0, nil},
		{"a client reconnected before the load balancer withdrew the gateway", s, []time.Duration{2 * s}},
		{"the load balancer never withdraws it", time.Hour, []time.Duration{2 * s, 6 * s, 14 * s, 22 * s}},
	} {
		_, got := play(Policy{}, func(now time.Duration) Load { return Load{Inbound: 1, Arrived: 1 + int64(min(now, test.lastArrival))} })
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: asked again at %v, want %v", test.why, got, test.want)
		}
	}
}

func TestParseLoad(t *testing.T) {
	for _, test := range []struct {
		why, stats string
		want       Load
	}{
		{"a sidecar with idle HTTP connections and one TCP connection in each direction", `
listener.0.0.0.0_15006.downstream_cx_active: 3
listener.0.0.0.0_15006.downstream_cx_total: 5
listener.outbound.downstream_cx_active: 4
listener.outbound.downstream_cx_total: 40
listener.127.0.0.1_15001.downstream_cx_active: 1
http.inbound_8080.downstream_cx_active: 2
http.inbound_8080.downstream_rq_active: 1
http.inbound_8080.downstream_rq_total: 100
http.inbound_8080.downstream_cx_tx_bytes_buffered: 9
http.outbound_80_web_shop_local.downstream_cx_active: 4
http.outbound_80_web_shop_local.downstream_rq_active: 2
tcp.inbound_6379.downstream_cx_rx_bytes_total: 7
tcp.egress_west.downstream_cx_rx_bytes_total: 1000`, Load{Requests: 3, Buffered: 9, Inbound: 1, Outbound: 1, Arrived: 105, Bytes: 7}},
		{"an idle HTTP connection that came through the agent", `
listener.127.0.0.1_15001.downstream_cx_active: 1
cluster.outbound_on_demand.upstream_cx_active: 1
listener.outbound.downstream_cx_active: 1
http.outbound_80_web_shop_local.downstream_cx_active: 1`, Load{}},
		{"an east-west gateway that only control planes use", `
listener.0.0.0.0_15443.downstream_cx_active: 2
listener.0.0.0.0_15443.downstream_cx_total: 9
cluster.federation.upstream_cx_active: 2
cluster.federation.upstream_cx_total: 6`, Load{Arrived: 3}},
	} {
		if got := parseLoad(test.stats); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.why, got, test.want)
		}
		for line := range strings.Lines(strings.TrimSpace(test.stats)) {
			if name, _, _ := strings.Cut(line, ":"); !regexp.MustCompile(statistics).MatchString(name) {
				t.Errorf("%s: Envoy is not asked for %s", test.why, name)
			}
		}
	}
}
