package bench

import "testing"

// BenchmarkServiceGraph opens the service graph of 50 clusters with ten services each in a real browser. The graph must
// be drawn and respond to input within 2 s of the navigation.
func BenchmarkServiceGraph(b *testing.B) {
	const clusters, services, limitMs = 50, 500, 2000
	before, f := load(), figures{}
	p, _ := crowdedPlane(b, clusters)
	browser, lines, _ := look(b, p, "graph")
	readFigures(b, lines, f)
	if err := browser.Wait(); err != nil {
		b.Fatal("the browser: ", err)
	}
	f.report(b, before)
	if median(f["clusters"]) != clusters || median(f["services"]) != services || median(f["edges"]) == 0 {
		b.Errorf("the graph is incomplete, want %d clusters and %d services: %v", clusters, services, f)
	}
	if got := median(f["usable ms"]); !(got <= limitMs) {
		b.Errorf("the graph is usable after %.0f ms, want at most %d: %v", got, limitMs, f)
	}
}
