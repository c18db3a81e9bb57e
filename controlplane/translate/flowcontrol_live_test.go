package translate_test

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// zeros is an endless body that counts what is read from it.
type zeros struct{ atomic.Int64 }

func (z *zeros) Read(p []byte) (int, error) {
	clear(p)
	z.Add(int64(len(p)))
	return len(p), nil
}

// awaitStall waits until more than since has been read and reading has stopped, and returns the additional bytes.
func (z *zeros) awaitStall(since int64) int64 {
	for last := since; last == since || last != z.Load(); time.Sleep(300 * time.Millisecond) {
		last = z.Load()
	}
	return z.Load() - since
}

// bulkMesh serves an application in west to a sidecar and an ingress gateway in east. The application never reads the
// body of /stall, and breaks off the response to /broken. For /N it reads the body and sends N bytes of source.
func bulkMesh(l *lab, source *zeros) (entries map[string]string) {
	app := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/stall":
			<-l.t.Context().Done()
		case "/broken":
			_ = http.NewResponseController(w).EnableFullDuplex()
			_ = http.NewResponseController(w).Flush()
			_, _ = io.Copy(io.Discard, r.Body)
			panic(http.ErrAbortHandler)
		default:
			size, _ := strconv.ParseInt(r.URL.Path[1:], 10, 64)
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = io.CopyN(w, source, size)
		}
	})}
	l.apps = map[uint32]string{httpPort: serveHTTP(l.t, app)}
	west, east, port := l.cluster("west", podIP(1)), l.cluster("east"), freePort(l.t)
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	east.Config.Rules = compiled(l.t, plainSite(port,
		"{route: [{destination: {host: reviews.shop.svc.clusterset.local, port: {number: 8080}}}]}"))
	l.server(west, 0)
	l.gateway(west)
	sidecar := l.client(east)[translate.RouteName(reviews.ClusterSetHost(), 8080)]
	l.door(east, nil)
	return map[string]string{"client": sidecar, "ingress": loopback(port)}
}

// transfer uploads and downloads so many bytes in one request.
func transfer(c *http.Client, addr string, up, down int64) error {
	response, err := c.Post(fmt.Sprintf("http://%s/%d", addr, down), "", io.LimitReader(&zeros{}, up))
	if err != nil {
		return err
	}
	n, err := io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK || n != down {
		err = errors.Join(fmt.Errorf("%s with %d of %d bytes", response.Status, n, down), err)
	}
	return cmp.Or(err, response.Body.Close())
}

func TestStalledStreamsDelayNoOther(t *testing.T) {
	const stalled, maxBuffered = 20, 32 << 20 // the limit includes the kernel's socket buffers
	source := &zeros{}
	for entry, addr := range bulkMesh(newLab(t), source) {
		for _, path := range []string{"/stall", "/10000000000"} {
			t.Run(entry+path, func(t *testing.T) {
				// With HTTP/2, the streams share the first hop's connection too.
				transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
				transport.Protocols.SetUnencryptedHTTP2(true)
				before := source.Load()
				for range stalled {
					request, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+addr+path, nil)
					if path == "/stall" {
						request.Body = io.NopCloser(source)
					}
					go func() { _, _ = transport.RoundTrip(request) }()
				}
				if each := source.awaitStall(before) / stalled; each > maxBuffered {
					t.Errorf("each stalled stream buffers %d bytes, want at most %d", each, maxBuffered)
				}
				client := &http.Client{Transport: transport, Timeout: 30 * time.Second}
				if err := transfer(client, addr, 30<<20, 30<<20); err != nil {
					t.Errorf("another request: %v", err)
				}
			})
		}
	}
}

// Envoy has one timer for delaying a close and for giving up on a slow reader. It must never fire.
func TestClosesAreNotDelayed(t *testing.T) {
	l, source := newLab(t), &zeros{}
	for entry, addr := range bulkMesh(l, source) {
		broken := dialTCP(t, addr)
		_, _ = io.WriteString(broken, requestText("POST /broken", "reviews", "Content-Length: 1"))
		response, err := http.ReadResponse(bufio.NewReader(broken), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(broken, "x") // the application now breaks off
		if _, err := io.ReadAll(response.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%s: a broken response ended with %v, want a close", entry, err)
		}
		if n := l.proxies[entry].stat(t, "downstream_cx_delayed_close_timeout"); n > 0 {
			t.Errorf("%s: the close waited for Envoy's timer", entry)
		}
	}
}

func TestPausedReaderGetsWholeResponse(t *testing.T) {
	conns := map[net.Conn]int64{}
	for _, addr := range bulkMesh(newLab(t), &zeros{}) {
		// One of these sizes ends in Envoy's buffer, after the kernel's are full.
		for size := int64(1 << 20); size <= 8<<20; size += 1 << 19 {
			c := dialTCP(t, addr)
			_, _ = io.WriteString(c, rawGet(fmt.Sprint("/", size), "Connection: close"))
			conns[c] = size
		}
	}
	time.Sleep(10 * time.Second) // longer than any of the proxies' timers
	for c, size := range conns {
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, response.Body); n != size || err != nil {
			t.Errorf("got %d of %d bytes (%v)", n, size, err)
		}
		_ = c.Close()
	}
}

func TestStalledMirrorDelaysNoRequest(t *testing.T) {
	l, port, copies := newLab(t), freePort(t), make(chan int64, 8)
	serve := func(h http.HandlerFunc) string { return serveHTTP(t, &http.Server{Handler: h}) }
	l.apps = map[uint32]string{httpPort: serve(echoHeaders), bossPort: serve(func(_ http.ResponseWriter, r *http.Request) {
		if r.ContentLength < 0 {
			<-t.Context().Done()
			return
		}
		n, _ := io.Copy(io.Discard, r.Body)
		copies <- n
	})}
	east, route := l.cluster("east", podIP(1)), "{mirror: {host: payroll}, "+toReviews+"}"
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost(), payroll.LocalHost()})
	east.Config.Rules = compiled(t, plainSite(port, route)+
		shopObject("VirtualService", "mesh", "{hosts: [reviews], http: ["+route+"]}"))
	l.server(east, 0)
	sidecar := l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)]
	l.door(east, nil)
	client := &http.Client{Timeout: 30 * time.Second}
	for _, addr := range []string{sidecar, loopback(port)} {
		if err := transfer(client, addr, 100<<20, 0); err != nil {
			t.Fatalf("an upload to %s whose mirror does not read: %v", addr, err)
		}
		const size = 10 << 20
		rawRequest(t, addr, requestText("POST /", "reviews", fmt.Sprint("Content-Length: ", size))+strings.Repeat("x", size))
		select {
		case n := <-copies:
			if n != size {
				t.Errorf("a mirror that reads got %d of %d bytes", n, size)
			}
		case <-time.After(time.Minute):
			t.Error("a mirror that reads got no request")
		}
	}
}
