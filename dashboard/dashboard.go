// Package dashboard is a page that shows every service of every cluster, and who calls whom.
//
// It is a client of the admin API, as the command line is (docs/design/telemetry.md#dashboard): what may be seen and done here may be seen and done there,
// and each page names the command that says the same. The control plane opens no port for it. A person runs `isthmus dashboard`, which
// serves the page on this machine to whoever has its address (cli/dashboard).
//
//	auth/     who gets in, locally or with `isthmus dashboard serve`, which a team shares
//	access.go who may read which page; api/rpc/scope filters what the page reads
//	pages.go  the pages, and what each asks the control plane
//	write.go  what can be changed, by those who may
//	feed.go   asks once for all who look at the same, while anybody does
//	stream.go tells a browser what is new, as server-sent events
//	change.go finds what has changed of much data, for only that is sent again
//	view/     what is shown, made of the answers; pure
//	web/      the page itself, in TypeScript; dist/ is what is built of it and served
package dashboard

import (
	"cmp"
	"embed"
	"encoding/json"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/dashboard/auth"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
)

//go:embed all:dist
var built embed.FS

// api is where the data of the pages is.
const api = "/api/isthmus/v1/"

// Config of a Server.
type Config struct {
	// Admin is a connection to the admin API of the control plane that is shown. It may come and go.
	Admin grpc.ClientConnInterface
	// Namespaces are those to which the control plane limits Admin, so that pages ask for no more. Empty means all.
	Namespaces scope.Scope
	// Metrics connects to the metrics endpoint that the control plane's status names. Nil dials it as a Unix socket.
	Metrics MetricsDialer
	// Bearer is what programs show to get at the data; empty: none gets in.
	Bearer string
	// AllowWrites lets people change routes on the page, as whoever may use Admin can.
	AllowWrites bool
	// Target is the CLI flags that select this control plane, for the commands that pages show. The pointer keeps Config comparable.
	Target *[]string
	// Outside is where a proxy in front of it is reached.
	Outside auth.Outside
	// AllowTap lets those who look see single calls as they happen, if the control plane does, too.
	AllowTap bool
	Log      *slog.Logger // nil: none

	Users *auth.Service // of a shared dashboard; nil: the login URL and Bearer admit
	// OpenQueryAPIs serves the Prometheus and Jaeger APIs without a login, as `isthmus observe serve` does.
	OpenQueryAPIs bool
}

// Server serves the page and its data.
type Server struct {
	door     *auth.Door
	outside  auth.Outside
	feeds    *feeds
	streams  streams
	allowTap bool
	http     *http.Server
	metrics  *http.Transport
	log      *slog.Logger
	users    *auth.Service            // nil unless the dashboard is shared
	local    scope.Scope              // what the user sees otherwise
	admin    grpc.ClientConnInterface // never returns a stored response
	stored   *memoConn                // nil unless the dashboard is shared
}

// New makes a server; Serve comes next.
func New(c Config) *Server {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	search, direct := &finder{}, c.Admin
	var stored *memoConn
	if c.Users != nil {
		stored = newMemo(direct)
		c.Admin = stored
	}
	s := &Server{
		door: auth.NewDoor(c.Bearer, time.Now), outside: c.Outside, allowTap: c.AllowTap, metrics: metricsTransport(c), log: c.Log,
		users: c.Users, local: cmp.Or(c.Namespaces, scope.All()), admin: direct, stored: stored,
		feeds: newFeeds(func(at time.Time) clients {
			out := clientsOf(c.Admin, at)
			out.finder, out.writes = search, c.AllowWrites
			if c.Target != nil {
				out.target = *c.Target
			}
			return out
		}),
	}
	s.feeds.log = c.Log
	s.door.AllowWrites, s.door.Outside = c.AllowWrites, c.Outside
	files, err := fs.Sub(built, "dist")
	if err != nil {
		panic(err) // the folder is in the program
	}
	handler, maxHeader := s.handler(files), 16<<10
	if c.OpenQueryAPIs {
		handler = withQueryURLs(s.withQueryAPIs(handler))
		maxHeader = http.DefaultMaxHeaderBytes // the URL of a PromQL query can be long
	}
	s.http = httpserver.New(httpserver.Config{
		Handler: auth.Guard(c.Outside, handler), Log: c.Log, MaxHeaderBytes: maxHeader, Tune: func(h *http.Server) { h.ConnContext = short },
	})
	return s
}

// URL opens the page once, within ten minutes, at an address that leads to this server, or at the proxy in front of it. The token is in the
// part that browsers keep to themselves.
func (s *Server) URL(address string) string {
	place := "http://" + address
	if s.outside != (auth.Outside{}) {
		place = s.outside.String()
	}
	return place + "/#token=" + s.door.Token()
}

// Serve answers at a listener until Close; its error is then [http.ErrServerClosed].
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(l) }

// Close ends all connections.
func (s *Server) Close() error {
	defer s.metrics.CloseIdleConnections()
	return s.http.Close()
}

// page serves what was built. Any path that is no file is one of the page's own, for its state is in the address.
func page(files fs.FS) http.Handler {
	server := http.FileServerFS(files)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		if strings.HasPrefix(name, "assets/") {
			w.Header().Set("Cache-Control", "public, max-age=31536000, immutable") // their names have a hash of what is in them
			server.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-cache")
		http.ServeFileFS(w, r, files, "index.html")
	})
}

// refuse answers as commands do with -o json.
func refuse(w http.ResponseWriter, number int, code, message, fix string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(number)
	_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]string{"code": code, "message": message, "hint": fix}}) // else the browser went
}

func statusOf(err error) int {
	switch hint.CodeOf(err) {
	case exit.CodeUsage, "no_past", "forgotten":
		return http.StatusBadRequest
	case "read_only", "not_admitted", "forbidden":
		return http.StatusForbidden
	case "not_signed_in":
		return http.StatusUnauthorized
	case "sign_in_unavailable":
		return http.StatusServiceUnavailable
	case "no_such_version":
		return http.StatusNotFound
	}
	switch status.Code(err) {
	case codes.Aborted: // somebody else was faster
		return http.StatusConflict
	case codes.NotFound:
		return http.StatusNotFound
	case codes.InvalidArgument:
		return http.StatusBadRequest
	case codes.ResourceExhausted:
		return http.StatusTooManyRequests
	case codes.Unavailable, codes.DeadlineExceeded:
		return http.StatusServiceUnavailable
	}
	return http.StatusBadGateway
}
