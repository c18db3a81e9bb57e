package roster_test

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// BenchmarkRetention measures a roster that has received 1,000 documents of 1,000 members.
func BenchmarkRetention(b *testing.B) {
	key, docs := chain(b, 0)
	last := docs[0]
	for i := range document.MaxMembers - 1 {
		m := member(mesh.ClusterName(fmt.Sprintf("cluster-%04d", i)))
		m.Region, m.Namespaces, m.IntermediateKey = "eu-west-1", []string{"shop"}, sha256.Sum256([]byte(m.Name))
		var err error
		last, err = document.Admit(last, key, m, time.Now())
		must(b, err)
	}
	for b.Loop() {
		dir, before := filepath.Join(b.TempDir(), "federation"), liveHeap()
		r := open(b, dir)
		must(b, r.Start([]*document.Sealed{last}))
		var appending time.Duration
		for i := range 1000 {
			next, err := document.Grant(r.Current(), key, "cluster-0000", []string{fmt.Sprint("n", i)}, time.Now())
			must(b, err)
			began := time.Now()
			must(b, r.Append(next.Wire()))
			appending += time.Since(began)
		}
		b.ReportMetric(float64(liveHeap()-before)/1e6, "heap-MB")
		b.ReportMetric(appending.Seconds(), "ms/append")
		began := time.Now()
		open(b, dir)
		b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms/open")
		b.ReportMetric(float64(len(r.ChainAfter(document.Version{}, 1<<40))*len(last.Wire().GetPayload()))/1e6, "disk-MB")
	}
}
