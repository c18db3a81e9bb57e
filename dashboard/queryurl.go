package dashboard

import (
	"net/http"
	"regexp"
	"strings"
)

// queryEntries maps the pages that replace Prometheus and Jaeger to the API path with which their printed URL ends.
var queryEntries = map[string]string{"query": "/", "traces": "/api/services"}

// queryPrefix splits the path of a query URL into the page, the login token and the API path.
var queryPrefix = regexp.MustCompile(`^/(query|traces)/(token=\w+)(/.*)?$`)

// PageURL turns a login URL into one that opens a page. With openAPIs it is a query URL, whose token is in the path,
// because scripts append API paths to it and a fragment would swallow them.
func PageURL(login, page string, openAPIs bool) string {
	origin, token, _ := strings.Cut(login, "/#")
	if entry, ok := queryEntries[page]; ok && openAPIs {
		return origin + "/" + page + "/" + token + entry
	}
	return origin + "/" + page + "#" + token
}

// withQueryURLs redirects a browser from a query URL to the login URL, and serves other requests without the prefix.
// It only passes the token on: the prefix grants nothing, and keeps working after the token is used or has expired.
func withQueryURLs(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		parts := queryPrefix.FindStringSubmatch(r.URL.Path)
		if parts == nil {
			next.ServeHTTP(w, r)
			return
		}
		page, token, path := parts[1], parts[2], "/"+strings.TrimLeft(parts[3], "/")
		if (path == "/" || path == queryEntries[page]) && strings.Contains(r.Header.Get("Accept"), "text/html") {
			http.Redirect(w, r, "/"+page+"#"+token, http.StatusSeeOther)
			return
		}
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = path, strings.TrimPrefix(r.URL.RawPath, "/"+page+"/"+token)
		next.ServeHTTP(w, r)
	})
}
