// Package dashboard implements `isthmus dashboard` and `isthmus dashboard serve`.
package dashboard

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/dashboard"
	"isthmus.dev/isthmus/dashboard/auth"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// Command is `isthmus dashboard`. The caller adds its subcommands.
func Command(g *command.Globals) *cobra.Command {
	var port uint16
	var show, tokenFile, external, first string
	var allowTap, allowWrites, openAPIs bool
	c := &cobra.Command{
		Use:   "dashboard",
		Short: "Serve the web dashboard",
		Long: `Serves a web dashboard with the services, traffic, routes and health of all clusters, as seen by one control plane.
The command prints a login URL that works once, within 10 minutes, and runs until interrupted. Press Enter for a new
URL. The dashboard is read-only without --allow-writes.

With --api-token-file, API clients can read the dashboard's data as JSON under /api/isthmus/v1/ and
use the Prometheus API under /api/v1/.

The dashboard listens on 127.0.0.1 only. To share it with a team, use 'isthmus dashboard serve'.

The subcommands open Prometheus, Jaeger, Grafana, Kiali and a proxy's Envoy admin interface.`,
		Example: "  isthmus --context east dashboard --show browser\n  isthmus --cluster east dashboard --allow-writes",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if show != "url" && show != "browser" {
				return exit.Usagef("invalid --show %q: must be url or browser", show)
			}
			bearer, err := readBearer(g, tokenFile)
			if err != nil {
				return err
			}
			var outside auth.Outside
			if external != "" {
				if outside, err = auth.ParseOutside(external); err != nil {
					return exit.Usagef("--external-url: %v", err)
				}
			}
			conn, err := g.Connect(c.Context())
			if err != nil {
				return err
			}
			defer conn.Close()
			listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
			if err != nil {
				return hint.Wrap(fmt.Errorf("serve the dashboard: %w", err), "choose another --port, or use --port 0 to pick a free one")
			}
			server := dashboard.New(dashboard.Config{Admin: conn, Namespaces: g.Scope(), Metrics: g, Bearer: bearer, Outside: outside, AllowTap: allowTap, AllowWrites: allowWrites, Target: new(targetOf(g, external != "")), OpenQueryAPIs: openAPIs})
			login := func() string { return dashboard.PageURL(server.URL(listener.Addr().String()), first, openAPIs) }
			url := login()
			if err := g.Printer.Print(terminal.View{Doc: map[string]string{"url": url}, Names: []string{url}, Text: func(p *terminal.Printer) { p.Printf("%s\n", url) }}); err != nil {
				return errors.Join(err, listener.Close())
			}
			if show == "browser" {
				g.OpenBrowser(c.Context(), url)
			}
			go onEnter(g.In, func() { fmt.Fprintln(c.OutOrStdout(), login()) })
			stop := context.AfterFunc(c.Context(), func() { server.Close() })
			defer stop()
			if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("serve the dashboard: %w", err)
			}
			return nil // that is how it ends
		},
	}
	c.Flags().Uint16Var(&port, "port", 0, "local port to listen on; 0 picks a free port")
	c.Flags().StringVar(&show, "show", "url", "how to show the login URL: url prints it, browser also opens it")
	c.Flags().BoolVar(&openAPIs, "open-query-apis", false, "serve the Prometheus and Jaeger APIs without a login; set by the subcommands of those names")
	command.Must(c.Flags().MarkHidden("open-query-apis"))
	c.AddCommand(serveCommand(g))
	c.Flags().StringVar(&first, "page", "", "page that the login URL opens, such as map or traces")
	c.Flags().StringVar(&tokenFile, "api-token-file", "", "file containing the bearer token for API clients")
	c.Flags().BoolVar(&allowWrites, "allow-writes", false, "allow logged-in users to change route weights and roll back routes")
	c.Flags().StringVar(&external, "external-url", "", "URL of a reverse proxy in front of the dashboard, such as https://mesh.example.com")
	c.Flags().BoolVar(&allowTap, "allow-tap", false, "enable the Live requests page; the control plane must also run with --allow-tap")
	return c
}

// onEnter calls f for each line that is typed on a terminal. It ends with the process, because the read cannot be cancelled.
func onEnter(in io.Reader, f func()) {
	file, ok := in.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		return
	}
	ignoreBackgroundReads()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		f()
	}
}

// shortestBearer is what a token is long at least: one that can be guessed opens the door to everybody on this machine.
const shortestBearer = 16

func readBearer(g *command.Globals, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	bearer, err := g.ReadToken("API token", path)
	if err != nil {
		return "", err
	}
	if len(bearer) < shortestBearer {
		return "", hint.Wrap(exit.Usagef("the API token in %s has %d characters; at least %d are required", path, len(bearer), shortestBearer), "generate one: head -c 24 /dev/urandom | base64 > "+path)
	}
	return bearer, nil
}
