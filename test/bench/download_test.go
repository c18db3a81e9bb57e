package bench

import (
	"fmt"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
	"isthmus.dev/isthmus/test/kit/testbed"
)

// BenchmarkDownload downloads 200 MiB from another cluster over real TCP with a round trip of 100 ms, from an http port and
// from a tcp port of the same pod, in turn. Each download opens a new connection to its sidecar.
//
//	http-MB/s, tcp-MB/s  medians of three downloads
//	http÷tcp             median of the three ratios
func BenchmarkDownload(b *testing.B) {
	const size = 200 << 20
	d, _ := up(b, "--clusters", "2", "--no-app")
	bed := testbed.New(b, d.dir)
	_, err := bed.StartResponder(b.Context(), "west", bed.Replica(b, "west", "files", "files-1").Name, func(loadgen.Receipt) {})
	if err != nil {
		b.Fatal(err)
	}
	caller, err := bed.StartCaller(b.Context(), "east", bed.Client(b, "east", "client").Name)
	if err != nil {
		b.Fatal(err)
	}
	ports, id := map[loadgen.Kind]int{loadgen.CallGet: loadgen.HTTPPort, loadgen.CallTCP: loadgen.TCPPort}, 0
	download := func(kind loadgen.Kind, bytes int) (failure string) {
		id++
		host := testbed.Host("files")
		return caller.Do(b.Context(), loadgen.Call{
			Order:   loadgen.Order{ID: id, Kind: kind, Down: bytes},
			Address: fmt.Sprint(host, ":", ports[kind]), Host: host, Path: "/", Patience: 2 * time.Minute,
		}).Err
	}
	rate := func(kind loadgen.Kind) float64 {
		start := time.Now()
		if failure := download(kind, size); failure != "" {
			b.Fatalf("%s: %s", kind, failure)
		}
		return size / 1e6 / time.Since(start).Seconds()
	}
	for kind := range ports {
		eventually(b, func() string { return download(kind, 1) })
	}
	defer bed.Distant("west", "east", 100*time.Millisecond)(b)()
	f, busy := figures{}, load()
	for range 3 {
		overTCP, overHTTP := rate(loadgen.CallTCP), rate(loadgen.CallGet)
		f.add("tcp MB/s", overTCP)
		f.add("http MB/s", overHTTP)
		f.add("http÷tcp", overHTTP/overTCP)
	}
	f.report(b, busy)
}
