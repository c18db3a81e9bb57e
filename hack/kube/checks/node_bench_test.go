//go:build named

package checks

import (
	"slices"
	"testing"
)

// kills is how often a node is killed.
const kills = 5

// BenchmarkNodeKilled kills the nodes of a cluster in turn while another one calls it, and reports how long the longest call took.
func BenchmarkNodeKilled(b *testing.B) {
	east, west := joined(b, true)
	east.apply(b, "shop", shop)
	west.apply(b, "shop", shop)
	east.running(b)
	west.isthmus(b, "", "service", "export", "reviews", "-n", "shop")
	for range b.N {
		var longest []float64
		for i := range kills {
			longest = append(longest, killNode(b, east, west, west.Nodes[i%2].Name))
		}
		slices.Sort(longest)
		b.ReportMetric(longest[kills/2], "s-longest-median")
		b.ReportMetric(longest[kills-1], "s-longest")
	}
}
