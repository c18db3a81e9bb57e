package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/hint"
)

// This file explains, on other operating systems, that a command needs Linux network namespaces.

// CodeLinuxOnly is the error code of everything in this package.
const CodeLinuxOnly = "linux_only"

// LinuxOnly replaces the command group called name. It fails the same way for every subcommand and flag.
func LinuxOnly(name, short string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short + " (Linux only)",
		DisableFlagParsing: true,
		RunE: func(c *cobra.Command, _ []string) error {
			err := fmt.Errorf("%s runs only on Linux: it uses network namespaces", c.CommandPath())
			return hint.Wrap(hint.Code(err, CodeLinuxOnly), "run it on a Linux machine or in a Linux virtual machine")
		},
	}
}

// DemoNeedsLinux is the error for a command that selects a demo cluster with --cluster.
func DemoNeedsLinux(name string) error {
	err := fmt.Errorf("--cluster %s selects a demo cluster, and the demo runs only on Linux", name)
	return hint.Wrap(hint.Code(err, CodeLinuxOnly), "select a Kubernetes cluster with --context")
}
