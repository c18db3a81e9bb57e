package checks

import (
	"cmp"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// Tunnels reports on the hubs that carry this cluster, or on the members that it carries. It returns no check if there are
// neither. t may be nil, and offered are this cluster's ports as a hub.
func Tunnels(t *mesh.Trust, offered tunnels.Ports, reports []*workloadpb.TunnelReport) []health.Check {
	if t == nil {
		return nil
	}
	if self, ok := t.Member(t.Self); ok && len(self.Via) > 0 {
		return []health.Check{checkHubs(self.Via, reports)}
	}
	if carried := tunnels.CarriedBy(t, t.Self); len(carried) > 0 || offered.Len() > 0 {
		return []health.Check{checkCarried(carried, offered, reports)}
	}
	return nil
}

// failures returns how many gateways have a working tunnel with a cluster, and why another one has none.
func failures(name mesh.ClusterName, reports []*workloadpb.TunnelReport) (up int, why string) {
	for _, r := range reports {
		failure, known := r.GetFailures()[string(name)]
		if why = cmp.Or(why, failure); known && failure == "" {
			up++
		}
	}
	if up == 0 {
		why = cmp.Or(why, "no east-west gateway reports it")
	}
	return up, why
}

func checkHubs(via []mesh.Tunnel, reports []*workloadpb.TunnelReport) health.Check {
	var working, broken []string
	for _, t := range via {
		up, why := failures(t.Hub, reports)
		if up > 0 {
			working = append(working, fmt.Sprintf("%s (port %d)", t.Hub, t.Port))
		}
		if why != "" {
			broken = append(broken, fmt.Sprintf("%s: %s", t.Hub, why))
		}
	}
	check := health.Check{ID: "tunnel", Status: health.OK, Message: "other clusters reach this one via " + strings.Join(working, ", ")}
	if len(broken) > 0 {
		check.Status, check.Message = health.Warn, "a gateway has no tunnel to "+strings.Join(broken, "; ")
		check.Hint = "let the east-west gateway connect to the hub's, directly or by HTTPS_PROXY, and run 'isthmus check' on the hub"
	}
	if len(working) == 0 {
		check.Status, check.Message = health.Fail, "no other cluster can call this one: "+check.Message
	}
	return check
}

func checkCarried(carried []tunnels.Carried, offered tunnels.Ports, reports []*workloadpb.TunnelReport) health.Check {
	var names, outside, absent []string
	for _, c := range carried {
		name := fmt.Sprintf("%s (port %d)", c.Name, c.Port)
		names = append(names, name)
		if up, why := failures(c.Name, reports); !offered.Has(c.Port) {
			outside = append(outside, name)
		} else if up < len(reports) || why != "" {
			absent = append(absent, name)
		}
	}
	var listen string
	for _, r := range reports {
		listen = cmp.Or(listen, r.GetListenFailure())
	}
	const setting = "the Helm value gateway.hubPorts or --hub-ports"
	check := health.Check{ID: "hub", Status: health.Fail}
	switch free := offered.Len() - len(carried); {
	case len(outside) > 0:
		check.Message = "this cluster does not offer the ports of " + hint.Several(outside, 5) + ", so they cannot be called through it"
		check.Hint = "restore " + setting + ", or run in each of them: isthmus cluster set-gateway --via HUB"
	case listen != "":
		check.Message, check.Hint = "a gateway cannot open a member's port: "+listen, "stop the process that uses the port"
	case len(absent) > 0:
		check.Status, check.Message = health.Warn, "not every gateway has a tunnel to "+hint.Several(absent, 5)
		check.Hint = "run 'isthmus check' in those clusters; this cluster's gateways must also reach each other"
	case free == 0:
		check.Status, check.Message = health.Warn, fmt.Sprintf("this hub carries %s, and has no free port", hint.Several(names, 5))
		check.Hint = "widen " + setting + " before the next member joins"
	default:
		members := cmp.Or(hint.Several(names, 5), "no member")
		check.Status, check.Message = health.OK, fmt.Sprintf("this hub carries %s; %d of %d ports are free", members, free, offered.Len())
	}
	return check
}
