package proxy

import (
	"context"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/xdsproxy"
	"isthmus.dev/isthmus/proxy/xdsproxy/gatewaysecrets"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/trust/store"
)

// wireSecrets makes an ingress or egress gateway on Kubernetes read its own TLS Secrets, and returns what adds them to Envoy's
// configuration. It returns nil for other proxies, and in the mesh's own namespace, where the control plane reads the Secrets.
func (a *Agent) wireSecrets(state *store.Dir) xdsproxy.Overlay {
	if a.cfg.Kind != mesh.Ingress || a.cfg.Projected == "" || a.cfg.Namespace == mesh.SystemNamespace {
		return nil
	}
	a.secrets = gatewaysecrets.New(gatewaysecrets.Config{API: secretwatch.InCluster(a.cfg.Namespace), State: state, Log: a.cfg.Log})
	return a.secrets
}

// followSecrets follows the gateway's TLS Secrets, until ctx ends.
func (a *Agent) followSecrets(ctx context.Context) error {
	if a.secrets == nil {
		return nil
	}
	return a.secrets.Run(ctx)
}

// secretAPI returns [xdsproxy.Config.SecretAPI].
func (a *Agent) secretAPI() func() secretwatch.API {
	if a.cfg.Kind != mesh.Sidecar || a.cfg.Projected == "" {
		return nil
	}
	return func() secretwatch.API { return secretwatch.InCluster(a.cfg.Namespace) }
}
