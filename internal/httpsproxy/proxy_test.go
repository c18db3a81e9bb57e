package httpsproxy

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The proxy of this test connects to nothing; it echoes.
func TestThroughProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
		if _, password, _ := r.BasicAuth(); password != "s3cr@t" || r.Method != http.MethodConnect || r.Host != "gw.example.com:15443" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.0 200 Connection established\r\n\r\n")
		_, _ = io.Copy(conn, conn)
	}))
	defer proxy.Close()
	address := proxy.Listener.Addr().String()
	for _, c := range []struct{ name, proxy, noProxy, want string }{
		{"with a password", "http://me:s3cr%40t@" + address, "", ""},
		{"wrong password", "http://me:hunter2@" + address, "", "407 Proxy Authentication Required"},
		{"unsupported scheme", "socks5://" + address, "", "use http or https"},
		{"unset", "", "", ErrNoProxy.Error()},
		{"exempt by name", "http://" + address, ".example.com", ErrNoProxy.Error()},
		{"exempt by address", "http://" + address, "192.0.2.0/24", ErrNoProxy.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			for name, value := range map[string]string{"HTTPS_PROXY": c.proxy, "NO_PROXY": c.noProxy} {
				t.Setenv(name, value)
				t.Setenv(strings.ToLower(name), value)
			}
			conn, err := ThroughProxy(t.Context(), "gw.example.com:15443", "192.0.2.10:15443")
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
					t.Fatalf("got %v, want %q and no password", err, c.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			echo := make([]byte, 5)
			_, written := io.WriteString(conn, "hello")
			if _, read := io.ReadFull(conn, echo); errors.Join(written, read) != nil || string(echo) != "hello" {
				t.Errorf("got %q, %v, %v", echo, written, read)
			}
		})
	}
}
