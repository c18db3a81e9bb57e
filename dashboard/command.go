package dashboard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/dashboard/door"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/cli/exit"
	"isthmus.dev/isthmus/internal/cli/output"
	"isthmus.dev/isthmus/internal/hint"
)

// Command is `isthmus dashboard`.
func Command(g *cli.Globals) *cobra.Command {
	var port uint16
	var show, tokenFile, external string
	var allowTap, allowWrites bool
	c := &cobra.Command{
		Use:   "dashboard",
		Short: "Show every service of every cluster on a page",
		Long: `Serves a page on this machine that shows the services of all clusters, who calls whom, and what is wrong, as the control plane
knows it that --cluster or --admin names. It prints the page's address, which works once and for ten minutes, and serves until
it is interrupted. Nothing can be changed there, unless --allow-writes is given: then weights of routes can, as by isthmus route.

With --api-token-file programs get the data of the pages as JSON, below /api/isthmus/v1/, with the file's content as bearer
token. The Prometheus API is below /api/v1/, with the same token.

It answers to this machine alone. Where a proxy in front of it lets others in, --external-url says by which address: the proxy
has to pass on the Host that the browser sent, and to hold back nothing of an answer.

The commands below it open the pages of other programs, and of a proxy's Envoy.`,
		Example: "  isthmus --cluster east dashboard",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if show != "url" && show != "browser" {
				return exit.Usagef("--show %q is neither url nor browser", show)
			}
			bearer, err := readBearer(tokenFile)
			if err != nil {
				return err
			}
			var outside door.Outside
			if external != "" {
				if outside, err = door.ParseOutside(external); err != nil {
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
				return hint.Wrap(fmt.Errorf("serve the dashboard: %w", err), "choose another --port; 0 takes a free one")
			}
			server := New(Config{Admin: conn, Metrics: g, Bearer: bearer, Outside: outside, AllowTap: allowTap, AllowWrites: allowWrites})
			url := server.URL(listener.Addr().String())
			if err := g.Printer.Print(output.View{Doc: map[string]string{"url": url}, Names: []string{url}, Text: func(p *output.Printer) { p.Printf("%s\n", url) }}); err != nil {
				return errors.Join(err, listener.Close())
			}
			if show == "browser" {
				g.OpenBrowser(c.Context(), url)
			}
			stop := context.AfterFunc(c.Context(), func() { server.Close() })
			defer stop()
			if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("serve the dashboard: %w", err)
			}
			return nil // that is how it ends
		},
	}
	c.Flags().Uint16Var(&port, "port", 0, "port on this machine; 0 takes a free one")
	c.Flags().StringVar(&show, "show", "url", "url prints the address alone, browser opens it too")
	c.Flags().StringVar(&tokenFile, "api-token-file", "", "file with the token by which programs get at the data")
	c.Flags().BoolVar(&allowWrites, "allow-writes", false, "let whoever has opened the page change routes")
	c.Flags().StringVar(&external, "external-url", "", "address of a proxy in front of it, as https://mesh.example.com")
	c.Flags().BoolVar(&allowTap, "allow-tap", false, "show single calls as they happen, as isthmus tap does; the control plane has to run with --allow-tap, too")
	c.AddCommand(cli.Dashboards(g)...)
	return c
}

// shortestBearer is what a token is long at least: one that can be guessed opens the door to everybody on this machine.
const shortestBearer = 16

func readBearer(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", hint.Code(fmt.Errorf("read the token: %w", err), "unreadable_file")
	}
	bearer := strings.TrimSpace(string(text))
	if len(bearer) < shortestBearer {
		return "", hint.Wrap(exit.Usagef("the token in %s has %d characters, %d are the least", path, len(bearer), shortestBearer), "make one: head -c 24 /dev/urandom | base64 > "+path)
	}
	return bearer, nil
}
