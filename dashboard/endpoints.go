package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/dashboard/internal/scope"
	"isthmus.dev/isthmus/internal/hint"
)

// endpoint is an HTTP route that needs authentication.
type endpoint struct {
	pattern string
	serve   func(http.ResponseWriter, *http.Request) error
	// scoped declares that serve applies the scope of [viewerOf]. Without it, restricted viewers are denied.
	scoped bool
}

// endpoints lists every route that serves data. Pages are declared in [pageAccess].
func (s *Server) endpoints() []endpoint {
	prometheus := scopePrometheus(proxyPrometheus(s.metrics, s.log))
	return []endpoint{
		{pattern: "GET " + api + "stream", serve: s.stream, scoped: true},
		{pattern: "GET " + api + "tap", serve: s.tap, scoped: true},
		{pattern: "GET " + api + "{page...}", serve: s.once, scoped: true},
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
	mux.HandleFunc("POST /login", s.door.Login)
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

func (s *Server) authenticate(r *http.Request) (scope.Viewer, bool) {
	return scope.Viewer{Name: "local", View: scope.All(), Write: scope.All(), Tap: scope.All()}, s.door.Admits(r)
}

func (s *Server) admitted(e endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		viewer, ok := s.authenticate(r)
		if !ok {
			refuse(w, http.StatusUnauthorized, "not_admitted", "not logged in: the session or bearer token is missing or invalid",
				"open the login URL printed by isthmus dashboard")
			return
		}
		err := scope.Denied("this route requires access to all namespaces")
		if e.scoped || viewer.View.IsAll() {
			err = e.serve(w, r.WithContext(context.WithValue(r.Context(), viewerKey{}, viewer)))
		}
		if err != nil {
			code := cmp.Or(hint.CodeOf(err), strings.ToLower(status.Code(err).String()))
			refuse(w, statusOf(err), code, status.Convert(err).Message(), hint.Of(err))
		}
	})
}
