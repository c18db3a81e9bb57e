package controlplane

import (
	"context"
	"fmt"
	"log/slog"

	"isthmus.dev/isthmus/controlplane/platform/kubernetes"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/gatewayapi"
	"isthmus.dev/isthmus/mesh"
)

// Provisioner gives each Gateway API Gateway a Service and a Deployment that starts with Replicas pods. It writes only in
// Namespaces, or in all if there are none. Balancer is the JSON of the flag --load-balancer.
type Provisioner struct {
	Replicas   int
	Namespaces []string
	Balancer   string
	// AdoptIstioClass takes over the GatewayClass istio once no istiod runs.
	AdoptIstioClass bool
}

// Run provisions until ctx ends.
func (p Provisioner) Run(ctx context.Context, log *slog.Logger) error {
	if p.Replicas < 1 {
		return fmt.Errorf("--replicas is %d, expected at least 1", p.Replicas)
	}
	for _, namespace := range p.Namespaces {
		if !mesh.IsLabel(namespace) {
			return fmt.Errorf("--namespaces has %q, expected names of namespaces; omit the flag to select all", namespace)
		}
	}
	settings, err := gatewayapi.ParseBalancer(p.Balancer)
	if err != nil {
		return fmt.Errorf("--load-balancer: %w", err)
	}
	return kubernetes.RunProvisioner(ctx, gatewayapi.ProvisionerConfig{
		Replicas: p.Replicas, Namespaces: p.Namespaces, Balancer: settings, AdoptIstioClass: p.AdoptIstioClass,
	}, log)
}
