package balancer

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
)

// forwardTable replaces a node's forwarding rules (%s). They run before kube-proxy's address translation.
// Connection tracking applies them to new connections only, so open connections stay with their node.
const forwardTable = `table ip balancer
delete table ip balancer
table ip balancer {
	chain in {
		type nat hook prerouting priority dstnat - 20; policy accept;
%s	}
	chain out {
		type nat hook postrouting priority srcnat - 20; policy accept;
		ct mark 0x4c42 masquerade
	}
}
`

// frontend is one load balancer.
type frontend struct {
	ports   []core.ServicePort
	targets []string // the nodes that may get new connections
}

// forward makes the holder of each address send new connections to the node port of a target, unless it is a target itself.
func (b *balancer) forward(ctx context.Context, frontends map[netip.Addr]frontend, ready []string) error {
	for _, node := range ready {
		var rules strings.Builder
		for _, addr := range slices.SortedFunc(maps.Keys(frontends), netip.Addr.Compare) {
			f := frontends[addr]
			target := Choose(node, f.targets)
			if b.placed[addr] != node || target == node {
				continue
			}
			for _, port := range f.ports {
				fmt.Fprintf(&rules, "\t\tiifname %q ip daddr %s %s dport %d ct mark set 0x4c42 dnat to %s:%d\n",
					b.Iface, addr, strings.ToLower(string(port.Protocol)), port.Port, b.Links[target], port.NodePort)
			}
		}
		if rules.String() == b.forwarded[node] {
			continue
		}
		if err := b.Nft(ctx, b.Nodes[node], fmt.Sprintf(forwardTable, &rules)); err != nil {
			return fmt.Errorf("forward connections on node %s: %w", node, err)
		}
		b.forwarded[node] = rules.String()
		b.Log.Info("balancer forwards", "cluster", b.Cluster, "node", node, "rules", rules.String())
	}
	// A node flushes its rules when it starts.
	maps.DeleteFunc(b.forwarded, func(node, _ string) bool { return !slices.Contains(ready, node) })
	return nil
}
