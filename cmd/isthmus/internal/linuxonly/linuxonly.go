// Package linuxonly explains, on other operating systems, that a command needs Linux network namespaces.
package linuxonly

import (
	"fmt"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/hint"
)

// Code is the error code of everything in this package.
const Code = "linux_only"

// Command replaces the command group called name. It fails the same way for every subcommand and flag.
func Command(name, short string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short + " (Linux only)",
		DisableFlagParsing: true,
		RunE: func(c *cobra.Command, _ []string) error {
			err := fmt.Errorf("%s runs only on Linux: it uses network namespaces", c.CommandPath())
			return hint.Wrap(hint.Code(err, Code), "run it on a Linux machine or in a Linux virtual machine")
		},
	}
}

// DemoCluster is the error for a command that selects a demo cluster with --cluster.
func DemoCluster(name string) error {
	err := fmt.Errorf("--cluster %s selects a demo cluster, and the demo runs only on Linux", name)
	return hint.Wrap(hint.Code(err, Code), "select a Kubernetes cluster with --context")
}
