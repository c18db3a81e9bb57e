package bench

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"isthmus.dev/isthmus/test/kit/replicaset"
	"isthmus.dev/isthmus/test/kit/simsidecar"
)

var steadyPeriod = flag.Duration("steady", 40*time.Second, "how long BenchmarkReplicaLoad measures after the sidecars have connected")

// replicaUsage is what one replica has used.
type replicaUsage struct {
	proxies int
	// connectCPU and steadyCPU are in seconds.
	connectCPU, steadyCPU float64
	// idleRSS is without proxies, and steadyRSS the median of the steady period. All are in MiB.
	idleRSS, steadyRSS, peakRSS float64
}

// table prints rows of tab-separated cells. Unlike b.Log, it is never truncated.
func table(rows []string) {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(rows, "\n"))
	_ = w.Flush() // a Builder never fails
	fmt.Print("\n", out.String())
}

// BenchmarkReplicaLoad connects the same sidecars to one replica and then to three, and compares the busiest replicas.
func BenchmarkReplicaLoad(b *testing.B) {
	before, figures, m := load(), figures{}, newReplicatedMesh(b, *replicaFleet)
	rows := []string{"replica\tproxies\tconnect CPU s\tsteady CPU s\tsteady millicores\tidle RSS MiB\tsteady RSS MiB\tpeak RSS MiB"}
	runs := map[int][]replicaUsage{}
	for _, n := range []int{1, 3} {
		runs[n] = m.measureLoad(n, figures)
		for i, u := range runs[n] {
			role := "follower"
			if i == 0 {
				role = "leader"
			}
			rows = append(rows, fmt.Sprintf("%s of %d\t%d\t%.1f\t%.1f\t%.0f\t%.0f\t%.0f\t%.0f",
				role, n, u.proxies, u.connectCPU, u.steadyCPU, 1000*u.steadyCPU/steadyPeriod.Seconds(), u.idleRSS, u.steadyRSS, u.peakRSS))
		}
	}
	for name, of := range map[string]func(replicaUsage) float64{
		"connect-CPU":    func(u replicaUsage) float64 { return u.connectCPU },
		"steady-CPU":     func(u replicaUsage) float64 { return u.steadyCPU },
		"RSS":            func(u replicaUsage) float64 { return u.steadyRSS },
		"peak-RSS":       func(u replicaUsage) float64 { return u.peakRSS },
		"RSS-above-idle": func(u replicaUsage) float64 { return u.steadyRSS - u.idleRSS },
	} {
		figures.add(name+" busiest-of-3/1", max(of(runs[3][0]), of(runs[3][1]), of(runs[3][2]))/of(runs[1][0]))
	}
	table(rows)
	figures.report(b, before)
}

// measureLoad runs n new replicas while all sidecars connect, and for the steady period once they are balanced. The leader's usage is first.
func (m *replicatedMesh) measureLoad(n int, figures figures) []replicaUsage {
	b, replicas := m.b, m.start(n)
	defer m.stop()
	usage, cpu, rss := make([]replicaUsage, n), make([]time.Duration, n), make([][]float64, n)
	cpuSince := func(i int) float64 {
		was := cpu[i]
		cpu[i] = used(b, replicas[i].PID())
		return (cpu[i] - was).Seconds()
	}
	for i, r := range replicas {
		usage[i].idleRSS, _ = resident(b, r.PID())
		cpuSince(i)
	}
	name, connected := fmt.Sprint("on-", n), m.connect()
	for i := range replicas {
		usage[i].connectCPU = cpuSince(i)
	}
	m.awaitBalance(func() {})
	for i := range replicas {
		cpuSince(i)
	}
	first := total(m.statuses())
	m.churn(*steadyPeriod, func() {
		for i, r := range replicas {
			now, _ := resident(b, r.PID())
			rss[i] = append(rss[i], now)
		}
	})
	for i, r := range replicas {
		usage[i].steadyCPU, usage[i].steadyRSS, usage[i].proxies = cpuSince(i), percentile(rss[i], 50), m.served()[i]
		_, usage[i].peakRSS = resident(b, r.PID())
	}
	// Both runs must have done the same work. An overloaded machine would show as fewer reports.
	last := total(m.statuses())
	figures.add(name+" configured-p50-s", percentile(connected, 50))
	figures.add(name+" configured-max-s", slices.Max(connected))
	figures.add(name+" reports/s", float64(last.Reports-first.Reports)/steadyPeriod.Seconds())
	figures.add(name+" spans/s", float64(last.Spans-first.Spans)/steadyPeriod.Seconds())
	figures.add(name+" xDS-kB/s", float64(last.Bytes-first.Bytes)/1000/steadyPeriod.Seconds())
	figures.add(name+" reconnects", float64(last.Streams-len(m.sidecars)))
	if m.checkTelemetry(); m.Leader() != replicas[0] {
		b.Fatal("the leader changed during the measurement")
	}
	return usage
}

