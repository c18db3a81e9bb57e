package observe

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
)

// window is how a page of a dashboard command is shown.
type window struct {
	port uint16
	show string // url, browser
}

func (w *window) flags(c *cobra.Command) {
	c.Flags().Uint16Var(&w.port, "port", 0, "local port to serve on; 0 picks a free port")
	c.Flags().StringVar(&w.show, "show", "url", "how to show the URL: url prints it, browser also opens it")
	cli.Must(c.RegisterFlagCompletionFunc("show", cobra.FixedCompletions([]string{"url", "browser"}, cobra.ShellCompDirectiveNoFileComp)))
}

// Dashboards are the commands that open the pages of others, below isthmus dashboard: where a program is, a flag says before the
// environment, and that before the control plane.
func Dashboards(g *cli.Globals) []*cobra.Command {
	var out []*cobra.Command
	for _, of := range pages {
		out = append(out, newDashboardPage(g, of))
	}
	return append(out, newDashboardEnvoy(g))
}

// page is a program with pages of its own.
type page struct {
	name, title string
	// told is its address as the control plane knows it.
	told func(*admin.StatusResponse) string
	// ours is the path of the control plane's own answer for it; empty: there is none.
	ours string
	help string // what else there is to do without one
	here string // what serves instead, for people
}

var pages = []page{
	{"prometheus", "Prometheus", (*admin.StatusResponse).GetPrometheusUrl, "/", "",
		"If neither is set, the command prints the control plane's --prometheus-url. If that is not set\neither, the command serves the control plane's own Prometheus API on localhost until interrupted."},
	{"jaeger", "Jaeger", nil, "/api/services", "",
		"If neither is set, the command serves the control plane's traces through the Jaeger API on\nlocalhost until interrupted."},
	{"grafana", "Grafana", nil, "", "; 'isthmus observe grafana' prints the dashboards and data sources to install", "'isthmus observe grafana' prints the dashboards and data sources for this mesh."},
	{"kiali", "Kiali", nil, "", "; 'isthmus observe kiali' prints the Kiali configuration", "'isthmus observe kiali' prints the Kiali configuration for this mesh."},
}

func newDashboardPage(g *cli.Globals, of page) *cobra.Command {
	var w window
	var address string
	variable := "ISTHMUS_" + strings.ToUpper(of.name) + "_URL"
	c := &cobra.Command{
		Use:     of.name,
		Short:   "Open " + of.title,
		Long:    "Prints the URL of " + of.title + ", which you set with --url or the environment variable " + variable + ".\n" + of.here,
		Example: "  isthmus dashboard " + of.name + " --url http://" + of.name + ".example.com --show browser",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if address == "" {
				address = g.Env(variable)
			}
			if address != "" || of.told == nil && of.ours == "" {
				return elsewhere(c.Context(), g, of, address, variable, w)
			}
			status, err := observed(c.Context(), g)
			if err != nil {
				return err
			}
			if of.told != nil && of.told(status) != "" {
				return elsewhere(c.Context(), g, of, of.told(status), variable, w)
			}
			here := handOn(g, status.GetMetricsSocket())
			if !answers(here, of.ours) {
				return elsewhere(c.Context(), g, of, "", variable, w)
			}
			return showHere(c.Context(), g, w, of.ours, here)
		},
	}
	c.Flags().StringVar(&address, "url", "", "URL of "+of.title+" (env "+variable+")")
	w.flags(c)
	return c
}

// answers tells whether a control plane has a page.
func answers(here http.Handler, path string) bool {
	request, err := http.NewRequest(http.MethodGet, path, nil)
	if err != nil {
		return false
	}
	w := &head{header: http.Header{}, code: http.StatusOK}
	here.ServeHTTP(w, request)
	return w.code < 400
}

// head takes an answer of which only the code matters.
type head struct {
	header http.Header
	code   int
}

func (h *head) Header() http.Header         { return h.header }
func (h *head) Write(p []byte) (int, error) { return len(p), nil }
func (h *head) WriteHeader(code int)        { h.code = code }

// elsewhere shows a program that somebody has installed.
func elsewhere(ctx context.Context, g *cli.Globals, of page, address, variable string, w window) error {
	if address == "" {
		err := hint.Code(fmt.Errorf("the URL of %s is not configured", of.title), "not_configured")
		return hint.Wrap(err, "set it with --url or "+variable+of.help)
	}
	if !strings.HasPrefix(address, "http://") && !strings.HasPrefix(address, "https://") {
		return exit.Usagef("%q is not a URL such as http://%s.example.com", address, of.name)
	}
	return showURL(ctx, g, address, w)
}

// showHere serves a page on this machine until ctx ends.
func showHere(ctx context.Context, g *cli.Globals, w window, path string, handler http.Handler) error {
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
func showURL(ctx context.Context, g *cli.Globals, address string, w window) error {
	if w.show != "url" && w.show != "browser" {
		return exit.Usagef("--show %q is neither url nor browser", w.show)
	}
	doc := struct {
		URL string `json:"url"`
	}{address}
	if err := g.Printer.Print(output.View{Doc: doc, Text: func(p *output.Printer) { p.Printf("%s\n", address) }}); err != nil {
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

func newDashboardEnvoy(g *cli.Globals) *cobra.Command {
	var w window
	c := &cobra.Command{
		Use:   "envoy NAME.NAMESPACE",
		Short: "Serve a proxy's Envoy admin pages, read-only",
		Long: `Serves the admin pages of one Envoy on localhost until interrupted. Requests go through the control
plane, so you need no direct network access to the proxy. The pages are read-only and omit private
keys.`,
		Example: "  isthmus --context east dashboard envoy reviews-v1-1.shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			namespace, name, err := client.ProxyName(g, args[0])
			if err != nil {
				return err
			}
			return client.Connected(c.Context(), g, func(ctx context.Context, cp client.Client) error {
				ask := func(ctx context.Context, subject string) ([]byte, error) {
					ctx, cancel := context.WithTimeout(ctx, g.Timeout)
					defer cancel()
					return cp.Inspect(ctx, &admin.InspectProxyRequest{Namespace: namespace, Name: name, Subject: subject})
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
