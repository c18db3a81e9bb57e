package main

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/hostrun"
	"isthmus.dev/isthmus/cmd/isthmus/internal/workloadcmd"
	"isthmus.dev/isthmus/demo"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/demo/story"
	"isthmus.dev/isthmus/internal/cli"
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

func workloadCommand(g *cli.Globals) *cobra.Command { return workloadcmd.Command(g, demo.Place) }

func demoCommand(*cli.Globals) *cobra.Command { return demo.Command(demo.Config{Story: story.Tell}) }