// awaitBalance returns when no sidecar has moved for longer than a replica waits before it moves any. It calls sample every 5 s.
func (m *replicatedMesh) awaitBalance(sample func()) (lastMove time.Time) {
	const step, rest, limit = 5 * time.Second, 15 * time.Second, 5 * time.Minute
	start := time.Now()
	for lastMove = start; time.Since(lastMove) < rest; sample() {
		streams := total(m.statuses()).Streams
		if m.churn(step, func() {}); total(m.statuses()).Streams != streams {
			lastMove = time.Now()
		}
		if time.Since(start) > limit {
			m.b.Fatalf("sidecars still move after %v: %v", limit, m.served())
		}
	}
	return lastMove
}

// total adds up the counters of all sidecars.
func total(all []simsidecar.Status) (sum simsidecar.Status) {
	for _, s := range all {
		sum.Streams, sum.Bytes, sum.Renewals = sum.Streams+s.Streams, sum.Bytes+s.Bytes, sum.Renewals+s.Renewals
		sum.Reports, sum.Spans = sum.Reports+s.Reports, sum.Spans+s.Spans
	}
	return sum
}

// BenchmarkReplicaScaleUp adds two replicas to one that has all sidecars, and follows how the sidecars spread.
func BenchmarkReplicaScaleUp(b *testing.B) {
	before, figures, m := load(), figures{}, newReplicatedMesh(b, *replicaFleet)
	m.start(1)
	m.connect()
	first, start := total(m.statuses()), time.Now()
	for _, r := range m.Replicas {
		r.Start()
	}
	for _, r := range m.Replicas {
		m.awaitServing(r)
	}
	rows := []string{"seconds\txDS streams by replica"}
	lastMove := m.awaitBalance(func() { rows = append(rows, fmt.Sprintf("%.0f\t%v", time.Since(start).Seconds(), m.served())) })
	figures.add("last-move s", lastMove.Sub(start).Seconds())
	figures.add("reconnects", float64(total(m.statuses()).Streams-first.Streams))
	table(rows)
	figures.report(b, before)
}

// BenchmarkReplicaKill kills a follower and then the leader of three replicas, in meshes of three sizes.
func BenchmarkReplicaKill(b *testing.B) {
	for _, proxies := range slices.Compact([]int{min(300, *replicaFleet), min(1000, *replicaFleet), *replicaFleet}) {
		b.Run(fmt.Sprint(proxies), func(b *testing.B) {
			before, m := load(), newReplicatedMesh(b, proxies)
			rows := []string{"killed\tits proxies\tp50 s\tp90 s\tp99 s\tmax s\tresent p50 B\tresent max B\tothers' max s\tothers' resent max B\trenewals\tsurvivors' CPU s"}
			for _, role := range []string{"follower", "leader"} {
				replicas := m.start(3)
				m.connect()
				m.awaitBalance(func() {})
				victim := replicas[0]
				if role == "follower" {
					victim = replicas[2]
				}
				rows = append(rows, role+"\t"+m.measureKill(victim))
				m.stop()
			}
			table(rows)
			figures{}.report(b, before)
		})
	}
}

// measureKill kills a replica and then changes an endpoint that every sidecar has. A sidecar is current when it receives that change.
// All other xDS data counts as resent, until some time after there is a leader and every sidecar is connected.
func (m *replicatedMesh) measureKill(victim *replicaset.Replica) (row string) {
	const settle = 5 * time.Second
	time.Sleep(settle)
	survivorsCPU := func() (sum time.Duration) {
		for _, r := range m.Replicas {
			if r != victim {
				sum += used(m.b, r.PID())
			}
		}
		return sum
	}
	address, before, cpu, killed := replicaset.Addresses(victim), m.statuses(), survivorsCPU(), time.Now()
	victim.Kill()
	m.moveSharedEndpoint()
	current := m.await("lack the change", func(_ int, s simsidecar.Status) bool { return s.Updated.After(killed) })
	cpu = survivorsCPU() - cpu
	m.await("have no health stream", func(_ int, s simsidecar.Status) bool { return s.HealthReplica != "" && s.HealthReplica != address })
	m.Leader()
	time.Sleep(settle)
	after := m.statuses()
	seconds, resent := map[bool][]float64{}, map[bool][]float64{} // by whether the sidecar has moved
	for i, was := range before {
		moved := was.Replica == address
		seconds[moved] = append(seconds[moved], current[i].Updated.Sub(killed).Seconds())
		resent[moved] = append(resent[moved], float64(after[i].Bytes-after[i].WatchedBytes-(was.Bytes-was.WatchedBytes)))
	}
	took := seconds[true]
	return fmt.Sprintf("%d\t%.2f\t%.2f\t%.2f\t%.2f\t%.0f\t%.0f\t%.2f\t%.0f\t%d\t%.1f", len(took),
		percentile(took, 50), percentile(took, 90), percentile(took, 99), percentile(took, 100), percentile(resent[true], 50), percentile(resent[true], 100),
		percentile(seconds[false], 100), percentile(resent[false], 100), total(after).Renewals-total(before).Renewals, cpu.Seconds())
}
