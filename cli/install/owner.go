package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
)

// owner is another tool that manages the installation. It is zero if this CLI does, or if nothing is installed.
type owner struct {
	release string // a Helm release
	tool    string // otherwise
	flux    string // the HelmRelease that manages the release, as NAMESPACE/NAME
}

func (o owner) exists() bool { return o != owner{} }

// refusal returns why the CLI must apply nothing, or nil. The owner's next run would undo it, or conflict with it.
func (o owner) refusal() error {
	switch {
	case o.release != "":
		err := hint.Code(fmt.Errorf("this installation belongs to Helm release %s", o.release), "managed_by_helm")
		return hint.Wrapf(err, "run helm upgrade %s CHART -n %s, or change your GitOps source; 'isthmus cluster init' creates a federation",
			o.release, chart.Namespace)
	case o.tool != "":
		err := fmt.Errorf("%s, not this CLI, applies Deployment %s/isthmus-controlplane", o.tool, chart.Namespace)
		return hint.Wrap(hint.Code(err, "managed_elsewhere"),
			"change the version or the values where that tool reads them; to switch to the CLI, see docs/operations/platforms.md#ownership")
	}
	return nil
}

// ownerOf finds the owner. The installation is ours only on evidence that the CLI left, and only until another tool applies it.
func ownerOf(ctx context.Context, platform command.Platform) (owner, error) {
	release, err := platform.HelmRelease(ctx)
	if err != nil {
		return owner{}, err
	}
	deployment, err := readObject(ctx, platform, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	if labels := deployment.Metadata.Labels; release != "" && labels[installation.FluxName] != "" {
		return owner{release: release, flux: labels[installation.FluxNamespace] + "/" + labels[installation.FluxName]}, nil
	}
	if err != nil || release != "" || deployment.Metadata.Name == "" {
		return owner{release: release}, err
	}
	appliers := deployment.appliers()
	for _, manager := range appliers {
		if manager != installation.Manager && !strings.HasPrefix(manager, "kubectl") {
			return owner{tool: manager}, nil
		}
	}
	// The output of install -o yaml has the values.
	values, err := platform.ConfigMap(ctx, chart.Namespace, valuesConfigMap)
	if err != nil || values != nil || slices.Contains(appliers, installation.Manager) {
		return owner{}, err
	}
	return owner{tool: "another tool"}, nil
}

// appliers returns the field managers that applied a whole Deployment, on the server or the client side. One that only sets the
// replicas or a label, as autoscalers and policy engines do, does not own the selector.
func (o liveObject) appliers() (managers []string) {
	for _, entry := range o.Metadata.ManagedFields {
		_, clientSide := entry.FieldsV1.Metadata.Annotations["f:kubectl.kubernetes.io/last-applied-configuration"]
		_, selector := entry.FieldsV1.Spec["f:selector"]
		// The API server uses this name for the fields that had no manager.
		if entry.Manager != "before-first-apply" && (clientSide || selector && entry.Operation == "Apply") {
			managers = append(managers, entry.Manager)
		}
	}
	return managers
}
