package install

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// inspectionTimeout limits the checks that only read from the API server.
const inspectionTimeout = 5 * time.Second

// checkKubernetes returns the checks that run with the user's credentials. It tries pods only if the control plane is serving.
// It completes those of the control plane in place.
func checkKubernetes(ctx context.Context, g *command.Globals, open command.Opener, others []command.Check, serving, canary bool) ([]health.Check, error) {
	platform, err := open(g.Kubernetes)
	if err != nil {
		return nil, err
	}
	inspecting, cancel := context.WithTimeout(ctx, min(g.Timeout, inspectionTimeout))
	defer cancel()
	documents := platform.Workloads(inspecting)
	checks := append(checkWorkloads(inspecting, platform, documents), platform.CheckEnvironment(inspecting, documents)...)
	if len(documents) > 0 || serving { // otherwise the cluster is unreachable, or has no Isthmus
		comparing, cancel := context.WithTimeout(ctx, g.Timeout)
		defer cancel()
		istio := compareIstio(comparing, g, platform, founding{})
		completeIstioChain(others, istio.Configuration)
		checks = append(checks, istio.checks()...)
		checks = append(checks, checkExposure(comparing, platform)...)
		checks = append(checks, checkInjectors(comparing, platform)...)
		checks = append(checks, installedStages(comparing, platform).checks()...)
	}
	if serving {
		trying, cancel := context.WithTimeout(ctx, g.Timeout)
		defer cancel()
		checks = append(checks, platform.TryInjection(trying, g.Namespace, canary)...)
	}
	return checks, ctx.Err()
}

// checkWorkloads reports why pods or load balancers of Isthmus are not ready. It returns nothing if the user cannot see them.
func checkWorkloads(ctx context.Context, platform command.Platform, documents []byte) []health.Check {
	pending, err := platform.Pending(ctx, documents)
	if err != nil || len(documents) == 0 {
		return nil
	}
	check := health.Check{ID: "workloads", Status: health.OK, Message: "the pods and load balancers of Isthmus are ready"}
	var problems []string
	for _, p := range pending {
		problems = append(problems, p.Object+": "+p.Reason)
		if check.Hint == "" || p.Stuck() {
			check.Hint = fixFor(p)
		}
	}
	if len(problems) > 0 {
		check.Status, check.Message = health.Warn, strings.Join(problems, "; ")
	}
	return []health.Check{check}
}

// checkPeerGateways has the control plane make a TLS handshake through every gateway address of every other member. A failure is
// only a warning, because this cluster works without its peers.
func checkPeerGateways(ctx context.Context, cp command.Client, others *adminpb.CheckResponse) []command.Check {
	if status, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{}); err == nil && status.GetFederation() == "" {
		return nil
	}
	check := command.Check{ID: "peer-gateways", Status: health.Warn}
	response, err := cp.Trust.VerifyTrust(ctx, &adminpb.VerifyTrustRequest{EachGateway: true})
	if err != nil {
		check.Message, check.Hint = "cannot run this check: "+err.Error(), hint.Of(err)
		return []command.Check{check}
	}
	var failures []string
	explained := true
	for _, pair := range response.GetPairs() {
		if pair.GetError() != "" {
			failures = append(failures, pair.GetError())
			explained = explained && reportedAsLost(others, pair.GetTo())
		}
	}
	switch total := len(response.GetPairs()); {
	case total == 0:
		check.Status, check.Message = health.OK, "the federation has no other members"
	case len(failures) == 0:
		check.Status, check.Message = health.OK, terminal.Count(total, "TLS handshake")+" with other members' east-west gateways succeeded"
	default:
		check.Message = fmt.Sprintf("%d of %d TLS handshakes failed: %s", len(failures), total, hint.Several(failures, 3))
		check.Hint = "allow TCP from this cluster's pods to these addresses in firewalls and load balancer source ranges, and run 'isthmus check' in those clusters"
		if explained {
			check.CausedBy = "peers"
		}
	}
	return []command.Check{check}
}

// reportedAsLost reports whether the check "peers" warns, and a member has its own entry in the list of problems.
func reportedAsLost(r *adminpb.CheckResponse, member string) bool {
	warns := func(c *adminpb.Check) bool {
		return c.GetId() == "peers" && health.Status(c.GetStatus()) == health.Warn
	}
	listed := func(p *adminpb.Problem) bool { return p.GetId() == "cluster/"+member }
	return slices.ContainsFunc(r.GetChecks(), warns) && slices.ContainsFunc(r.GetProblems().GetItems(), listed)
}

func reported(checks []health.Check) []command.Check {
	return terminal.Map(checks, func(c health.Check) command.Check {
		return command.Check{ID: c.ID, Status: c.Status, Message: c.Message, Hint: c.Hint}
	})
}
