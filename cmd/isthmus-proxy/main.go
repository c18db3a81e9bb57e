// Command isthmus-proxy stands beside one Envoy and runs it: as the sidecar of a workload, as the east-west gateway of a
// cluster, or as the gateway by which callers get in that are in none.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	wire "github.com/miekg/dns"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/envoy/locate"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/proxy/redirect/cni"
)

// maxToken bounds what is read from the token's descriptor, in bytes.
const maxToken = 64 << 10

func main() {
	if cni.IsPlugin(os.Args[0]) {
		cni.RunPlugin()
		return
	}
	replaceBufferPool()
	disableHugePages()
	err := textfile.CheckUnitSettings()
	if err == nil {
		err = command().Execute()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "isthmus-proxy: error:", err)
		if fix := hint.Of(err); fix != "" {
			fmt.Fprintln(os.Stderr, "isthmus-proxy: hint:", fix)
		}
		var usage *usageError
		if errors.As(err, &usage) {
			os.Exit(64)
		}
		os.Exit(1)
	}
}

// usageError is a wrong command line.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

// options are what the command line says.
type options struct {
	agent     proxy.Config
	probe     string
	tokenFD   int
	address   string // of the control plane
	upstreams []string
	redirect  bool
	// excluded are the network interfaces that are not redirected.
	excluded []string
	// kubernetes is the folder that a pod is told by who the control plane is, and proves itself with; empty: it is in none.
	kubernetes string
	level      slog.Level
	// deriveWorkers reports that --concurrency is absent.
	deriveWorkers bool
	registration  registration
	// config is the path of a machine's sidecar file.
	config string
}

func command() *cobra.Command {
	root := &cobra.Command{
		Use:           "isthmus-proxy",
		Short:         "Run Envoy as a sidecar or a gateway",
		Example:       "  isthmus-proxy sidecar --run /run/isthmus --dir /var/lib/isthmus-proxy --name web-1 --token-fd 3",
		Version:       version.String(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &usageError{err} })
	root.AddCommand(
		role(mesh.Sidecar, "Run a sidecar: redirect a workload's traffic, serve its DNS and handle its mTLS"),
		role(mesh.EastWest, "Run an east-west gateway: forward connections from other clusters to local workloads"),
		role(mesh.Ingress, "Run an ingress or egress gateway: route requests as Gateway resources specify"),
		role(mesh.Edge, "Run an edge proxy: carry traffic between clusters for pods without a sidecar"),
		redirectCommand(), captureCommand(),
	)
	root.AddCommand(cni.Commands()...)
	root.AddCommand(canaryCommand())
	return root
}

