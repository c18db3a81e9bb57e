package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
)

// endpoint is an HTTP route that needs authentication.
type endpoint struct {
	pattern string
	serve   func(http.ResponseWriter, *http.Request) error
	// scoped declares that serve applies the scope of [viewerOf]. Without it, restricted viewers are denied.
	scoped bool
	// dated declares that serve applies the parameter "at". Without it, a request with that parameter is rejected.
	dated bool
}

// endpoints lists every route that serves data. Pages are declared in [pageAccess].
func (s *Server) endpoints() []endpoint {
	prometheus := scopePrometheus(proxyPrometheus(s.metrics, s.log))
	return []endpoint{
		{pattern: "GET " + api + "stream", serve: s.stream, scoped: true},
		{pattern: "GET " + api + "tap", serve: s.tap, scoped: true},
		{pattern: "GET " + api + "{page...}", serve: s.once, scoped: true, dated: true},
		{pattern: "POST " + api + "route/{namespace}/{name}", serve: s.changeRoute, scoped: true},
		{pattern: "GET " + prometheusAPI, serve: prometheus, scoped: true},
		{pattern: "POST " + prometheusAPI, serve: prometheus, scoped: true},
	}
}

// handler serves the endpoints, and without authentication only the assets, the health check and the login.
func (s *Server) handler(files fs.FS) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /", page(files))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	if s.users != nil {
		s.users.Register(mux)
	} else {
		mux.HandleFunc("POST /login", s.door.Login)
	}
	for _, e := range s.endpoints() {
		mux.Handle(e.pattern, s.admitted(e))
	}
	return mux
}

type viewerKey struct{}

// viewerOf returns the user of a request. Outside an endpoint, that user may see nothing.
func viewerOf(r *http.Request) scope.Viewer {
	viewer, _ := r.Context().Value(viewerKey{}).(scope.Viewer)
	return viewer
}

var errNotLoggedIn = hint.Wrap(hint.Code(errors.New("not logged in: the session or bearer token is missing or invalid"), "not_admitted"),
	"open the login URL printed by isthmus dashboard")

func (s *Server) authenticate(r *http.Request) (scope.Viewer, error) {
	switch {
	case s.users != nil:
		return s.users.Authenticate(r)
	case s.door.Admits(r):
		return scope.Viewer{Name: "local", View: s.local, Write: s.local, Tap: s.local}, nil
	}
	return scope.Viewer{}, errNotLoggedIn
}

func (s *Server) admitted(e endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		viewer, err := s.authenticate(r)
		switch {
		case err != nil:
		case viewer.View.IsEmpty():
			err = scope.Denied("you have no access to any namespace")
		case !e.scoped && !viewer.View.IsAll():
			err = scope.Denied("this route requires access to all namespaces")
		case !e.dated && r.URL.Query().Get("at") != "":
			err = adminrpc.ErrNoHistory
		default:
			ctx, stop := s.whileUnchanged(r, viewer)
			defer stop()
			err = e.serve(w, r.WithContext(context.WithValue(ctx, viewerKey{}, viewer)))
		}
		if err == nil {
			return
		}
		number := statusOf(err)
		if errors.Is(err, errNotLoggedIn) {
			number = http.StatusUnauthorized
		}
		refuse(w, number, cmp.Or(hint.CodeOf(err), strings.ToLower(status.Code(err).String())), status.Convert(err).Message(), hint.Of(err))
	})
}

// reauthenticateEvery is how often the user of an open stream is checked.
const reauthenticateEvery = 5 * time.Second

// whileUnchanged returns a context that ends when the user's session does, or when their permissions change.
func (s *Server) whileUnchanged(r *http.Request, viewer scope.Viewer) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(r.Context())
	if s.users == nil {
		return ctx, cancel
	}
	probe := r.Clone(ctx)
	go func() {
		defer cancel()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(reauthenticateEvery):
			}
			if now, err := s.users.Authenticate(probe); err != nil || now != viewer {
				return
			}
		}
	}()
	return ctx, cancel
}

// audit logs a write or a tap with its user and outcome.
func (s *Server) audit(r *http.Request, action string, err error, details ...any) {
	outcome := "ok"
	if err != nil {
		outcome = status.Convert(err).Message()
	}
	s.log.Info("audit", append([]any{"action", action, "user", viewerOf(r).Name, "outcome", outcome}, details...)...)
}

// findPage is [findFor] the user of a request.
func findPage(r *http.Request, text string) (ask, error) {
	viewer := viewerOf(r)
	a, err := findFor(viewer.View, text)
	a.readOnly = a.page == "status" && viewer.Write.IsEmpty()
	return a, err
}
