//go:build integration

package dashboard

import (
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpenQueryAPIsLeaveThePagesBehindTheLogin(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "m")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	metrics := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTeapot)
	})}}
	metrics.Start()
	defer metrics.Close()
	for _, open := range []bool{false, true} {
		s := New(Config{Admin: statusOnly{socket: socket}, OpenQueryAPIs: open})
		defer s.Close()
		for path, want := range map[string]bool{"/api/v1/query": open, "/api/services": open, "/metrics": open, api + "services": false} {
			response := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil))
			if forwarded := response.Code == http.StatusTeapot; forwarded != want || path == api+"services" && response.Code < 400 {
				t.Errorf("open %t: %s gave %d", open, path, response.Code)
			}
		}
	}
}

func TestQueryURLServesScriptsAndLogsOneBrowserIn(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "m")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	metrics := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Requested", r.RequestURI)
	})}}
	metrics.Start()
	defer metrics.Close()
	s := New(Config{Admin: statusOnly{socket: socket}, OpenQueryAPIs: true})
	defer s.Close()
	send := func(method, url, accept, body string) *httptest.ResponseRecorder {
		request, response := httptest.NewRequest(method, url, strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Accept", accept)
		s.http.Handler.ServeHTTP(response, request)
		return response
	}
	for _, c := range []struct{ page, appended, want string }{
		{"query", "api/v1/query?query=1", "/api/v1/query?query=1"},
		{"query", "/metrics", "/metrics"},
		{"traces", "", "/api/services"},
		{"traces", "/a%2Fb/operations", "/api/services/a%2Fb/operations"},
	} {
		printed := PageURL(s.URL("127.0.0.1"), c.page, true)
		for _, login := range []int{http.StatusOK, http.StatusForbidden} {
			if got := send(http.MethodGet, printed+c.appended, "*/*", "").Header().Get("Requested"); got != c.want {
				t.Errorf("%s%s reached %q, want %s", printed, c.appended, got, c.want)
			}
			data := strings.TrimSuffix(printed, queryEntries[c.page]) + api + "services"
			if got := send(http.MethodGet, data, "*/*", "").Code; got != http.StatusUnauthorized && got != http.StatusForbidden {
				t.Errorf("%s gave %d without a login", data, got)
			}
			page, token, _ := strings.Cut(send(http.MethodGet, printed, "text/html,*/*", "").Header().Get("Location"), "#token=")
			if got := send(http.MethodPost, "http://127.0.0.1/login", "*/*", `{"token":"`+token+`"}`).Code; page != "/"+c.page || got != login {
				t.Errorf("%s led a browser to %q, and its login gave %d, want %d", printed, page, got, login)
			}
		}
	}
}
