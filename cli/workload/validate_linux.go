package workload

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

type validatedDoc struct {
	File string `json:"file"`
}

func newValidate(g *command.Globals) *cobra.Command {
	var path string
	c := &cobra.Command{
		Use: "validate (INSTANCE | --file FILE)", Short: "Check a sidecar's file without applying it",
		Long: `Checks the file of one of this machine's sidecars: its fields, its users and conflicts with the other
sidecars. As root, it also checks the enrollment and the firewall. With --file, it checks only the
fields of any file, on any machine.`,
		Example: "  sudo isthmus workload validate web-1", Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) (err error) {
			switch {
			case (path == "") == (len(args) == 0):
				return exit.Usagef("specify either an instance or --file")
			case path != "":
				err = sidecarfile.CheckFile(path)
			case !mesh.IsLabel(args[0]):
				return hint.Wrap(exit.Usagef("%q is not the name of an instance", args[0]), "for a path, use --file")
			default:
				path = sidecarfile.Path(machine.SidecarsDir, args[0])
				err = validate(g, path)
			}
			if err != nil {
				return err
			}
			return g.Printer.Print(terminal.View{Doc: validatedDoc{path}, Names: []string{path}, Text: func(p *terminal.Printer) {
				p.Printf("%s is valid\n", path)
			}})
		},
	}
	c.Flags().StringVarP(&path, "file", "f", "", "file to check instead of an instance's")
	return c
}

// validate checks a file against the machine. What --force overrides in `workload add` is only a warning.
func validate(g *command.Globals, path string) error {
	s, err := sidecarfile.Open(path)
	if err := cmp.Or(err, s.Broken); err != nil {
		return err
	}
	others, _ := sidecarfile.List(filepath.Dir(path)) // a sidecar without settings conflicts with none
	others = slices.DeleteFunc(others, func(other sidecarfile.File) bool { return other.Name == s.Name })
	host, err := capture.Inspect(s.File, filepath.Dir(path))
	if err := cmp.Or(err, capture.CheckConflicts(s.File, host, others)); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if i := slices.IndexFunc(others, func(other sidecarfile.File) bool { return other.PortOffset == s.PortOffset }); i >= 0 {
		err := fmt.Errorf("%s: sidecar %s already has the port offset %d", path, others[i].Name, s.PortOffset)
		return hint.Wrap(hint.Code(err, "port_in_use"), "choose another multiple of 100")
	}
	for _, port := range s.Released {
		warn(g.Printer, fmt.Errorf("port %d is no longer captured, so it will accept connections without mTLS or authorization", port))
	}
	if os.Geteuid() != 0 {
		return nil
	}
	if _, err := machine.Find(machine.Dir(g.Env), machine.Filter{Name: s.Enrollment, Role: mesh.Sidecar}); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := capture.CheckOutbound(s.File, filepath.Dir(path)); err != nil {
		warn(g.Printer, err)
	}
	return nil
}
