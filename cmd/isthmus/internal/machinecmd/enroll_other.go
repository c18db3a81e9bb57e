//go:build !linux

package machinecmd

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cmd/isthmus/internal/linuxonly"
	"isthmus.dev/isthmus/internal/cli"
)

func onMachine(*cli.Globals) []*cobra.Command {
	return []*cobra.Command{linuxonly.Command("enroll", "Enroll this machine with a token"), linuxonly.Command("leave", "End an enrollment of this machine")}
}
