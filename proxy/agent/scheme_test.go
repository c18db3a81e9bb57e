package agent

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/proxytest"
	"isthmus.dev/isthmus/xds"
)

func TestInboundTLSIsNotAnnouncedAsHTTPS(t *testing.T) {
	t.Parallel()
	const header = "X-Forwarded-Proto"
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), app: filepath.Join(dir, "app"), appPort: 1}
	app := proxytest.Must(net.Listen("unix", s.app))(t)
	t.Cleanup(func() { _ = app.Close() })
	go func() {
		_ = http.Serve(app, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get(header)) }))
	}()
	inbound, cp := filepath.Join(dir, "inbound"), newControlPlane(t, dir)
	listener := proxytest.Must(xds.New(mesh.InboundListener, s.listener(mesh.InboundListener, inbound, true)))(t)
	cp.set(s.state(t).Apply(xds.ListenerType, []xds.Resource{listener}, nil))
	start(t, dir, filepath.Join(dir, "state", "server"), cp.token(time.Minute), nil)
	eventually(t, "the first response", answers(s.plain, "/app", "200 http"))

	for _, c := range []struct{ why, socket, sent, want string }{
		{"a client of a headless Service", inbound, "", "http"},
		{"a gateway that has terminated HTTPS", inbound, "https", "https"},
		{"any other listener with TLS", s.secure, "", "https"},
	} {
		transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
			return tls.Dial("unix", c.socket, &tls.Config{InsecureSkipVerify: true})
		}}
		request := proxytest.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://test/app", nil))(t)
		if c.sent != "" {
			request.Header.Set(header, c.sent)
		}
		response := proxytest.Must(transport.RoundTrip(request))(t)
		if got := proxytest.Must(io.ReadAll(response.Body))(t); string(got) != c.want {
			t.Errorf("%s: the application sees %q, want %q", c.why, got, c.want)
		}
		_ = response.Body.Close()
	}
}
