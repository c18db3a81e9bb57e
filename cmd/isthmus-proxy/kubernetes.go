package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/redirect"
	"isthmus.dev/isthmus/proxy/redirect/cni"
)

// probesEnv has the application's probes, as injection writes them.
const probesEnv = "ISTHMUS_PROBES"

// resolvConf lists the pod's DNS servers.
const resolvConf = "/etc/resolv.conf"

// inPod is what is different in a pod of Kubernetes.
func (o *options) inPod() (err error) {
	o.redirect, o.agent.Projected, o.agent.Kubelet = false, o.kubernetes, fmt.Sprintf(":%d", proxy.KubeletPort)
	o.agent.Probe = mesh.Probe{Kind: mesh.ProbeNone} // the kubelet asks
	if o.agent.Probes, err = proxy.ParseProbes(os.Getenv(probesEnv)); err != nil {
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
