//go:build !linux

package main

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
)

func runHelper() {}

func demoAdminSocket(_, cluster string) (string, error) { return "", command.DemoNeedsLinux(cluster) }

func demoLogs(_, cluster string) (map[string]string, error) {
	return nil, command.DemoNeedsLinux(cluster)
}

func workloadCommand(*command.Globals) *cobra.Command {
	return command.LinuxOnly("workload", "Run an application with a sidecar")
}

func demoCommand(*command.Globals) *cobra.Command {
	return command.LinuxOnly("demo", "Run a local multi-cluster demo")
}
