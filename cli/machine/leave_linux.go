package machine

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// leaveTimeout allows for a gateway's drain.
const leaveTimeout = 2 * time.Minute

func newLeave(g *command.Globals) *cobra.Command {
	var local bool
	c := &cobra.Command{
		Use: "leave [NAME]", Short: "End an enrollment of this machine",
		Long: `Revokes an enrollment at the control plane and deletes it from this machine. Run it as root. NAME is
needed only if the machine has several. A gateway is drained and disabled first. Sidecars must be
removed beforehand with 'isthmus workload remove'. On a copy of a machine, the original stays enrolled.`,
		Example: "  sudo isthmus machine leave", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), g.Patience(c, leaveTimeout))
			defer cancel()
			dir := machine.Dir(g.Env)
			e, err := machine.Find(dir, machine.Filter{Name: strings.Join(args, "")})
			if err != nil {
				return err
			}
			if err := stopProxies(ctx, g, e); err != nil {
				return err
			}
			if err := machine.Leave(ctx, dir, e, local); err != nil {
				return err
			}
			return g.Printer.Print(terminal.View{Doc: map[string]string{"name": e.Name, "cluster": e.Cluster}, Names: []string{"machine/" + e.Name}, Text: func(p *terminal.Printer) {
				p.Printf("machine %s left cluster %s\n", e.Name, e.Cluster)
			}})
		},
	}
	c.Flags().BoolVar(&local, "local", false, "only delete the enrollment here; use this if the control plane is gone")
	return c
}

// stopProxies disables an enrollment's gateway and deletes its keys. It fails if the enrollment has sidecars.
func stopProxies(ctx context.Context, g *command.Globals, e machine.Enrollment) error {
	if names := sidecarfile.Using(machine.SidecarsDir, e.Name); len(names) > 0 {
		return hint.Wrapf(hint.Code(fmt.Errorf("enrollment %s is used by the sidecars %s", e.Name, strings.Join(names, ", ")), "in_use"),
			"remove each first: isthmus workload remove %s; to enroll again and keep them, use: isthmus machine enroll --replace", names[0])
	}
	unit := unitOf(ctx, g, e.Role)
	if unit == "" {
		return nil
	}
	if err := machine.Systemctl(ctx, "disable", "--now", unit); err != nil {
		return err
	}
	return os.RemoveAll("/var/lib/" + machine.User(e.Role))
}
