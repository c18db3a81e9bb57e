package dashboard

import (
	"net/http"
	"net/url"
	"strings"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/exit"
)

// longestForm limits the body of a request to the Prometheus API, in bytes.
const longestForm = 64 << 10

// scopePrometheus limits the Prometheus API to the viewer's namespaces. It forwards a new request that has only the
// parameters that it has checked.
func scopePrometheus(next func(http.ResponseWriter, *http.Request) error) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		allowed := viewerOf(r).View
		if allowed.IsAll() {
			return next(w, r)
		}
		r.Body = http.MaxBytesReader(w, r.Body, longestForm)
		if err := r.ParseForm(); err != nil {
			return exit.Usagef("invalid request: %v", err)
		}
		form, err := scopedForm(allowed, strings.TrimPrefix(r.URL.Path, prometheusAPI), r.Form)
		if err != nil {
			return err
		}
		target := url.URL{Path: r.URL.Path, RawQuery: form.Encode()}
		checked, err := http.NewRequestWithContext(r.Context(), http.MethodGet, target.String(), nil)
		if err != nil {
			return err
		}
		return next(w, checked)
	}
}

func scopedForm(allowed scope.Scope, path string, form url.Values) (url.Values, error) {
	out := url.Values{}
	for _, name := range []string{"time", "start", "end", "step", "timeout", "limit", "metric"} {
		if form.Has(name) {
			out.Set(name, form.Get(name))
		}
	}
	parameter, expressions := "match[]", form["match[]"]
	switch parts := strings.Split(path, "/"); {
	case path == "metadata" || path == "status/buildinfo":
		return out, nil
	case path == "query" || path == "query_range":
		parameter, expressions = "query", []string{form.Get("query")}
	case path == "series" || path == "labels" || len(parts) == 3 && parts[0] == "label" && parts[2] == "values":
		if len(expressions) == 0 {
			expressions = []string{`{__name__=~".+"}`}
		}
	default:
		return nil, scope.Denied("this route requires access to all namespaces")
	}
	for _, expression := range expressions {
		limited, err := allowed.PromQL(expression)
		if err != nil {
			return nil, err
		}
		out.Add(parameter, limited)
	}
	return out, nil
}
