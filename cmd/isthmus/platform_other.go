//go:build !linux

package main

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/linuxonly"
	"isthmus.dev/isthmus/internal/cli"
)

func runHelper() {}

func demoAdminSocket(_, cluster string) (string, error) { return "", linuxonly.DemoCluster(cluster) }

func demoLogs(_, cluster string) (map[string]string, error) {
	return nil, linuxonly.DemoCluster(cluster)
}

func workloadCommand(*cli.Globals) *cobra.Command {
	return linuxonly.Command("workload", "Run an application with a sidecar")
}

func demoCommand(*cli.Globals) *cobra.Command {
	return linuxonly.Command("demo", "Run a local multi-cluster demo")
}
