//go:build named

package checks

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// BenchmarkFamilies compares the CPU time that two sidecars spend on a request in an IPv4 and in an IPv6 cluster. The clusters
// take turns, and the result is the median of the rounds' ratios.
func BenchmarkFamilies(b *testing.B) {
	const rounds, rate = 7, 500
	both := ownLab(b, "families", "--clusters", "2", "--nodes", "1", "--families", "ipv4,ipv6")
	for _, c := range both {
		c.isthmus(b, "", slices.Concat([]string{"install", "--cluster", c.Name, "--federation", "mesh.example.com"}, images)...)
		n := mcsNamespace{c, "shop"}
		n.create(b)
		for _, name := range []string{"caller", "web"} {
			n.apply(b, n.ns, echoWithTools, "PROGRAM", name, "ROLE", name, "INJECT", injectOn)
		}
		n.service(b, "web", "selector: {app: web}, "+echoPorts)
		n.run(b, "wait", "deployments", "--all", "--for=condition=Available", "--timeout", "3m")
	}
	perRequest := func(c *cluster) float64 {
		before := sidecarTicks(b, c)
		result := c.loadFor(b, rate)
		if result.Failed > 0 {
			b.Fatalf("in %s: %s", c.Name, result.text)
		}
		return (sidecarTicks(b, c) - before) / float64(result.Sent)
	}
	for b.Loop() {
		var ratios []float64
		for range 1 + rounds {
			ratios = append(ratios, 1/perRequest(both[0])*perRequest(both[1]))
		}
		ratios = ratios[1:] // the first round loads the host
		b.Logf("IPv6 ÷ IPv4 in each round: %.2f", ratios)
		slices.Sort(ratios)
		b.ReportMetric(ratios[rounds/2], "cpu-ipv6/ipv4")
	}
}

// loadFor sends ten seconds of requests from caller to web.
func (c *cluster) loadFor(b *testing.B, rate int) load {
	end := c.load(b, "caller", "GET", "http://web.shop/", rate)
	c.kubectl(b, "-n", "shop", "exec", "deploy/caller", "-c", "app", "--", "sleep", "10")
	return end()
}

// sidecarTicks returns the CPU time of the agents and Envoys in the namespace shop.
func sidecarTicks(b *testing.B, c *cluster) (sum float64) {
	for _, p := range soakProcesses(b, c) {
		if p.pod.Namespace != "shop" {
			continue
		}
		stat, err := os.ReadFile(p.path("stat"))
		if err != nil {
			b.Fatal(err)
		}
		for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime; see proc_pid_stat(5)
			ticks, _ := strconv.ParseFloat(field, 64)
			sum += ticks
		}
	}
	return sum
}
