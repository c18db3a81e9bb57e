package checks

import (
	"fmt"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// Versions names the connected proxies that run another release than the control plane. It returns no check if
// there are none. Such proxies are served, but lack the other release's fixes.
func Versions(own string, proxies []*adminpb.Proxy) []health.Check {
	var others []string
	for _, p := range proxies {
		if p.GetConnected() && p.GetVersion() != "" && p.GetVersion() != own {
			others = append(others, fmt.Sprintf("%s (%s)", p.GetInstance(), p.GetVersion()))
		}
	}
	if len(others) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "proxy-versions", Status: health.Warn,
		Message: fmt.Sprintf("the control plane is version %s, but these proxies run another version: %s", own, hint.Several(others, 3)),
		Hint:    "finish the upgrade: restart the workloads, on Kubernetes with kubectl rollout restart; isthmus proxy status lists every proxy's version",
	}}
}
