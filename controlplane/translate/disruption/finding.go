package disruption

import (
	"fmt"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

const (
	maxFindings = 10
	// maxListed is how many workloads or kinds of connection a finding names.
	maxListed = 5
)

// Findings returns a warning for each loss, up to a limit.
func (r Report) Findings() []mesh.Finding {
	var out []mesh.Finding
	add := func(level mesh.Level, format string, args ...any) {
		out = append(out, mesh.Finding{
			Code: mesh.CodeClosesConnections, Level: level, Message: fmt.Sprintf(format, args...),
			Fix: "make the change when these clients can reconnect; isthmus apply --dry-run reports this without changing anything",
		})
	}
	others := map[mesh.WorkloadName]bool{}
	for i, l := range r.Losses {
		if i < maxFindings {
			add(mesh.LevelWarning, "%v after this change, %s", Time, l)
			continue
		}
		for _, w := range l.Workloads {
			others[w] = true
		}
	}
	if len(others) > 0 {
		add(mesh.LevelWarning, "%v after this change, the proxies of %d more workloads close connections", Time, len(others))
	}
	if r.Unchecked > 0 {
		add(mesh.LevelInfo, "the change affects too many workloads to check all; the sidecars of %d more may close inbound connections after %v", r.Unchecked, Time)
	}
	return out
}

// String says who closes which connections.
func (l Loss) String() string {
	var names []string
	for _, w := range l.Workloads {
		names = append(names, w.Namespace+"/"+w.Name)
	}
	one, many, direction := "the sidecar of", "the sidecars of", string(l.Side)+" "
	if l.Side == Gateway {
		one, many, direction = "gateway", "gateways", ""
	}
	if len(names) == 1 {
		return fmt.Sprintf("%s %s closes its open %s%s", one, names[0], direction, list(l.Connections))
	}
	return fmt.Sprintf("%s %s close their open %s%s", many, list(names), direction, list(l.Connections))
}

func list(all []string) string {
	if len(all) > maxListed+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxListed], ", "), len(all)-maxListed)
	}
	return strings.Join(all, ", ")
}
