package proxy

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/profile"
)

func newProfile(g *command.Globals) *cobra.Command {
	var file string
	var text bool
	request := &adminrpc.ProfileRequest{}
	c := &cobra.Command{
		Use:   "pprof PROFILE [NAME.NAMESPACE]",
		Short: "Save a Go profile of the control plane or of a proxy's agent",
		Long: `Saves a profile for go tool pprof: ` + strings.Join(profile.Names(), ", ") + `. Without a proxy's name,
it profiles the control plane's leader. It requires the admin permission.`,
		Example:   "  isthmus --context east pprof heap\n  isthmus --context east pprof goroutine deployment/reviews -n shop --text",
		Args:      cobra.RangeArgs(1, 2),
		ValidArgs: profile.Names(),
		RunE: func(c *cobra.Command, args []string) error {
			request.Profile = args[0]
			if text {
				request.Profile, file = args[0]+profile.TextSuffix, cmp.Or(file, "-")
			}
			if err := profile.Validate(request.Profile, request.Seconds, profile.MaxSeconds); err != nil {
				return exit.Usagef("%v", err)
			}
			data, err := takeProfile(c.Context(), g, request, args[1:])
			if err != nil {
				return err
			}
			file = cmp.Or(file, args[0]+".pprof")
			if err := command.WritePrivate(&g.Printer, file, data); err != nil {
				return hint.Code(fmt.Errorf("write the profile: %w", err), "unwritable_file")
			}
			if file != "-" {
				g.Printer.Progressf("wrote %s", file)
			}
			return nil
		},
	}
	c.Flags().StringVar(&file, "file", "", "file to write, or - for stdout (default PROFILE.pprof)")
	c.Flags().BoolVar(&text, "text", false, "print the profile as text")
	c.Flags().Uint32Var(&request.Seconds, "seconds", profile.MaxProxySeconds,
		fmt.Sprintf("duration of a CPU profile: at most %d, or %d for a proxy", profile.MaxSeconds, profile.MaxProxySeconds))
	return c
}

// takeProfile profiles the proxy that the optional argument names, or else the control plane.
func takeProfile(ctx context.Context, g *command.Globals, r *adminrpc.ProfileRequest, args []string) ([]byte, error) {
	limit := g.Timeout
	if r.Profile == profile.CPU {
		limit += time.Duration(r.Seconds) * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if len(args) > 0 {
		proxy, err := parseTarget(g, args[0])
		if err != nil {
			return nil, err
		}
		cp := command.Client{Mesh: adminrpc.NewMeshClient(conn), Inspection: adminrpc.NewInspectionClient(conn)}
		if r.Namespace, r.Name, err = proxy.resolve(ctx, cp); err != nil {
			return nil, err
		}
	}
	return command.Profile(ctx, conn, r)
}
