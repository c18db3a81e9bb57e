package main

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/workload"
	"isthmus.dev/isthmus/demo"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/demo/story"
	"isthmus.dev/isthmus/proxy/machine/hostrun"
)

// runHelper does not return in a process that a command has started as its helper.
func runHelper() { hostrun.Main() }

func demoAdminSocket(dir, cluster string) (string, error) { return demo.AdminSocket(dir, cluster) }

func demoLogs(dir, cluster string) (map[string]string, error) {
	home, err := host.Locate(dir)
	if err != nil {
		return nil, err
	}
	files, err := home.Logs(cluster)
	paths := map[string]string{}
	for _, f := range files {
		paths[f.Name] = f.Path
	}
	return paths, err
}

func workloadCommand(g *command.Globals) *cobra.Command { return workload.Command(g, demo.Place) }

func demoCommand(*command.Globals) *cobra.Command {
	return demo.Command(demo.Config{Story: story.Tell})
}
