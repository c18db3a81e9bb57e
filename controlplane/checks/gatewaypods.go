package checks

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

// minUnconnected is low, because clients soon avoid such a pod, and only their probes still try it, every 3 s.
const minUnconnected = 3

// GatewayPods names the exported Services to whose pods this cluster's east-west gateways cannot connect. Readiness does not
// show that, because a NetworkPolicy does not apply to the kubelet. There is no check if there are none.
func GatewayPods(w telemetry.Window) []health.Check {
	closed, failed := map[stat.Service]uint64{}, map[stat.Service]uint64{}
	for row := range w.Rows() {
		if row.From != w.Self || row.Service == "" || row.Reporter != traffic.Passing {
			continue
		}
		service := stat.ServiceOf(row.Service)
		closed[service] += row.Closed
		if slices.Contains(strings.Split(row.Flags, ","), "UF") {
			failed[service] += row.Closed
		}
	}
	var names []string
	for service, n := range failed {
		if n >= minUnconnected && 10*n >= closed[service] {
			names = append(names, service.Namespace+"/"+service.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []health.Check{{
		ID: "gateway-pods", Status: health.Warn,
		Message: "the east-west gateway cannot connect to pods of " + hint.Several(names, mostServices),
		Hint:    "allow the gateway's pods to reach them in your NetworkPolicies or firewall; see docs/operations/platforms.md#default-deny",
	}}
}
