package profile

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRegisterServesProfiles(t *testing.T) {
	const gzipMagic = "\x1f\x8b"
	mux := http.NewServeMux()
	Register(mux)
	for path, prefix := range map[string]string{
		"heap":               gzipMagic,
		"profile?seconds=1":  gzipMagic,
		"goroutine?debug=1":  "goroutine profile: total ",
		"goroutine?debug=2":  "goroutine profile: total ", // never the form with arguments
		"cmdline":            `unknown profile "cmdline"`,
		"profile?seconds=61": "a CPU profile of this process must last from 1 to 60 seconds",
		"profile?debug=1":    "the cpu profile has no text form",
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/pprof/"+path, nil))
		if !strings.HasPrefix(w.Body.String(), prefix) {
			t.Errorf("%s: got %.80q, want the prefix %q", path, w.Body, prefix)
		}
	}
}
