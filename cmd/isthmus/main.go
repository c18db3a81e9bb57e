// Command isthmus is for people: it speaks to a control plane's admin socket, and it holds the demo.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli"
	"isthmus.dev/isthmus/cli/bugreport"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/dashboard"
	"isthmus.dev/isthmus/cli/inject"
	"isthmus.dev/isthmus/cli/kubelist"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/cli/observe"
	"isthmus.dev/isthmus/cli/resource"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

var (
	_ command.Identifier   = kubelist.Client{}
	_ command.IstioReader  = kubelist.Client{}
	_ command.PolicyReader = kubelist.Client{}
	_ command.SecretWriter = kubelist.Client{}
	_ command.Teams        = kubelist.Client{}
)

func main() {
	runHelper()
	os.Exit(run())
}

func run() int {
	// The first signal cancels the context, a second one kills.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return cli.Run(ctx, cliConfig(), os.Args[1:])
}

// cliConfig connects the command line to the process and to the commands of other packages.
func cliConfig() cli.Config {
	return cli.Config{
		Config: command.Config{
			In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Getenv, Locate: demoAdminSocket, CurrentContext: kubelist.CurrentContext,
			KubeconfigCluster: kubelist.ClusterOf,
		},
		Resources: resource.Config{
			Analyze: analyze.Alone, Differences: analyze.Differences, Kubernetes: readCluster, Pods: kubelist.CompiledPods, Migration: readMigration,
		},
		BugReport: bugreport.Config{Kubernetes: kubelist.Raw, DemoLogs: demoLogs, Root: "/"},
		Platform:  func(at command.Kubernetes) (command.Platform, error) { return kubelist.Open(at) },
		Commands: []func(*command.Globals) *cobra.Command{
			dashboardCommand, vizCommand, inject.Command, inject.UninjectCommand, workloadCommand, demoCommand,
		},
	}
}

func readMigration(ctx context.Context, from command.Kubernetes, istioNamespaces []string, domain mesh.ClusterDomain) (migrate.Input, error) {
	api, err := kubelist.Open(from)
	if err != nil {
		return migrate.Input{}, err
	}
	return api.Migration(ctx, istioNamespaces, domain)
}

// readCluster reads a Kubernetes cluster for isthmus analyze.
func readCluster(ctx context.Context, from command.Kubernetes, namespace string, domain mesh.ClusterDomain) (*resource.Cluster, error) {
	api, err := kubelist.Open(from)
	if err != nil {
		return nil, err
	}
	read, err := api.Read(ctx, namespace, domain)
	if err != nil {
		return nil, err
	}
	cluster := analyze.Cluster{Updates: read.Updates, Namespace: read.Namespace, Reported: read.Reported}
	out := &resource.Cluster{
		Objects: read.Objects, Domain: read.ClusterDomain, Stack: read.IPStack, Findings: cluster.Findings, Planned: cluster.Planned,
	}
	if read.Namespace == "" {
		out.Istio = api.IstioConfiguration
	} else {
		out.Limits = append(out.Limits, "no permission to list other namespaces: references to them are not checked, nor is Istio's meshConfig")
	}
	if read.NoPods {
		out.Limits = append(out.Limits, "no permission to list pods and EndpointSlices: selectors and subsets are not checked against them")
	}
	return out, nil
}

func dashboardCommand(g *command.Globals) *cobra.Command {
	c := dashboard.Command(g)
	c.AddCommand(observe.Dashboards(g)...)
	return c
}

func vizCommand(g *command.Globals) *cobra.Command {
	return observe.Viz(g, dashboard.Command(g))
}
