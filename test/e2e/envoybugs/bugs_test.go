//go:build long

// Package envoybugs reproduces, in static Envoys, the bugs that Isthmus works around. docs/design/workarounds.md says what
// to delete when one is gone.
package envoybugs

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/testport"
)

// TestEnvoyStillHasBugs fails when an Envoy no longer needs a workaround.
func TestEnvoyStillHasBugs(t *testing.T) {
	for name, present := range map[string]func(*testing.T) bool{
		"fin-during-inspection": losesBytesBeforeFIN,
		"inspector-parser":      inspectorClosesLongLines,
		"internal-reset":        truncatesBehindInternalListener,
		"close-notify":          losesCloseNotify,
		"tls-truncation":        acceptsTruncatedTLS,
		"websocket-close":       resetsClosedWebSockets,
		"early-response":        truncatesEarlyResponse,
		"priority-crash":        crashesOnLostPriority,
		"descriptor-crash":      crashesWithoutDescriptors,
	} {
		t.Run(name, func(t *testing.T) {
			if !present(t) {
				t.Errorf("this Envoy does not have the bug %s: see docs/design/workarounds.md for what can be deleted", name)
			}
		})
	}
}

// inspecting starts an Envoy with the HTTP inspector, in front of a server that notes whether it gets a byte.
func inspecting(t *testing.T) (*envoy, *atomic.Bool) {
	received := &atomic.Bool{}
	server := serve(t, func(c net.Conn) {
		n, _ := c.Read(make([]byte, 1))
		received.Store(n > 0)
	})
	inspector := extension("inspector", "filters.listener.http_inspector.v3.HttpInspector", "")
	return start(t, config{
		front:    "listener_filters_timeout: 0s, listener_filters: [" + inspector + "], " + tcpProxy("server"),
		clusters: cluster("server", socket(server), ""),
	}), received
}

// losesBytesBeforeFIN reproduces https://github.com/envoyproxy/envoy/issues/38765, which keeps the relay, the detection in the
// agent and the delayed FIN. ListenerFilterBufferImpl::onFileEvent closes the socket on the event Closed before it looks at the
// bytes. With these changes, the network filters would read the bytes and the FIN in order:
//
//  1. On Closed, peek first, and close only if no byte is waiting.
//  2. Give the bytes to the listener filters as usual.
//  3. If a filter then wants more, none can come. Continue as after a timeout where continue_on_listener_filters_timeout is set,
//     and close otherwise.
func losesBytesBeforeFIN(t *testing.T) bool {
	e, received := inspecting(t)
	c := e.dial()
	e.await("the connection", func() bool { return e.counted("downstream_pre_cx_active: 1") })
	_ = e.process.Signal(syscall.SIGSTOP) // so that it sees the bytes and the FIN together
	e.await("Envoy to stop", func() bool {
		return strings.Contains(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", e.process.Pid)))), ") T ")
	})
	must(io.WriteString(c, "\x00no HTTP\n"))
	_ = c.CloseWrite()
	_ = e.process.Signal(syscall.SIGCONT)
	_, _ = io.Copy(io.Discard, c)
	return !received.Load()
}

func inspectorClosesLongLines(t *testing.T) bool {
	e, received := inspecting(t)
	c := e.dial()
	_, _ = io.WriteString(c, strings.Repeat("word", 20<<10))
	_, _ = io.Copy(io.Discard, c)
	return !received.Load()
}

func truncatesBehindInternalListener(t *testing.T) bool {
	const size = 16 << 20
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) }))
	t.Cleanup(server.Close)
	e := start(t, config{
		front: tcpProxy("inner"), listeners: "{name: inner, internal_listener: {}, " + httpProxy("cluster: server") + "}",
		clusters: cluster("inner", internal("inner"), "") + "," + cluster("server", socket(server.Listener.Addr().String()), ""),
	})
	for range 20 {
		c := e.dial()
		must(io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"))
		if n, _ := io.Copy(io.Discard, c); n < size {
			return true
		}
	}
	return false
}

// TLS writes to an internal listener, whose buffer of 1 MiB these uploads fill exactly.
func losesCloseNotify(t *testing.T) bool {
	certified := httptest.NewTLSServer(nil)
	t.Cleanup(certified.Close)
	const size = 1_048_000
	closed := make(chan bool, 1)
	server := serve(t, func(c net.Conn) {
		secure := tls.Server(c, certified.TLS)
		n, _ := io.CopyN(io.Discard, secure, size)
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
		_, err := secure.Read(make([]byte, 1))
		closed <- n < size || !os.IsTimeout(err)
	})
	e := start(t, config{
		front: tcpProxy("inner"), listeners: "{name: inner, internal_listener: {}, " + tcpProxy("server") + "}",
		clusters: cluster("server", socket(server), "") + "," +
			cluster("inner", internal("inner"), "transport_socket: "+extension("tls", "transport_sockets.tls.v3.UpstreamTlsContext", "")),
	})
	for range 50 {
		c := e.dial()
		must(c.Write(make([]byte, size)))
		_ = c.CloseWrite()
		if !<-closed {
			return true
		}
	}
	return false
}

