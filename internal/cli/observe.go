package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/deploy"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loopback"
	"isthmus.dev/isthmus/internal/output"
)

func newObserve(g *Globals) *cobra.Command {
	c := &cobra.Command{Use: "observe", Short: "Query metrics and connect Prometheus, Grafana, Jaeger and Kiali", Example: "  isthmus --context east observe serve --port 9090"}
	for _, tool := range deploy.Tools {
		c.AddCommand(newObserveTool(g, tool))
	}
	c.AddCommand(newObserveServe(g), newObserveQuery(g), newCredential(g))
	return c
}

func newObserveServe(g *Globals) *cobra.Command {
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
			status, err := g.observed(c.Context())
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
			if err := g.Printer.Print(output.View{Doc: doc, Text: func(p *output.Printer) { p.Printf("%s\n", address) }}); err != nil {
				return errors.Join(err, listener.Close())
			}
			return serveHere(c.Context(), listener, g.handOn(status.GetMetricsSocket()))
		},
	}
	c.Flags().Uint16Var(&port, "port", 0, "local port to serve on; 0 picks a free port")
	return c
}

// observed is the status of a control plane that answers about calls.
func (g *Globals) observed(ctx context.Context) (status *admin.StatusResponse, err error) {
	err = g.with(ctx, func(ctx context.Context, cp client) error {
		status, err = cp.federation.Status(ctx, &admin.StatusRequest{})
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

// DialMetrics connects to the control plane's metrics socket, or on Kubernetes to its pod.
func (g *Globals) DialMetrics(ctx context.Context, socket string) (net.Conn, error) {
	if !g.inKubernetes() {
		return dialUnix(ctx, socket)
	}
	platform, err := g.platform()
	if err != nil {
		return nil, err
	}
	return platform.DialMetrics(ctx)
}

// handOn hands on to a control plane's socket, or in Kubernetes to its pod.
func (g *Globals) handOn(socket string) http.Handler {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return g.DialMetrics(ctx, socket) }
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "metrics" },
		Transport: &http.Transport{DialContext: dial},
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
}

// serveHere answers those who ask by an address of this machine, until ctx ends.
func serveHere(ctx context.Context, l net.Listener, handler http.Handler) error {
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !loopback.Means(r.Host) {
			http.Error(w, "use a loopback address, not the host name "+strconv.Quote(r.Host), http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	})}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve on localhost: %w", err)
	}
	return ctx.Err()
}
