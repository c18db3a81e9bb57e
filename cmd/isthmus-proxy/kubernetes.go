package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus-proxy/internal/cni"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/agent"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/redirect"
)

// probesEnv has the application's probes, as injection writes them.
const probesEnv = "ISTHMUS_PROBES"

// readyEnv names the agent's socket for who waits for it.
const readyEnv = "ISTHMUS_AGENT"

// resolvConf lists the pod's DNS servers.
const resolvConf = "/etc/resolv.conf"

// inPod is what is different in a pod of Kubernetes.
func (o *options) inPod() (err error) {
	o.redirect, o.agent.Projected, o.agent.Kubelet = false, o.kubernetes, fmt.Sprintf(":%d", agent.KubeletPort)
	o.agent.Probe = mesh.Probe{Kind: mesh.ProbeNone} // the kubelet asks
	if o.agent.Probes, err = agent.ParseProbes(os.Getenv(probesEnv)); err != nil {
		return fmt.Errorf("%s: %w", probesEnv, err)
	}
	if len(o.upstreams) == 0 && resolvesNames(o.agent.Kind) {
		o.upstreams, err = dns.SystemServers(resolvConf)
	}
	return err
}

// redirectCommand is for an init container, the one of the pod that needs a capability.
func redirectCommand() *cobra.Command {
	var pod redirect.Pod
	c := &cobra.Command{
		Use: "redirect --user UID", Args: cobra.NoArgs,
		Short:   "Install the nftables rules that redirect this network namespace's traffic to the sidecar",
		Example: "  isthmus-proxy redirect --user 1337 --exclude-outbound 5432",
		RunE: func(c *cobra.Command, _ []string) error {
			if err := pod.Validate(); err != nil {
				return &usageError{err}
			}
			// Without the file, the sidecar answers the queries to every server.
			servers, _ := dns.SystemServers(resolvConf)
			err := pod.Install(servers, func(err error) {
				fmt.Fprintf(c.ErrOrStderr(), "isthmus-proxy: warning: %v\nisthmus-proxy: hint: %s\n", err, hint.Of(err))
			})
			if err != nil {
				return cmp.Or(cni.CheckKernel(), err)
			}
			return nil
		},
	}
	pod.AddFlags(c.Flags())
	_ = c.MarkFlagRequired("user")
	return c
}

// waitCommand is for scripts, and for the postStart hook of sidecars that an earlier release has injected.
func waitCommand() *cobra.Command {
	var late time.Duration
	c := &cobra.Command{
		Use: "wait", Args: cobra.NoArgs, Short: "Wait until the proxy at the agent socket in " + readyEnv + " is ready",
		Example: "  isthmus-proxy wait --timeout 2m",
		RunE: func(c *cobra.Command, _ []string) error {
			socket := os.Getenv(readyEnv)
			if socket == "" {
				return &usageError{fmt.Errorf("%s is not set to the agent's socket", readyEnv)}
			}
			ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGTERM)
			defer stop()
			ctx, cancel := context.WithTimeout(ctx, late)
			defer cancel()
			return await(ctx, socket)
		},
	}
	c.Flags().DurationVar(&late, "timeout", 10*time.Minute, "maximum time to wait")
	return c
}

// await asks the agent until it says that its proxy serves.
func await(ctx context.Context, socket string) error {
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	}}}
	for begin := time.Now(); ; {
		last := ""
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent/ready", nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err == nil {
			text, _ := io.ReadAll(io.LimitReader(response.Body, 4<<10))
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
			err = fmt.Errorf("%s", strings.TrimSpace(string(text)))
		}
		last = err.Error()
		select {
		case <-ctx.Done():
			return hint.Wrap(fmt.Errorf("the proxy is not ready: %s", last), "check its log: kubectl logs POD -c isthmus-proxy")
		case <-time.After(min(max(time.Since(begin)/10, 20*time.Millisecond), time.Second)): // asking takes from a slow proxy what it starts with
		}
	}
}