func role(kind mesh.ProxyKind, short string) *cobra.Command {
	o := options{agent: proxy.Config{Kind: kind}}
	cmd := &cobra.Command{
		Use:     string(kind) + " --run DIR --dir DIR --name INSTANCE [--control-plane ADDRESS]",
		Short:   short,
		Example: "  isthmus-proxy " + string(kind) + " --run /run/isthmus --dir /var/lib/isthmus-proxy --name " + string(kind) + "-1 --token-fd 3",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o.deriveWorkers = !c.Flags().Changed("concurrency")
			o.registration.namespaceGiven = c.Flags().Changed("namespace")
			if err := o.readConfig(c.Flags()); err != nil {
				return err
			}
			return run(o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.agent.RunDir, "run", "", "directory for Unix sockets; keep the path short (required)")
	f.StringVar(&o.address, "control-plane", "", "control plane address: unix:///PATH, or HOST:PORT[,HOST:PORT...] of its replicas (default: workload.sock in --run)")
	f.StringVar(&o.agent.StateDir, "dir", "", "directory for the key, certificates and last good configuration (required)")
	f.StringVar(&o.agent.Instance, "name", "", "name of the instance (required without --machine)")
	f.StringVar(&o.agent.Envoy, "envoy", "", "path of Envoy "+version.Envoy+" (default: "+locate.EnvoyEnv+", else the Envoy installed with this binary, else PATH)")
	f.StringVar(&o.agent.Zone, "zone", "", "zone of the instance")
	listen := "" // a gateway may stand where other clusters reach it
	if kind == mesh.Sidecar {
		listen = fmt.Sprintf(":%d", proxy.MetricsPort)
	}
	f.StringVar(&o.agent.Metrics, "metrics", listen, "IP:PORT that serves /metrics, without authentication; empty disables it")
	f.IntVar(&o.agent.Concurrency, "concurrency", 0,
		fmt.Sprintf("number of Envoy worker threads; 0 means 1 (default: the cgroup's CPU limit rounded up, or %d without a limit, and at most the number of CPUs)", workersWithoutLimit(kind)))
	f.StringVar(&o.agent.EnvoyLogLevel, "envoy-log-level", "", "Envoy's log level: trace, debug, info, warning, error, critical or off (default warning)")
	f.DurationVar(&o.agent.Drain, "drain", proxy.DefaultDrain, "how long a graceful shutdown waits for requests in flight and open TCP connections")
	f.IntVar(&o.tokenFD, "token-fd", -1, "file descriptor to read the identity token from (default: an east-west gateway registers with the control plane in --run; other proxies reuse the identity in --dir)")
	f.TextVar(&o.level, "log-level", slog.LevelInfo, "log level: debug, info, warn, error; change it at run time with 'isthmus proxy log'")
	for _, name := range []string{"run", "dir"} {
		_ = cmd.MarkFlagRequired(name)
	}
	o.registration.addFlags(f, kind)
	f.StringVar(&o.kubernetes, "kubernetes", "", "run in a Kubernetes pod; the value is the directory with the service account token and root certificates")
	if resolvesNames(kind) {
		f.StringSliceVar(&o.upstreams, "dns-upstream", nil, "IP or IP:PORT of a DNS server for names outside the mesh (default: such names do not resolve)")
	} else if kind == mesh.EastWest {
		f.BoolVar(&o.agent.NoSourceLimit, "no-source-limit", false, "do not limit connections per source address; use this behind a load balancer that hides clients' addresses")
	}
	if kind != mesh.Sidecar {
		f.StringVar(&o.agent.Namespace, "namespace", mesh.SystemNamespace, "namespace of the instance")
		return cmd
	}
	f.StringVar(&o.agent.Namespace, "namespace", "default", "namespace of the instance")
	f.StringVar(&o.config, "config", "", "run in this machine's network, as a file of 'isthmus workload add' specifies; 'isthmus-proxy capture' redirects the traffic")
	f.StringVar(&o.probe, "probe", string(mesh.ProbeTCP), "application health check: tcp, http:/PATH or none")
	f.Uint16Var(&o.agent.Application.Port, "application-metrics-port", 0, "port on 127.0.0.1 with application metrics to merge into the proxy's metrics; 0 disables merging")
	f.StringVar(&o.agent.Application.Path, "application-metrics-path", "", "path of the application's metrics (default /metrics)")
	f.BoolVar(&o.agent.Application.TLS, "application-metrics-tls", false, "fetch the application's metrics over TLS, without verifying its certificate")
	f.BoolVar(&o.agent.WorkloadAPI, "workload-api", false, "serve the SPIFFE Workload API to processes that run as the same user as the proxy, at svid.sock in the instance's socket directory")
	f.StringVar(&o.agent.WorkloadSocket, "workload-api-socket", "", "serve the Workload API at this path instead of svid.sock, to any user who can connect to it")
	f.BoolVar(&o.redirect, "redirect", true, "install nftables rules that redirect this network namespace's traffic; set to false if they are already installed")
	f.TextVar(&o.agent.IPStack, ipstack.Flag, ipstack.IPv4, "with --kubernetes, the IP families that the pod redirects: ipv4 (default), dual or ipv6")
	f.StringSliceVar(&o.excluded, "exclude-interface", nil, "network interfaces whose traffic bypasses the sidecar")
	return cmd
}

// resolvesNames reports whether a role's Envoy connects to hosts outside the mesh, and so needs DNS.
func resolvesNames(kind mesh.ProxyKind) bool { return kind == mesh.Sidecar || kind == mesh.Ingress }

func run(o options) error {
	log := loglevel.New(os.Stderr, o.level).Logger("agent")
	o.agent.Log = log
	if err := o.complete(); err != nil {
		return err
	}
	if o.deriveWorkers {
		limit, err := cpuLimit()
		if err != nil {
			log.Warn("cannot read the CPU limit, assuming none; set --concurrency to choose the number of Envoy workers", "err", err)
		}
		o.agent.Concurrency = workers(o.agent.Kind, limit, runtime.NumCPU())
	}
	// Waking more processors than there is work for costs more than the work.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(max(1, o.agent.Concurrency))
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		saveMemory(ctx)
		return nil
	})
	servers, err := o.nameServers()
	if err != nil {
		return err
	}
	for _, server := range servers {
		// Rules before listeners would send questions to nobody.
		if err := server.Listen(); err != nil {
			return fmt.Errorf("serve DNS: %w", err)
		}
		group.Go(func() error { return server.Run(ctx) })
	}
	if o.followsResolvConf() {
		followResolvConf(ctx, group, servers)
	}
	if o.redirect {
		config, err := o.redirection()
		if err != nil {
			return err
		}
		plan, err := redirect.New(config)
		if err != nil {
			return err
		}
		if err := redirect.Apply(plan); err != nil {
			return err
		}
		for _, err := range []error{redirect.TranslateExternal(config), redirect.HoldWebSockets(plan)} {
			if err != nil {
				log.Warn("the traffic redirect is incomplete", "err", err, "hint", hint.Of(err))
			}
		}
	}
	proxy, err := proxy.New(o.agent)
	if err != nil {
		return err
	}
	group.Go(func() error {
		defer cancel()
		return proxy.Run(ctx)
	})
	group.Go(func() error { return o.registration.follow(ctx, proxy.Reconnect) })
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	group.Go(func() error {
		o.stopOnSignal(ctx, signals, proxy, cancel)
		return nil
	})
	if err := group.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// stopOnSignal stops the proxy gracefully at the first signal, and calls exit at the second.
