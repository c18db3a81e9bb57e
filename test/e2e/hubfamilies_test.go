//go:build long

package e2e

import (
	"syscall"
	"testing"
)

// TestHubJoinsClustersOfDifferentFamilies leaves north only IPv4 and west only IPv6 towards other clusters. east has both.
func TestHubJoinsClustersOfDifferentFamilies(t *testing.T) {
	d, nat, client := startNAT(t, "")
	status := func() {
		decode(t, "demo status", run(t, "", "demo", "status", "--dir", d.dir, "-o", "json").stdout, &d.doc)
	}
	status()
	nat.Member.Stop(t, syscall.SIGTERM) // the second gateways run in pods, which have no IPv6
	nat.Hub.Stop(t, syscall.SIGTERM)
	inNetworkOf(t, d.nodePID(t, "east"), enableIPv6+"ip address add fd00::11/64 dev eth0 nodad")
	inNetworkOf(t, d.nodePID(t, "west"), enableIPv6+"ip address add fd00::12/64 dev eth0 nodad")
	d.fault(t, "restart", "east/gateway")
	nat.Await(t, "east", `fd00::11`, "cluster", "set-gateway", d.cluster(t, "east").Gateway, "[fd00::11]:15443")
	for _, cluster := range []string{"west", "north"} {
		nat.Await(t, cluster, `fd00::11\]:15500`, "cluster", "list", "-o", "json")
	}

	status()
	inNetworkOf(t, d.nodePID(t, "west"), "ip -4 address flush dev eth0")
	d.fault(t, "restart", "west/controlplane")
	d.fault(t, "restart", "west/gateway")
	nat.Await(t, "west", `(?m)^ok +tunnel`, "check")
	nat.Await(t, "east", `(?m)^ok +hub: this hub carries west`, "check")
	nat.Server(t, "west", "till", "till-2") // its slot reaches north only if the control planes have a path too
	nat.Await(t, "north", `till .*west 2/2`, "service", "list", "-A")
	unharmed(t, client, nil, func() {})

	d.isthmus(t, "north", "cluster", "set-gateway", "--for", "west", "[fd00::12]:15443")
	nat.Await(t, "north", `ip-family: this cluster has no IPv6, so it has no path to the gateways of west`, "check")
}
