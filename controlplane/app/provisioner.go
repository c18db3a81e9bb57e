package app

import (
	"context"
	"fmt"
	"log/slog"

	"isthmus.dev/isthmus/controlplane/internal/kubernetes"
	"isthmus.dev/isthmus/controlplane/internal/kubernetes/gatewayapi"
	"isthmus.dev/isthmus/mesh"
)

// RunProvisioner gives each Gateway API Gateway a Service and a Deployment that starts with replicas pods, until ctx ends.
// It writes only in namespaces, or in all if there are none. balancer is the JSON of the flag --load-balancer.
func RunProvisioner(ctx context.Context, replicas int, namespaces []string, balancer string, log *slog.Logger) error {
	if replicas < 1 {
		return fmt.Errorf("--replicas is %d, expected at least 1", replicas)
	}
	for _, namespace := range namespaces {
		if !mesh.IsLabel(namespace) {
			return fmt.Errorf("--namespaces has %q, expected names of namespaces; omit the flag to select all", namespace)
		}
	}
	settings, err := gatewayapi.ParseBalancer(balancer)
	if err != nil {
		return fmt.Errorf("--load-balancer: %w", err)
	}
	return kubernetes.RunProvisioner(ctx, gatewayapi.ProvisionerConfig{Replicas: replicas, Namespaces: namespaces, Balancer: settings}, log)
}
