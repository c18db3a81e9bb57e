package install

import (
	"context"
	"errors"
	"fmt"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// declaredIn returns the membership that the values under `federation` declare, which the control plane establishes by itself.
func declaredIn(values map[string]any) founding {
	section, _ := values["federation"].(map[string]any)
	text := func(key string) string {
		value, _ := section[key].(string)
		return value
	}
	f := founding{cluster: text("cluster"), federation: text("name"), region: text("region"), joinSecret: text("joinTokenSecret")}
	f.declared = f.federation != "" || f.joinSecret != ""
	return f
}

// withValues combines the flags with the values. Flags may repeat a declaration, but not contradict it.
func (f founding) withValues(values map[string]any) (founding, error) {
	declared := declaredIn(values)
	if !declared.declared {
		f.region = declared.region // adoptRegion has put the flag there
		return f, nil
	}
	differs := f.federation != "" && (declared.joinSecret != "" || f.federation != declared.federation || f.cluster != declared.cluster)
	if differs || f.region != "" && f.region != declared.region {
		return f, hint.Wrap(exit.Usagef("--cluster, --federation or --region contradicts the Helm values under federation"), "use either the flags or the values")
	}
	declared.recovery = f.recovery
	return declared, nil
}

// sayPodsWait tells the user of a cluster without a federation why its new pods do not start.
func sayPodsWait(ctx context.Context, progress *rollout) {
	if root, err := progress.platform.Object(ctx, "v1", "ConfigMap", chart.Namespace, mesh.RootMap); err == nil && root == nil {
		progress.printer.Progressf("new pods that are labelled for injection wait until this cluster has created or joined a federation")
	}
}

// enterFederation creates the federation that the flags name, or waits for the membership that the values declare.
func enterFederation(ctx context.Context, g *command.Globals, progress *rollout, f founding, doc *installedDoc) error {
	if f.federation == "" && !f.declared {
		sayPodsWait(ctx, progress)
		return nil
	}
	if f.joinSecret != "" {
		if secret, err := progress.platform.Object(ctx, "v1", "Secret", chart.Namespace, f.joinSecret); err == nil && secret == nil {
			g.Printer.Progressf("the cluster joins when Secret %s/%s has a join token in its key token", chart.Namespace, terminal.Clean(f.joinSecret))
			sayPodsWait(ctx, progress)
			return nil
		}
	}
	if err := progress.await(ctx, installation.ControlPlane, installation.GatewayBalancer); err != nil {
		return err
	}
	g.Kubernetes.Current = true
	return command.Connected(ctx, g, func(ctx context.Context, cp command.Client) error {
		enter := initFederation
		if f.declared {
			enter = awaitDeclared
		}
		if err := enter(ctx, g, cp, f, doc); err != nil {
			return err
		}
		command.SayEntered(ctx, g, cp)
		return nil
	})
}

// awaitDeclared waits until the cluster is a member, and saves the recovery file of a new federation.
func awaitDeclared(ctx context.Context, g *command.Globals, cp command.Client, f founding, doc *installedDoc) error {
	status, err := awaitMembership(ctx, &g.Printer, cp)
	if err != nil {
		return err
	}
	if f.federation != "" && f.federation != status.GetFederation() || f.cluster != "" && f.cluster != status.GetCluster() {
		err := hint.Code(fmt.Errorf("this cluster is already member %s of federation %s", status.GetCluster(), status.GetFederation()), "member")
		return hint.Wrap(err, "correct the Helm values under federation, or leave the federation first: isthmus cluster leave")
	}
	doc.Cluster, doc.Federation, doc.Role = status.GetCluster(), status.GetFederation(), status.GetRole()
	unsaved, err := failingCheck(ctx, cp, "recovery-file")
	if unsaved != nil {
		doc.saveRecoveryFile(ctx, &g.Printer, cp, f.recovery)
	}
	return err
}

// awaitMembership polls the control plane, and reports each new reason why the cluster is not a member.
func awaitMembership(ctx context.Context, p *terminal.Printer, cp command.Client) (*adminpb.StatusResponse, error) {
	reason := &adminpb.Check{Message: "the control plane does not respond"}
	for {
		// Errors are retried, because the leader may change during a long wait.
		if status, _ := cp.Federation.Status(ctx, &adminpb.StatusRequest{}); status.GetFederation() != "" {
			return status, nil
		}
		if now, _ := failingCheck(ctx, cp, "federation"); now != nil && now.GetMessage() != reason.GetMessage() {
			reason = now
			p.Progressf("%s", terminal.Clean(reason.GetMessage()))
		}
		if backoff.Sleep(ctx, time.Second) {
			continue
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil, ctx.Err()
		}
		return nil, hint.Wrap(hint.Code(errors.New(reason.GetMessage()), exit.CodeTimeout), reason.GetHint())
	}
}

// failingCheck returns the control plane's last check of that ID that is not ok, or nil.
func failingCheck(ctx context.Context, cp command.Client, id string) (failing *adminpb.Check, err error) {
	response, err := cp.Mesh.Check(ctx, &adminpb.CheckRequest{})
	for _, c := range response.GetChecks() {
		if c.GetId() == id && health.Status(c.GetStatus()) != health.OK {
			failing = c
		}
	}
	return failing, err
}
