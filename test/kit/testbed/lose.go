package testbed

import "testing"

// Network returns the pod's network namespace, without an address. Its sidecar captures the sockets that a test opens there.
func (p *Pod) Network(tb testing.TB) Network {
	tb.Helper()
	return networkOf(tb, p.bed.pid(tb, p.Sidecar()))
}

// Lose drops every packet that enters or leaves the namespace, as if its node had lost power.
func (n Network) Lose(tb testing.TB) {
	tb.Helper()
	n.nft(tb, `table inet lost {
		chain in { type filter hook prerouting priority -400; iifname != "lo" drop; }
		chain out { type filter hook postrouting priority 400; oifname != "lo" drop; }
	}`)
}