func (o *options) stopOnSignal(ctx context.Context, signals <-chan os.Signal, proxy *proxy.Agent, exit func()) {
	for stopping := false; ; stopping = true {
		select {
		case <-ctx.Done():
			return
		case received := <-signals:
			switch {
			case stopping:
				o.agent.Log.Warn("exiting immediately")
				exit()
				return
			case o.restartsOn(received):
				proxy.StopForRestart()
			default:
				proxy.Stop()
			}
		}
	}
}

// complete makes the agent's configuration of the flags, and of what is found beside them.
func (o *options) complete() error {
	var err error
	if o.agent.Probe, err = mesh.ParseProbe(o.probe); err != nil {
		return &usageError{fmt.Errorf("--probe: %w", err)}
	}
	if o.agent.Envoy, err = locate.Envoy(o.agent.Envoy); err != nil {
		return err
	}
	if o.agent.Token, err = readToken(o.tokenFD); err != nil {
		return err
	}
	if o.kubernetes != "" {
		if err := o.inPod(); err != nil {
			return err
		}
	} else if o.agent.IPStack.HasIPv6() {
		return &usageError{errors.New("--ip-stack needs --kubernetes: on a machine, a sidecar carries only IPv4")}
	}
	if err := o.register(); err != nil {
		return err
	}
	if o.registration.machine && o.agent.Kind == mesh.Ingress {
		o.agent.PortOffset = sidecarfile.IngressOffset
	}
	if o.agent.ControlPlane, err = o.controlPlane(); err != nil {
		return err
	}
	o.agent.Unmarked = !o.redirect
	o.agent.WorkloadAPI = o.agent.WorkloadAPI || o.agent.WorkloadSocket != ""
	return nil
}

