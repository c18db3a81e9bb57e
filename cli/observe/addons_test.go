package observe

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// podAt is a cluster whose only pod listens at an address.
type podAt string

func (podAt) FindPod(context.Context, string, string, int) (string, string, error) {
	return "monitoring", "jaeger", nil
}

func (p podAt) DialPod(context.Context, string, string, int) (net.Conn, error) {
	return net.Dial("tcp", string(p))
}

func TestJaegerPodURLServesScriptsAndBrowsers(t *testing.T) {
	pod := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) }))
	defer pod.Close()
	for accept, want := range map[string]string{"*/*": "/api/services", "text/html,*/*": "/"} {
		request, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		request.Header.Set("Accept", accept)
		addon{name: "jaeger"}.forward(podAt(pod.Listener.Addr().String()), "").ServeHTTP(response, request)
		if got := response.Body.String(); got != want {
			t.Errorf("Accept %s reached %q, want %s", accept, got, want)
		}
	}
}
