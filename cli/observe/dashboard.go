package observe

import (
	"context"
	"errors"
	"html/template"
	"net/http"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// window is how a page of a dashboard command is shown.
type window struct {
	port uint16
	show string // url, browser
}

func (w *window) flags(c *cobra.Command) {
	c.Flags().Uint16Var(&w.port, "port", 0, "local port to serve on; 0 picks a free port")
	c.Flags().StringVar(&w.show, "show", "url", "how to show the URL: url prints it, browser also opens it")
	command.Must(c.RegisterFlagCompletionFunc("show", cobra.FixedCompletions([]string{"url", "browser"}, cobra.ShellCompDirectiveNoFileComp)))
}

func (w window) validate() error {
	if w.show != "url" && w.show != "browser" {
		return exit.Usagef("--show %q is neither url nor browser", w.show)
	}
	return nil
}

// Dashboards returns the subcommands of isthmus dashboard. Their parent must have the flags page, port, show and open-query-apis.
func Dashboards(g *command.Globals) []*cobra.Command {
	var out []*cobra.Command
	for _, of := range addons {
		out = append(out, newDashboardAddon(g, of))
	}
	return append(out, newDashboardEnvoy(g))
}

// showHere serves a page on this machine until ctx ends.
func showHere(ctx context.Context, g *command.Globals, w window, path string, handler http.Handler) error {
	listener, address, err := listenHere(w.port)
	if err != nil {
		return err
	}
	if err := showURL(ctx, g, address+path, w); err != nil {
		return errors.Join(err, listener.Close())
	}
	return serveHere(ctx, listener, handler)
}

// showURL prints an address, and opens it if that is wanted.
func showURL(ctx context.Context, g *command.Globals, address string, w window) error {
	if err := w.validate(); err != nil {
		return err
	}
	doc := struct {
		URL string `json:"url"`
	}{address}
	if err := g.Printer.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) { p.Printf("%s\n", address) }}); err != nil {
		return err
	}
	if w.show == "browser" {
		g.OpenBrowser(ctx, address)
	}
	return nil
}

// envoyPages are the pages of an Envoy's admin that a control plane asks for, by their paths there.
var envoyPages = []struct{ Path, subject, kind, About string }{
	{"/config_dump", "all", "application/json", "full configuration"},
	{"/clusters", "hosts", "application/json", "endpoints with health, ejections and weights"},
	{"/stats", "stats", "text/plain; charset=utf-8", "statistics"},
	{"/server_info", "server", "application/json", "version, state and uptime"},
	{"/logging", "loggers", "text/plain; charset=utf-8", "loggers and their levels"},
}

var envoyIndex = template.Must(template.New("").Parse(`<!doctype html><meta charset="utf-8"><title>Envoy {{.Name}}</title><h1>Envoy of {{.Name}}</h1><ul>
{{range .Pages}}<li><a href="{{.Path}}">{{.Path}}</a>: {{.About}}</li>
{{end}}</ul><p>Read-only. <code>isthmus proxy config</code> shows tables, <code>isthmus proxy log</code> sets log levels.</p>
`))

func newDashboardEnvoy(g *command.Globals) *cobra.Command {
	var w window
	c := &cobra.Command{
		Use:   "envoy NAME.NAMESPACE",
		Short: "Serve a proxy's Envoy admin pages, read-only",
		Long: `Serves the admin pages of one Envoy on localhost until interrupted. Requests go through the control
plane. The pages are read-only and omit private keys.`,
		Example: "  isthmus --context east dashboard envoy reviews-v1-1.shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			namespace, name, err := command.ProxyName(g, args[0])
			if err != nil {
				return err
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				ask := func(ctx context.Context, subject string) ([]byte, error) {
					ctx, cancel := context.WithTimeout(ctx, g.Timeout)
					defer cancel()
					return cp.Inspect(ctx, &adminpb.InspectProxyRequest{Namespace: namespace, Name: name, Subject: subject})
				}
				if _, err := ask(ctx, "loggers"); err != nil { // one that is not there, or stands still, is said now
					return err
				}
				return showHere(ctx, g, w, "/", envoyHandler(name+"."+namespace, ask))
			})
		},
	}
	w.flags(c)
	return c
}

func envoyHandler(name string, ask func(ctx context.Context, subject string) ([]byte, error)) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'none'")
		_ = envoyIndex.Execute(w, map[string]any{"Name": name, "Pages": envoyPages}) // who does not read it is gone
	})
	for _, page := range envoyPages {
		mux.HandleFunc("GET "+page.Path, func(w http.ResponseWriter, r *http.Request) {
			text, err := ask(r.Context(), page.subject)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			w.Header().Set("Content-Type", page.kind)
			w.Header().Set("X-Content-Type-Options", "nosniff")
			_, _ = w.Write(text) // who does not read it is gone
		})
	}
	return mux
}
