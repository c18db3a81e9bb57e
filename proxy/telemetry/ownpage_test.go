package telemetry

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"isthmus.dev/isthmus/proxy/proxytest"
)

// TestOwnPage: the application's metrics are on the proxy's page; one that is slow, broken or endless takes nothing from the rest.
func TestOwnPage(t *testing.T) {
	for _, test := range []struct {
		why    string
		answer http.HandlerFunc
		want   string
	}{
		{"a page", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "# TYPE jobs gauge\njobs{path=%q} 3\n# TYPE taken gauge\ntaken 1\n", r.URL.Path)
		}, `jobs{path="/stats"} 3`},
		{"an error", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "jobs 3", http.StatusInternalServerError) }, ""},
		{"no end", func(w http.ResponseWriter, r *http.Request) {
			for r.Context().Err() == nil {
				if _, err := fmt.Fprintln(w, strings.Repeat("jobs 3\n", 1000)); err != nil {
					return
				}
			}
		}, ""},
		{"nothing, for ever", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, ""},
	} {
		server := httptest.NewServer(test.answer)
		address := netip.MustParseAddrPort(server.Listener.Addr().String())
		application := ApplicationPage{Port: address.Port(), Path: "/stats"}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		var page strings.Builder
		if err := addApplication(&page, application.fetch(ctx), map[string]bool{"taken": true}); (err == nil) != (test.want != "") {
			t.Errorf("%s: error %v", test.why, err)
		}
		cancel()
		server.Close()
		up := 0
		if test.want != "" {
			up = 1
		}
		if got := page.String(); !strings.Contains(got, test.want) || strings.Contains(got, "taken") || !strings.Contains(got, fmt.Sprintf("isthmus_agent_application_up %d\n", up)) {
			t.Errorf("%s: the page has\n%s\nwant %q, and up %d", test.why, got, test.want, up)
		}
		if _, err := promlint.New(strings.NewReader(page.String())).Lint(); err != nil {
			t.Errorf("%s: Prometheus cannot read it: %v", test.why, err)
		}
	}
	for why, page := range map[string]ApplicationPage{"the proxy's own": {Port: 15020}, "a path alone": {Path: "/x"}, "a path of another form": {Port: 80, Path: "x"}} {
		if ValidatePage(page, ":15020") == nil {
			t.Errorf("%s: %+v is taken", why, page)
		}
	}
}

func TestApplicationMetricsOverTLSAtThePodAddress(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "jobs 3") }))
	server.Listener.Close()
	server.Listener = proxytest.Must(net.Listen("tcp", "127.0.0.2:0"))(t)
	server.StartTLS()
	defer server.Close()
	application := ApplicationPage{Port: netip.MustParseAddrPort(server.Listener.Addr().String()).Port(), TLS: true}
	var page strings.Builder
	scrape := context.WithValue(t.Context(), http.LocalAddrContextKey, server.Listener.Addr())
	if err := addApplication(&page, application.fetch(scrape), nil); err != nil || !strings.Contains(page.String(), "jobs 3") {
		t.Errorf("got %q, %v", page.String(), err)
	}
}