// The server's TCP connection ends without a close_notify, as when a gateway on the path exits.
func acceptsTruncatedTLS(t *testing.T) bool {
	certified := httptest.NewTLSServer(nil)
	t.Cleanup(certified.Close)
	server := serve(t, func(c net.Conn) { _, _ = io.WriteString(tls.Server(c, certified.TLS), "part") })
	secure := "transport_socket: " + extension("tls", "transport_sockets.tls.v3.UpstreamTlsContext", "")
	e := start(t, config{front: tcpProxy("server"), clusters: cluster("server", socket(server), secure)})
	text, err := io.ReadAll(e.dial())
	return err == nil && string(text) == "part"
}

// http2 is the field of a cluster that uses HTTP/2.
const http2 = `typed_extension_protocol_options: {envoy.extensions.upstreams.http.v3.HttpProtocolOptions: {"@type": ` + extensions +
	"upstreams.http.v3.HttpProtocolOptions, explicit_http_config: {http2_protocol_options: {allow_connect: true}}}}"

func resetsClosedWebSockets(t *testing.T) bool {
	server := serve(t, func(c net.Conn) {
		_, _ = http.ReadRequest(bufio.NewReader(c))
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = c.Read(make([]byte, 1))
	})
	second := socket(testport.Reserve(t).String())
	e := start(t, config{
		front: httpProxy("cluster: second"), listeners: "{name: second, address: " + second + ", " + httpProxy("cluster: server") + "}",
		clusters: cluster("server", socket(server), "") + "," + cluster("second", second, http2),
	})
	c := e.dial()
	must(io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"))
	if status := must(bufio.NewReader(c).ReadString('\n')); !strings.Contains(status, " 101 ") {
		t.Fatalf("the upgrade got %s", status)
	}
	must(io.WriteString(c, "x")) // the server closes when it has read this
	_, _ = io.Copy(io.Discard, c)
	e.await("the stream to end", func() bool { return e.counted("cluster.second.upstream_rq_active: 0") })
	return e.counted("cluster.second.http2.rx_reset: 1")
}

// The response is complete before the request is, and is larger than the client's window.
func truncatesEarlyResponse(t *testing.T) bool {
	const size = 256 << 10
	var plainHTTP2 http.Protocols
	plainHTTP2.SetUnencryptedHTTP2(true)
	respond := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) }
	server := httptest.NewUnstartedServer(http.HandlerFunc(respond))
	server.Config.Protocols = &plainHTTP2
	server.Start()
	t.Cleanup(server.Close)
	e := start(t, config{front: httpProxy("cluster: server"), clusters: cluster("server", socket(server.Listener.Addr().String()), http2)})
	client := &http.Transport{Protocols: &plainHTTP2, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: size / 4}}
	defer client.CloseIdleConnections()
	download := func(body io.Reader) int64 {
		response := must(client.RoundTrip(must(http.NewRequest(http.MethodPost, "http://"+e.front, body))))
		e.await("the response to end", func() bool { return e.counted("cluster.server.upstream_rq_active: 0") })
		n, _ := io.Copy(io.Discard, response.Body)
		return n
	}
	if n := download(nil); n != size {
		t.Fatalf("a complete request got %d of %d bytes", n, size)
	}
	unfinished, writer := io.Pipe()
	defer writer.Close()
	return download(unfinished) < size
}

// A request fails over to the third priority, and is retried after its cluster has been rebuilt with one.
func crashesOnLostPriority(t *testing.T) bool {
	dir, waiting, release := t.TempDir(), atomic.Bool{}, make(chan struct{})
	var groups []string
	for priority := range 3 {
		server := serve(t, func(c net.Conn) {
			_, _ = http.ReadRequest(bufio.NewReader(c))
			if priority == 2 {
				waiting.Store(true)
				<-release
			}
			_, _ = io.WriteString(c, "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		})
		groups = append(groups, fmt.Sprintf("{priority: %d, lb_endpoints: [{endpoint: {address: %s}}]}", priority, socket(server)))
	}
	publish := func(groups []string) {
		text := `{resources: [{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: server, connect_timeout: 20s, ` +
			"load_assignment: {cluster_name: server, endpoints: [" + strings.Join(groups, ",") + "]}}]}"
		must(0, os.WriteFile(filepath.Join(dir, "new"), []byte(text), 0o600))
		must(0, os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "clusters.yaml")))
	}
	publish(groups)
	previous := extension("previous", "retry.priority.previous_priorities.v3.PreviousPrioritiesConfig", "update_frequency: 2")
	e := start(t, config{
		front: httpProxy("cluster: server, retry_policy: {retry_on: 5xx, num_retries: 7, retry_priority: " + previous + "}"),
		more:  "dynamic_resources: {cds_config: {path_config_source: {path: " + dir + "/clusters.yaml}}}",
	})
	must(io.WriteString(e.dial(), "GET / HTTP/1.1\r\nHost: a\r\n\r\n"))
	e.await("the failover", waiting.Load)
	publish(groups[:1])
	e.await("the new cluster", func() bool { return e.counted("cds.update_success: 2") })
	close(release)
	return e.crashes(30 * time.Second)
}

func crashesWithoutDescriptors(t *testing.T) bool {
	server := serve(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	// Each connection takes two descriptors, so one of these limits leaves none for the upstream connection.
	for _, limit := range []int{64, 65} {
		e := start(t, config{front: tcpProxy("server"), clusters: cluster("server", socket(server), ""), descriptors: limit})
		for range limit {
			if c, err := net.Dial("tcp", e.front); err == nil {
				t.Cleanup(func() { _ = c.Close() })
			}
			if e.crashes(100 * time.Millisecond) {
				return true
			}
		}
	}
	return false
}
