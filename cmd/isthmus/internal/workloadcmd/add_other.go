//go:build !linux

package workloadcmd

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/linuxonly"
	"isthmus.dev/isthmus/internal/cli"
)

func serviceCommands(*cli.Globals) []*cobra.Command {
	return []*cobra.Command{linuxonly.Command("add", "Add a sidecar to an existing service"), linuxonly.Command("remove", "Remove a service's sidecar")}
}
