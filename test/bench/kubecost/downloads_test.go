package kubecost

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	slowDownloads = 150
	// Each download is read at this many bytes per second, for slowSeconds.
	slowRate, slowSeconds = 100_000, 30
)

// downloads measures the most memory that a client's sidecar holds while its application reads endless responses slowly.
func (t trial) downloads() {
	c := t.east
	client, files := pod{namespace: "front", app: "client", name: "client", ip: c.ip(10)}, pathService(c, "files", 5, 1)
	files.pods[0].labels = nil // both pods are in the default network
	c.store(t.B, append(c.objects(files), namespace(files.namespace))...)
	t.mesh.controlPlane(t.B, c)
	t.mesh.scope(t.B, c, client.namespace, []string{files.host()})
	t.mesh.sidecar(t.B, c, files.pods[0])
	sidecar := t.mesh.sidecar(t.B, c, client).family()
	t.serveEndlessly(files.pods[0])

	from := caller{t.B, client, fmt.Sprint(files.vip, ":", declaredHTTP), files.host()}
	await(t.B, "a request through both sidecars", from.once(from.request))
	var bodies []io.Reader
	for range slowDownloads {
		conn, err := client.dial("tcp", from.address)
		check(t.B, err)
		defer conn.Close()
		check(t.B, conn.SetDeadline(time.Now().Add(patience)))
		_, err = fmt.Fprintf(conn, "GET /endless HTTP/1.1\r\nHost: %s\r\n\r\n", from.host)
		check(t.B, err)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		check(t.B, err)
		bodies = append(bodies, response.Body)
	}
	most, buffer, seconds := 0.0, make([]byte, slowRate), time.Tick(time.Second)
	for range slowSeconds {
		for i, body := range bodies {
			if _, err := io.ReadFull(body, buffer); err != nil {
				t.Fatalf("download %d ended: %v", i, err)
			}
		}
		<-seconds
		most = max(most, sidecar.mib(t.B, "RssAnon"))
	}
	t.record(most, "downloads: %d slow ones, local: client sidecar's private MiB", slowDownloads)
}

// serveEndlessly denies requests that did not pass both sidecars. A response to /endless lasts until its client closes.
func (t trial) serveEndlessly(p pod) {
	listener, err := inside(p, func() (net.Listener, error) { return net.Listen("tcp4", fmt.Sprint(":", declaredHTTP)) })
	check(t.B, err)
	chunk := make([]byte, 64<<10)
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Forwarded-Client-Cert") == "" {
			http.Error(w, "the request had no mTLS", http.StatusForbidden)
			return
		}
		for r.URL.Path == "/endless" {
			if _, err := w.Write(chunk); err != nil {
				return
			}
		}
	})}
	background(t.B, func() { _ = server.Serve(listener) }) // until it is closed
	t.Cleanup(func() { _ = server.Close() })
}
