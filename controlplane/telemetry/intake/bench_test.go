package intake

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
	"isthmus.dev/isthmus/trust/identity"
)

const (
	proxies = 1000
	moving  = 20 // series of each
	period  = 2 * time.Second
	// mostOfACore is what taking the reports may need, in percent.
	mostOfACore = 15
)

// deaf acknowledges reports and looks at none.
type deaf struct {
	workloadrpc.UnimplementedTrafficServer
}

func (deaf) Report(stream workloadrpc.Traffic_ReportServer) error {
	for err := stream.Send(&workloadpb.TrafficAck{}); ; {
		if err != nil {
			return err
		}
		var r *workloadpb.TrafficReport
		if r, err = stream.Recv(); err == nil {
			err = stream.Send(&workloadpb.TrafficAck{Number: r.GetNumber()})
		}
	}
}

// BenchmarkProxies is what 1,000 agents cost that report 20 series each, every two seconds; beside it the same reports to a server that
// only acknowledges them. Half of that is the agents' ends of the streams, which are in this process.
func BenchmarkProxies(b *testing.B) {
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	var caller atomic.Int64
	server := New(Config{
		Store: store, Log: slog.New(slog.DiscardHandler),
		Caller: func(context.Context) (identity.Record, error) {
			return identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: strconv.FormatInt(caller.Add(1), 10)}}, nil
		},
		Party: func(r identity.Record) (traffic.Party, bool) {
			return traffic.Party{Cluster: "east", Namespace: "shop", Workload: "web-" + r.Instance[:1]}, true
		},
	})
	for b.Loop() {
		all, bare := reporting(b, server), reporting(b, deaf{})
		ours := all - bare/2
		b.ReportMetric(ours, "%-of-a-core")
		b.ReportMetric(bare/2, "%-only-acknowledged")
		if ours > mostOfACore && ours > 3*bare/2 { // a busy machine makes both dearer
			b.Errorf("%d proxies take %.1f %% of a core (%.1f where they are only acknowledged), want %d at most", proxies, ours, bare/2, mostOfACore)
		}
	}
	n := 0
	for range store.Window(time.Now(), time.Hour).Rows() {
		n++
	}
	if n != 9*moving {
		b.Errorf("%d rows of 9 workloads that call %d services", n, moving)
	}
}

// reporting is how much of a core ten reports of each agent take, in percent of the time that they would be spread over.
func reporting(b *testing.B, server workloadrpc.TrafficServer) float64 {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	g := grpc.NewServer()
	workloadrpc.RegisterTrafficServer(g, server)
	go func() { _ = g.Serve(l) }() // ends with Stop
	defer g.Stop()
	streams, speakers := make([]workloadrpc.Traffic_ReportClient, proxies), make([]*metrics.Speaker, proxies)
	for i := range streams {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err == nil {
			defer conn.Close()
			streams[i], err = workloadrpc.NewTrafficClient(conn).Report(b.Context())
		}
		if err == nil {
			_, err = streams[i].Recv()
		}
		if err != nil {
			b.Fatal(err)
		}
		speakers[i] = metrics.NewSpeaker([]byte{1})
	}
	batch := &metrics.Batch{}
	for i := range moving {
		m := metrics.Moved{Series: traffic.Series{Service: mesh.Host(fmt.Sprintf("s%d.shop.svc.cluster.local", i)), Protocol: mesh.HTTP, Code: 200}}
		m.Requests, m.Milliseconds, m.Attempts = 30, 100, 30
		m.Buckets[1], m.Buckets[2], m.Buckets[3] = 10, 15, 5
		batch.Moved = append(batch.Moved, m)
	}
	round := func() {
		batch.Number++
		for i, s := range streams {
			if err := s.Send(speakers[i].Report(time.Now(), batch)); err != nil {
				b.Fatal(err)
			}
		}
		for _, s := range streams {
			if _, err := s.Recv(); err != nil {
				b.Fatal(err)
			}
		}
	}
	round() // series are written out once
	const rounds = 10
	begin := processor(b)
	for range rounds {
		round()
	}
	return 100 * float64(processor(b)-begin) / float64(rounds*period)
}

// processor is how long this process has worked.
func processor(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
