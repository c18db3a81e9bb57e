package observe

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// An addon is a monitoring tool that `isthmus dashboard NAME` opens.
type addon struct {
	name, title string
	port        int    // of its web interface
	page        string // the page of the built-in dashboard that replaces it
}

var addons = []addon{
	{"prometheus", "Prometheus", 9090, "query"},
	{"jaeger", "Jaeger", 16686, "traces"},
	{"grafana", "Grafana", 3000, "services"},
	{"kiali", "Kiali", 20001, "map"},
}

func newDashboardAddon(g *command.Globals, a addon) *cobra.Command {
	var w window
	var address string
	variable, configured := "ISTHMUS_"+strings.ToUpper(a.name)+"_URL", ""
	if a.name == "prometheus" {
		configured = ",\nor else the control plane's --prometheus-url, unless only pods can resolve it"
	}
	c := &cobra.Command{
		Use:   a.name,
		Short: "Open " + a.title + ", or the matching page of the built-in dashboard",
		Long: fmt.Sprintf(`Prints the URL in --url or %s%s.
Without one, it forwards to port %d of a ready pod with the label app or app.kubernetes.io/name=%s
(-n selects the namespace), or else serves /%s of the built-in dashboard.`, variable, configured, a.port, a.name, a.page),
		Example: "  isthmus dashboard " + a.name + " --show browser",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := w.validate(); err != nil {
				return err
			}
			address := cmp.Or(address, g.Env(variable))
			if address == "" && a.name == "prometheus" {
				address = configuredPrometheus(c.Context(), g)
			}
			if address == "" {
				return a.open(c, g, w)
			}
			if !strings.HasPrefix(address, "http://") && !strings.HasPrefix(address, "https://") {
				return exit.Usagef("%q is not a URL such as http://%s.example.com", address, a.name)
			}
			return showURL(c.Context(), g, address, w)
		},
	}
	c.Flags().StringVar(&address, "url", "", "URL of "+a.title+" (env "+variable+")")
	w.flags(c)
	return c
}

// configuredPrometheus returns the control plane's --prometheus-url, unless it names a Kubernetes Service.
func configuredPrometheus(ctx context.Context, g *command.Globals) (address string) {
	// The cluster may have a Prometheus without a control plane. If it has neither, the built-in dashboard reports the error.
	_ = command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		status, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
		address = status.GetPrometheusUrl()
		return err
	})
	if u, err := url.Parse(address); err == nil && g.InKubernetes() {
		if host := u.Hostname(); strings.Contains(host+".", ".svc.") || strings.Count(host, ".") < 2 {
			return ""
		}
	}
	return address
}

// open serves the tool's pod if the cluster has one, and the built-in dashboard otherwise.
func (a addon) open(c *cobra.Command, g *command.Globals, w window) error {
	if g.InKubernetes() {
		cluster, err := g.OpenKubernetes()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), g.Timeout)
		defer cancel()
		namespace, name, err := cluster.Pods.FindPod(ctx, g.Namespace, a.name, a.port)
		if err != nil {
			return err
		}
		if name != "" {
			g.Printer.Progressf("forwarding to pod %s/%s", terminal.Clean(namespace), terminal.Clean(name))
			return showHere(c.Context(), g, w, "/", a.forward(cluster.Pods, namespace))
		}
	}
	g.Printer.Progressf("found no %s; opening the built-in dashboard", a.title)
	dashboard := c.Parent()
	flags := map[string]string{"page": a.page, "port": strconv.Itoa(int(w.port)), "show": w.show}
	if a.name == "prometheus" || a.name == "jaeger" { // scripts rely on that tool's API at the port
		flags["open-query-apis"] = "true"
	}
	for flag, value := range flags {
		if err := dashboard.Flags().Set(flag, value); err != nil {
			return err
		}
	}
	dashboard.SetContext(c.Context())
	return dashboard.RunE(dashboard, nil)
}

// forward passes requests to the tool. It finds the pod for each connection, so it outlives a rollout.
// The Host header stays, because the tools compare it with Origin and use it in redirects.
func (a addon) forward(pods command.Pods, namespace string) http.Handler {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		_, name, err := pods.FindPod(ctx, namespace, a.name, a.port)
		if err != nil {
			return nil, err
		}
		if name == "" {
			return nil, fmt.Errorf("no %s pod is ready in namespace %s", a.title, namespace)
		}
		return pods.DialPod(ctx, namespace, name, a.port)
	}
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", a.name
			if a.name == "jaeger" && r.In.URL.Path == "/" && !strings.Contains(r.In.Header.Get("Accept"), "text/html") {
				r.Out.URL.Path = "/api/services" // scripts get this list at the printed URL, with or without a Jaeger pod
			}
		},
		Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: browserConnections},
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
}

// browserConnections is how many connections a browser opens to one host.
const browserConnections = 6
