package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/proxy/redirect"
)

// canaryTimeout limits the canary's DNS lookup and connection.
const canaryTimeout = 10 * time.Second

// canaryCommand runs in the pod that `isthmus check` creates.
func canaryCommand() *cobra.Command {
	var target, name, expected, report string
	c := &cobra.Command{
		Use: "canary (--target HOST:PORT | --resolve NAME)", Args: cobra.NoArgs,
		Short:   "Verify that a request to a Service passes through this pod's sidecar, or that a name resolves",
		Example: "  isthmus-proxy canary --target kubernetes.default.svc:443",
		RunE: func(c *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(c.Context(), canaryTimeout)
			defer cancel()
			var result string
			if name != "" {
				result, err = resolveCanary(ctx, net.DefaultResolver.LookupHost, name, expected)
			} else {
				result, err = runCanary(ctx, target, redirect.DefaultOutboundPort)
			}
			if err != nil {
				return err
			}
			fmt.Fprintln(c.OutOrStdout(), result)
			if report == "" {
				return nil
			}
			return os.WriteFile(report, []byte(result), 0o644)
		},
	}
	c.Flags().StringVar(&target, "target", "", "HOST:PORT of a Service that serves TLS")
	c.Flags().StringVar(&name, "resolve", "", "DNS name to resolve, in a pod without a sidecar")
	c.Flags().StringVar(&expected, "expect", "", "with --resolve: IP address that the name must have")
	c.Flags().StringVar(&report, "report", "", "file to write a successful result to, such as the container's termination log")
	c.MarkFlagsOneRequired("target", "resolve")
	c.MarkFlagsMutuallyExclusive("target", "resolve")
	return c
}
