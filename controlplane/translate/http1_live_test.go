package translate_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestLengthWithChunksIsAcceptedOnlyInResponses(t *testing.T) {
	parallel(t)
	const both = "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nwhole\r\n0\r\n\r\n"
	var posts atomic.Int32
	paths := bothPaths(t, "{"+toReviews+"}", func(string) string { return "" }, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			posts.Add(1)
		}
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n"+both)
			_ = c.Close()
		}
	})
	got := exchanged(t, paths["sidecars"], requestText("GET /", "a"))
	if !strings.HasPrefix(got, "HTTP/1.1 200 ") || !strings.Contains(got, "whole") || strings.Contains(got, "content-length") {
		t.Errorf("got %q, want the chunks without the length", got)
	}
	for name, address := range paths {
		if got := exchanged(t, address, "POST / HTTP/1.1\r\nHost: a\r\n"+both); !strings.HasPrefix(got, "HTTP/1.1 400 ") {
			t.Errorf("%s: a request with both got %q, want 400", name, got)
		}
	}
	if n := posts.Load(); n > 0 {
		t.Errorf("%d ambiguous requests reached the application", n)
	}
}
