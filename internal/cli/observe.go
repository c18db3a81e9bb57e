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
	"isthmus.dev/isthmus/internal/cli/output"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loopback"
)

func newObserve(g *Globals) *cobra.Command {
	c := &cobra.Command{Use: "observe", Short: "Let other programs see the mesh's calls"}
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
		Short: "Answer Prometheus' and Jaeger's API on this machine, for Grafana and Kiali",
		Long: `Prints an address and answers there until it is interrupted, as a Prometheus would: query, query_range, series, labels and /federate, about the
calls of the past hour under Istio's names. /metrics there is about the control plane itself, and Jaeger's
read calls are answered about traces. Only this machine reaches it, and whoever does may ask.`,
		Example: `  isthmus observe serve --cluster east --port 9090
  curl -s "$ADDRESS/api/v1/query" --data-urlencode 'query=sum by (destination_service) (rate(istio_requests_total[1m]))'`,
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
	c.Flags().Uint16Var(&port, "port", 0, "port on this machine; 0 takes a free one")
	return c
}

// observed is the status of a control plane that answers about calls.
func (g *Globals) observed(ctx context.Context) (status *admin.StatusResponse, err error) {
	err = g.with(ctx, func(ctx context.Context, cp client) error {
		status, err = cp.federation.Status(ctx, &admin.StatusRequest{})
		return err
	})
	if err == nil && status.GetMetricsSocket() == "" {
		err := hint.Code(errors.New("this control plane keeps no metrics"), "not_supported")
		return nil, hint.Wrap(err, "it is older than this command: upgrade it")
	}
	return status, err
}

// listenHere listens on this machine alone, and gives the address for a browser.
func listenHere(port uint16) (net.Listener, string, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return nil, "", hint.Wrap(fmt.Errorf("serve on this machine: %w", err), "choose another --port; 0 takes a free one")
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
			http.Error(w, "ask by an address of this machine, not by the name "+strconv.Quote(r.Host), http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	})}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve on this machine: %w", err)
	}
	return ctx.Err()
}