// redirection leaves alone who comes for the metrics: Prometheus need not be in the mesh.
func (o *options) redirection() (redirect.Config, error) {
	if o.agent.Metrics == "" {
		return redirect.Config{ExcludeInterfaces: o.excluded}, nil
	}
	_, text, err := net.SplitHostPort(o.agent.Metrics)
	if err != nil {
		return redirect.Config{}, &usageError{fmt.Errorf("--metrics: %w", err)}
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return redirect.Config{}, &usageError{fmt.Errorf("--metrics %q: the port must be a number up to 65535", o.agent.Metrics)}
	}
	return redirect.Config{ExcludeInbound: []uint16{uint16(port)}, ExcludeInterfaces: o.excluded}, nil
}

// nameServers are those of the instance: one for the application, which knows the mesh's names, and one for the proxy itself.
func (o *options) nameServers() (servers []*dns.Server, err error) {
	if o.agent.Kind == mesh.Sidecar {
		names, err := o.nameServer(dns.DefaultAddress)
		if err != nil {
			return nil, err
		}
		o.agent.Names, servers = names, append(servers, names)
	}
	if o.agent.Kind == mesh.Sidecar || len(o.upstreams) > 0 || o.followsResolvConf() {
		// The proxy itself asks for what is outside: another server answers it, which has none of the mesh's names.
		outside, err := o.nameServer(mesh.ResolverAddress)
		if err != nil {
			return nil, err
		}
		outside.SetTable(nil)
		servers = append(servers, outside)
	}
	return servers, nil
}

// controlPlane gives the address of the control plane; zero if none is told. Where traffic is redirected, the agent's own
// connections to it are left alone like those of its Envoy.
func (o *options) controlPlane() (transport.Address, error) {
	if o.address == "" {
		return transport.Address{}, nil
	}
	at, err := transport.Parse(o.address)
	if err != nil {
		return transport.Address{}, &usageError{fmt.Errorf("--control-plane: %w", err)}
	}
	if o.redirect {
		at = at.Marked(bootstrap.Mark)
	}
	return at, nil
}

// nameServer makes a name server of the pod's.
func (o *options) nameServer(address string) (*dns.Server, error) {
	usual := netip.MustParseAddrPort(address)
	address = netip.AddrPortFrom(usual.Addr(), usual.Port()+o.agent.PortOffset).String()
	config := dns.Config{Address: address, Namespace: o.agent.Namespace, Kubernetes: o.kubernetes != "", Log: loglevel.Of(o.agent.Log, "agent_dns")}
	config.NoLoopback = usual.String() == mesh.ResolverAddress // or a route could lead Envoy to its own loopback interface
	if !config.NoLoopback {
		config.IPStack = o.agent.IPStack
	}
	if resolver, err := wire.ClientConfigFromFile(resolvConf); err == nil {
		config.Search = resolver.Search
	}
	if config.Kubernetes {
		config.ClusterDomain = dns.ClusterDomain(resolvConf)
	}
	if o.redirect {
		config.Mark = bootstrap.Mark
	}
	for _, text := range o.upstreams {
		addr, err := netip.ParseAddrPort(text)
		if err != nil {
			ip, ipErr := netip.ParseAddr(text)
			if ipErr != nil {
				return nil, &usageError{fmt.Errorf("--dns-upstream %q is not an IP address", text)}
			}
			addr = netip.AddrPortFrom(ip, 53)
		}
		config.Upstreams = append(config.Upstreams, addr)
	}
	return dns.New(config)
}

// readToken reads the token that the parent handed over, once; nil without a descriptor.
func readToken(fd int) ([]byte, error) {
	if fd < 0 {
		return nil, nil
	}
	f := os.NewFile(uintptr(fd), "token")
	if f == nil {
		return nil, &usageError{fmt.Errorf("--token-fd %d is not open", fd)}
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxToken+1))
	if err != nil {
		return nil, fmt.Errorf("read the token from descriptor %d: %w", fd, err)
	}
	if len(data) == 0 || len(data) > maxToken {
		return nil, fmt.Errorf("the token on descriptor %d has %d bytes, want 1 to %d", fd, len(data), maxToken)
	}
	return data, nil
}
