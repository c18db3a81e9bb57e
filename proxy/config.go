package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/health"
	"isthmus.dev/isthmus/proxy/telemetry"
	"isthmus.dev/isthmus/proxy/xdsproxy"
)

// MetricsPort is where Prometheus finds a sidecar's page, by Istio's convention.
const MetricsPort = 15020

// MaxPortOffset limits Config.PortOffset.
const MaxPortOffset = xdsproxy.MaxPortOffset

// KubeletPort is where the kubelet asks, by Istio's convention.
const KubeletPort = 15021

type (
	// Probe is a kubelet probe that the agent runs against the application. One of HTTP, TCP and GRPC is set.
	Probe = health.Probe
	// ApplicationPage is the application's Prometheus endpoint on 127.0.0.1. The zero value means none.
	ApplicationPage = telemetry.ApplicationPage
)

// ParseProbes reads Config.Probes, as injection writes them.
func ParseProbes(text string) (map[string]Probe, error) { return health.ParseProbes(text) }

// Names answers the mesh's names in the pod; proxy/dns does. If it has the method SetRecords of that package's Server, the agent calls
// that instead of SetTable. If it also has SetLoader, a sidecar loads hosts on demand.
type Names interface {
	SetTable(addresses map[string]netip.Addr)
}

// Config of an Agent.
type Config struct {
	Kind                mesh.ProxyKind
	Instance, Namespace string
	// Zone is for people who read Envoy's output.
	Zone string
	// RunDir is the cluster's folder of sockets; it gets proxy/<instance>/.
	RunDir string
	// ControlPlane is where the control plane is; the zero Address means the socket workload.sock in RunDir.
	ControlPlane transport.Address
	// StateDir (0700) keeps the key, the certificates and the last good configuration.
	StateDir string
	// Token is an encoded workloadpb.Token. It may be empty when StateDir has an identity that is valid or can be renewed.
	Token []byte
	// Projected is the folder by which a pod of Kubernetes gets its first identity, in the place of Token; see mesh.RootMap.
	Projected string
	// Register, if set, replaces Token. It registers the workload with the control plane and returns a token. It is called at each
	// start, and repeated until it succeeds or is rejected.
	Register func(context.Context) ([]byte, error)
	// Envoy is the path of the program. Its output goes to EnvoyLog; nil means os.Stderr.
	Envoy    string
	EnvoyLog io.Writer
	// EnvoyLogLevel is Envoy's initial log level; empty means warning.
	EnvoyLogLevel string
	// Concurrency is the number of Envoy's worker threads; 0 means 1.
	Concurrency int
	// Drain is how long a graceful shutdown waits for traffic in flight; 0 means DefaultDrain.
	Drain time.Duration
	// Kubelet is the address at which the kubelet asks about the proxy and, by Probes, the application; empty: nowhere.
	Kubelet string
	// Probes are the application's own, by the path under which the kubelet asks for each.
	Probes map[string]Probe
	// Unmarked says that Envoy's connections are told from the application's by their user: there is no capability to mark them.
	Unmarked bool
	// PortOffset is added to the ports of a sidecar's listeners and of [mesh.ResolverAddress] in Envoy's configuration, so that
	// several proxies can share a network namespace. It is at most MaxPortOffset.
	PortOffset uint16
	// IPStack is that of a sidecar's redirect.
	IPStack ipstack.Stack
	// Captured, if set, fails while the workload's traffic is not redirected. The workload is then reported as not ready.
	Captured func() error
	// NoSourceLimit turns off an east-west gateway's limit per source address, for a load balancer that hides the sources.
	NoSourceLimit bool
	// Probe is how the application is asked whether it answers.
	Probe mesh.Probe
	// WorkloadAPI serves the SPIFFE Workload API to the application, at svid.sock beside the other sockets, for
	// programs of this process's user.
	WorkloadAPI bool
	// WorkloadSocket is where it is served instead, to programs of every user that can connect there; empty: nowhere else.
	WorkloadSocket string
	// Metrics is the address at which Prometheus finds the proxy's page, as ":15020"; empty: nowhere. Who can connect to it
	// can read it.
	Metrics string
	// Application is the application's own page, which is added to that.
	Application ApplicationPage
	// Names is told the mesh's names; nil: nobody asks.
	Names Names
	Log   *slog.Logger // required

	// listening, if set, makes the listener for Envoy, so that a test can cut Envoy's connections.
	listening func(path string) (net.Listener, error)
}

// Validate names the field that is wrong.
func (c *Config) Validate() error {
	if err := c.proxy().Validate(); err != nil {
		return err
	}
	switch {
	case c.RunDir == "" || c.StateDir == "" || c.Envoy == "":
		return errors.New("the socket directory, the state directory and the path of Envoy are required")
	case c.PortOffset > MaxPortOffset:
		return fmt.Errorf("port offset %d exceeds %d", c.PortOffset, MaxPortOffset)
	case c.Log == nil:
		return errors.New("a logger is required")
	}
	return telemetry.ValidatePage(c.Application, c.Metrics)
}

// socketDir is the name of the proxy's directory below RunDir/proxy.
func (c *Config) socketDir() string {
	if c.Projected != "" {
		return mesh.PodSocketDir(c.Instance)
	}
	return c.Instance
}

func (c *Config) proxy() mesh.ProxyID {
	return mesh.ProxyID{Kind: c.Kind, Namespace: c.Namespace, Instance: c.Instance}
}
