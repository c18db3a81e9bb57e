package kubernetes

import (
	"context"
	"log/slog"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes/gatewayapi"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
)

// RunProvisioner provisions Gateways with the pod's service account, until ctx ends.
func RunProvisioner(ctx context.Context, config gatewayapi.ProvisionerConfig, log *slog.Logger) error {
	kube.LogTo(loglevel.Of(log, "kubernetes"))
	client, err := kube.Open(apiserver.Config{Inside: true})
	if err != nil {
		return hint.Wrap(err, "the provisioner runs only in a Kubernetes pod; the Helm value gatewayAPI.gateways installs it")
	}
	config.ShareSecrets = true
	return gatewayapi.NewProvisioner(client.Dynamic(), config, log).Run(ctx)
}

// provisionGateways runs a provisioner inside the leader, for manifests that still pass --gateway-replicas.
func (c *cluster) provisionGateways(ctx context.Context) error {
	if c.GatewayReplicas <= 0 {
		return nil
	}
	config := gatewayapi.ProvisionerConfig{Replicas: c.GatewayReplicas, Balancer: gatewayapi.DefaultBalancer()}
	return gatewayapi.NewProvisioner(c.client.Dynamic(), config, loglevel.Of(c.log, "registry")).Run(ctx)
}
