//go:build integration

package dashboard

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"isthmus.dev/isthmus/dashboard/auth"
)

func TestCookieIsSecureBehindHTTPS(t *testing.T) {
	for _, tt := range []struct {
		reason, external, host string
		want                   bool
	}{
		{"through an https proxy", "https://mesh.example.com", "mesh.example.com", true},
		{"through an http proxy", "http://mesh.example.com", "mesh.example.com", false},
		{"directly, although there is an https proxy", "https://mesh.example.com", "127.0.0.1:8080", false},
	} {
		outside, err := auth.ParseOutside(tt.external)
		if err != nil {
			t.Fatal(err)
		}
		s, w := New(Config{Outside: outside}), httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://"+tt.host+"/login", strings.NewReader(`{"token":"`+s.door.Token()+`"}`)))
		if cookies := w.Result().Cookies(); len(cookies) != 1 || cookies[0].Secure != tt.want {
			t.Errorf("%s: cookies %v, want one with Secure: %v", tt.reason, cookies, tt.want)
		}
	}
}
