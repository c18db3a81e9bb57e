// Package observe implements the telemetry commands: `isthmus observe`, `stat`, `top`, `edges`, `trace`, `tap` and `events`, and the
// subcommands of `isthmus dashboard`.
package observe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/internal/terminal"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals) []*cobra.Command {
	return []*cobra.Command{newObserve(g), newStat(g), newTop(g), newEdges(g), newTrace(g), newTap(g), newEvents(g)}
}

func newObserve(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "observe", Short: "Query metrics and connect Prometheus, Grafana, Jaeger and Kiali", Example: "  isthmus --context east observe serve --port 9090"}
	for _, tool := range deploy.Tools {
		c.AddCommand(newObserveTool(g, tool))
	}
	c.AddCommand(newObserveServe(g), newObserveQuery(g), newCredential(g))
	return c
}

func newObserveServe(g *command.Globals) *cobra.Command {
	var port uint16
	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the Prometheus and Jaeger APIs on localhost",
		Long: `Prints a localhost URL and serves these APIs there, without authentication, until interrupted:

  Prometheus   query, query_range, series, labels and /federate: the past hour, with Istio's metric names
  /metrics     the control plane's own metrics
  Jaeger       the query API for traces`,
		Example: `  isthmus --context east observe serve --port 9090
  curl -s http://127.0.0.1:9090/api/v1/query --data-urlencode 'query=sum(rate(istio_requests_total[1m]))'`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			status, err := observed(c.Context(), g)
			if err != nil {
				return err
			}
			listener, address, err := listenHere(port)
			if err != nil {
				return err
			}
			doc := struct {
				Address string `json:"address"`
			}{address}
			if err := g.Printer.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) { p.Printf("%s\n", address) }}); err != nil {
				return errors.Join(err, listener.Close())
			}
			return serveHere(c.Context(), listener, handOn(g, status.GetMetricsSocket()))
		},
	}
	c.Flags().Uint16Var(&port, "port", 0, "local port to serve on; 0 picks a free port")
	return c
}

// observed is the status of a control plane that answers about calls.
func observed(ctx context.Context, g *command.Globals) (status *adminpb.StatusResponse, err error) {
	err = command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		status, err = cp.Federation.Status(ctx, &adminpb.StatusRequest{})
		return err
	})
	if err == nil && status.GetMetricsSocket() == "" {
		err := hint.Code(errors.New("this control plane does not store metrics"), "not_supported")
		return nil, hint.Wrap(err, "it is older than this CLI; upgrade it")
	}
	return status, err
}

// listenHere listens on this machine alone, and gives the address for a browser.
func listenHere(port uint16) (net.Listener, string, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return nil, "", hint.Wrap(fmt.Errorf("listen on localhost: %w", err), "choose another --port; 0 picks a free port")
	}
	return listener, "http://" + listener.Addr().String(), nil
}

// handOn hands on to a control plane's socket, or in Kubernetes to its pod.
func handOn(g *command.Globals, socket string) http.Handler {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return g.DialMetrics(ctx, socket) }
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "metrics" },
		Transport: &http.Transport{DialContext: dial},
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
}

// serveHere answers those who ask by an address of this machine, until ctx ends.
func serveHere(ctx context.Context, l net.Listener, handler http.Handler) error {
	guarded := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !httpserver.IsLoopback(r.Host) {
			http.Error(w, "use a loopback address, not the host name "+strconv.Quote(r.Host), http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	})
	// The URL of a PromQL query can be long.
	if err := httpserver.Serve(ctx, l, httpserver.Config{Handler: guarded, MaxHeaderBytes: http.DefaultMaxHeaderBytes}); err != nil {
		return fmt.Errorf("serve on localhost: %w", err)
	}
	return ctx.Err()
}
