package main

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/hostrun"
	"isthmus.dev/isthmus/cmd/isthmus/internal/workloadcmd"
	"isthmus.dev/isthmus/demo"
	"isthmus.dev/isthmus/demo/story"
	"isthmus.dev/isthmus/internal/cli"
)

// runHelper does not return in a process that a command has started as its helper.
func runHelper() { hostrun.Main() }

func demoAdminSocket(dir, cluster string) (string, error) { return demo.AdminSocket(dir, cluster) }

func workloadCommand(g *cli.Globals) *cobra.Command { return workloadcmd.Command(g, demo.Place) }

func demoCommand(*cli.Globals) *cobra.Command { return demo.Command(demo.Config{Story: story.Tell}) }
