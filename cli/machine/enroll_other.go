//go:build !linux

package machine

import (
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
)

func onMachine(*command.Globals) []*cobra.Command {
	return []*cobra.Command{command.LinuxOnly("enroll", "Enroll this machine with a token"), command.LinuxOnly("leave", "End an enrollment of this machine")}
}
