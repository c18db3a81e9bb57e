package bench

import (
	"testing"
	"time"
)

// BenchmarkIdleAgents compares the CPU time of each agent with that of its Envoy, while no request is sent.
func BenchmarkIdleAgents(b *testing.B) {
	const (
		rounds, window = 5, 10 * time.Second
		// settle is longer than the idle timeout between sidecars, because the demo sends requests when it starts.
		settle = 40 * time.Second
	)
	d, _ := up(b)
	chain := d.meshChain(b, reviewsPod)
	time.Sleep(settle)
	proxies := []struct {
		name         string
		agent, envoy int
		measured     figures
	}{
		{"client", chain.agents[0], chain.client[0], figures{}},
		{"gateway", chain.agents[1], chain.gateway[0], figures{}},
		{"server", chain.agents[2], chain.servers[0], figures{}},
	}
	read := func() (agents, envoys []float64) {
		for _, p := range proxies {
			agents, envoys = append(agents, cpuTime(b, p.agent)), append(envoys, cpuTime(b, p.envoy))
		}
		return agents, envoys
	}
	before := load()
	for range rounds {
		start := time.Now()
		agentsBefore, envoysBefore := read()
		time.Sleep(window)
		agents, envoys := read()
		elapsed := float64(time.Since(start).Milliseconds())
		for i, p := range proxies {
			agent, envoy := agents[i]-agentsBefore[i], envoys[i]-envoysBefore[i]
			p.measured.add("agent millicores", agent/elapsed)
			p.measured.add("Envoy millicores", envoy/elapsed)
			p.measured.add("times Envoy", agent/envoy)
		}
	}
	for _, p := range proxies {
		b.Run(p.name, func(b *testing.B) { p.measured.report(b, before) })
	}
}
