package checks

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// SockDiag reports the proxies that cannot use sock_diag(7). It returns no check if there are none.
func SockDiag(reports map[mesh.WorkloadName]proxies.Facts) []health.Check {
	var lacking []string
	for name, facts := range reports {
		if facts.SockDiagError != "" {
			lacking = append(lacking, fmt.Sprintf("%s (%s)", name, facts.SockDiagError))
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	slices.Sort(lacking)
	return []health.Check{{
		ID: "sock-diag", Status: health.Warn,
		Message: "these proxies cannot use the kernel's sock_diag: " + hint.Several(lacking, 3) + "; they are slow to avoid a hung peer " +
			"or a dead TCP server, can turn a TCP reset into an orderly close, and at a gateway do not limit connections per source",
		Hint: "with SELinux, update the nodes' container-selinux to 2.242 or newer; otherwise use a kernel with inet_diag and tcp_diag; " +
			"then restart the proxies",
	}}
}
