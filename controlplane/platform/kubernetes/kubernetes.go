// Package kubernetes is the platform of a control plane in a pod: the API server is its registry, Secrets hold its state,
// and a Lease elects its leader.
package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"

	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/controlplane/inject/webhook"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/guards"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Config of a Platform. The fields are documented at controlplane.Kubernetes.
type Config struct {
	Pod                  string
	Address              netip.Addr
	Service, Webhook     string
	Sidecar              inject.Config
	WebhookListen        string
	WaiveAdminPermission bool
	NoTeams              bool
	Federation           Declaration
	WebhookOnly          bool
	ClusterDomain        mesh.ClusterDomain
	DualStack            bool
	EdgePorts            string
	GatewayReplicas      int
	CertManagerIssuer    string
}

func (c *Config) stack() ipstack.Stack { return ipstack.Of(c.Address, c.DualStack) }

// healthPort is where the kubelet asks whether the replica is ready.
const healthPort = 15014

// Platform implements platform.Platform.
type Platform struct {
	config Config
	dir    string // a working copy of the state Secrets
	log    *slog.Logger
	client *kube.Client
	probes probes
	guards *guards.Cache
	// renewal is set once the webhook serves.
	renewal atomic.Pointer[webhook.Renewal]
	// teams is set while this replica leads; see teamPort.
	teams atomic.Pointer[netlisten.Queue]
	// connected is set once the registry is connected; never on a replica that serves only the webhooks.
	connected atomic.Pointer[platform.State]
}

// New connects to the API server with the pod's service account. dir is the data directory.
func New(c Config, dir string, log *slog.Logger) (*Platform, error) {
	kube.LogTo(loglevel.Of(log, "kubernetes"))
	client, err := kube.Open(apiserver.Config{Inside: true})
	if err != nil {
		return nil, err
	}
	p := &Platform{config: c, dir: dir, log: log, client: client}
	p.probes.serving.Store(c.WebhookOnly)
	p.guards = p.newGuards()
	return p, nil
}

// Parts implements platform.Platform.
func (p *Platform) Parts() []platform.Part {
	return []platform.Part{platform.AnyReplica(p.probes.serve), platform.AnyReplica(p.serveWebhook)}
}

// inSecrets has an error that sends a person to the folder of the state say where that is kept.
func inSecrets(dir string, err error) error {
	if way := hint.Of(err); strings.Contains(way, dir) {
		return hint.Wrapf(err, "%s; on Kubernetes the state is in the Secrets labelled isthmus.dev/state in namespace %s", way, mesh.SystemNamespace)
	}
	return err
}

// probes answers the kubelet's readiness probe, and Prometheus.
type probes struct {
	webhook atomic.Bool // the webhook is listening
	serving atomic.Bool // this replica accepts proxies, or serves only the webhooks
	metrics ownMetrics
}

func (p *probes) ready(w http.ResponseWriter, _ *http.Request) {
	if !p.webhook.Load() {
		http.Error(w, "the control plane is starting", http.StatusServiceUnavailable)
	} else if !p.serving.Load() {
		http.Error(w, "this replica does not serve proxies: it is starting or stopping, or cannot reach the leader", http.StatusServiceUnavailable)
	}
}

func (p *probes) serve(ctx context.Context) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ready", p.ready)
	mux.Handle("GET /metrics", p.metrics.handler())
	l, err := net.Listen("tcp", fmt.Sprintf(":%d", healthPort))
	if err == nil {
		err = httpserver.Serve(ctx, l, httpserver.Config{Handler: mux})
	}
	if err != nil {
		return fmt.Errorf("serve kubelet probes: %w", err)
	}
	return nil
}
