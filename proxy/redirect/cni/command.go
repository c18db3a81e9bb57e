package cni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/vishvananda/netns"

	"isthmus.dev/isthmus/internal/incluster"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/redirect"
)

const (
	// statusFile is in an emptyDir. A readiness port would be one of the node's, since the agent runs with hostNetwork.
	statusFile = "/run/isthmus/status"
	// crioMarker is a file that CRI-O mounts into every container.
	crioMarker = "/run/.containerenv"
)

// Commands returns the subcommands of isthmus-proxy for the node agent and the init container.
func Commands() []*cobra.Command {
	return []*cobra.Command{agentCommand(), readyCommand(), awaitCommand()}
}

func agentCommand() *cobra.Command {
	a := &agent{statusFile: statusFile, interval: time.Second}
	installer := &Installer{Binary: "/proc/self/exe"}
	c := &cobra.Command{
		Use: "cni-agent --node NAME --namespace NAME", Args: cobra.NoArgs,
		Short:   "Run the CNI node agent, which installs the CNI plugin and the redirect of the node's pods",
		Example: "  isthmus-proxy cni-agent --node worker-1 --namespace kube-system --conf-dir /etc/cni/net.d --bin-dir /opt/cni/bin",
		RunE: func(c *cobra.Command, _ []string) (err error) {
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			a.log = loglevel.New(c.ErrOrStderr(), slog.LevelInfo).Logger("cni")
			if os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
				return errors.New("KUBERNETES_SERVICE_HOST is not set; the node agent runs only in a pod")
			}
			a.api = &apiClient{incluster.New()}
			if a.host, err = netns.Get(); err != nil {
				return fmt.Errorf("open the node's network namespace: %w", err)
			}
			defer a.host.Close()
			if _, err := os.Stat(crioMarker); !errors.Is(err, fs.ErrNotExist) {
				// CRI-O deletes a pod's network with the configuration that created it, so the plugin could never be removed.
				a.log.Info("the plugin is not chained under CRI-O; new pods get the redirect while their init container waits")
			} else if installer.ConfDir != "" {
				a.installer = installer
			}
			return a.run(ctx)
		},
	}
	f := c.Flags()
	f.StringVar(&a.node, "node", "", "name of this node (required)")
	f.StringVar(&a.namespace, "namespace", "", "namespace of the DaemonSet "+mesh.CNIDaemonSet+" (required)")
	f.StringVar(&a.netnsDir, "netns-dir", "/var/run/netns", "directory in which the container runtime mounts the pods' network namespaces")
	f.StringVar(&installer.ConfDir, "conf-dir", "", "CNI configuration directory, mounted at its path on the node (default: do not chain the plugin)")
	f.StringVar(&installer.BinDir, "bin-dir", "", "CNI plugin directory, mounted at its path on the node")
	_ = c.MarkFlagRequired("node")
	_ = c.MarkFlagRequired("namespace")
	c.MarkFlagsRequiredTogether("conf-dir", "bin-dir")
	return c
}

func readyCommand() *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "cni-ready", Args: cobra.NoArgs,
		Short:   "Report whether the CNI node agent in this container is ready",
		Example: "  isthmus-proxy cni-ready --status-file " + statusFile,
		RunE:    func(*cobra.Command, []string) error { return ready(file) },
	}
	c.Flags().StringVar(&file, "status-file", statusFile, "file to which the agent writes its status")
	return c
}

func awaitCommand() *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use:   mesh.AwaitRedirectCommand + " [--timeout DURATION] -- REDIRECT_FLAGS",
		Short: "Wait until the CNI plugin has redirected this pod's traffic to the sidecar",
		Long: `Waits until the pod's traffic is redirected, and fails after the timeout. The command needs no capability, and
must run as the sidecar's user. POD_NAMESPACE, POD_NAME and POD_UID identify the pod.

The arguments after -- are the flags of 'isthmus-proxy redirect'. The node agent reads them from the pod's spec.`,
		Example: "  isthmus-proxy " + mesh.AwaitRedirectCommand + " --timeout 1m -- --user=1337",
		RunE: func(c *cobra.Command, args []string) error {
			if _, err := redirect.ParsePod(args); err != nil {
				return err
			}
			if err := CheckKernel(); err != nil {
				return err
			}
			self := request{Namespace: os.Getenv("POD_NAMESPACE"), Name: os.Getenv("POD_NAME"), UID: os.Getenv("POD_UID")}
			// Without the file, the sidecar answers the queries to every server.
			self.Nameservers, _ = dns.SystemServers("/etc/resolv.conf")
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return await(ctx, self, loglevel.New(c.ErrOrStderr(), slog.LevelInfo).Logger("cni"))
		},
	}
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "maximum time to wait")
	return c
}
