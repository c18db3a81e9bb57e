package envoybugs

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/testport"
)

const extensions = "type.googleapis.com/envoy.extensions."

// envoy is a static Envoy with one TCP listener, and nothing of Isthmus in its configuration.
type envoy struct {
	t            *testing.T
	front, admin string
	process      *os.Process
	exited       chan struct{}
}

// config is the part of a bootstrap that differs between tests, as YAML in flow style.
type config struct {
	// front are the fields of the TCP listener besides its address. listeners are further ones.
	front, listeners, clusters string
	// more are further fields of the bootstrap.
	more        string
	descriptors int
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func socket(address string) string {
	host, port, _ := strings.Cut(address, ":")
	return fmt.Sprintf("{socket_address: {address: %s, port_value: %s}}", host, port)
}

func internal(name string) string {
	return "{envoy_internal_address: {server_listener_name: " + name + "}}"
}

func extension(name, message, fields string) string {
	return fmt.Sprintf(`{name: %s, typed_config: {"@type": %s%s, %s}}`, name, extensions, message, fields)
}

func cluster(name, address, fields string) string {
	return fmt.Sprintf("{name: %s, connect_timeout: 20s, load_assignment: {cluster_name: %[1]s, "+
		"endpoints: [{lb_endpoints: [{endpoint: {address: %s}}]}]}, %s}", name, address, fields)
}

func tcpProxy(cluster string) string {
	proxy := extension("tcp", "filters.network.tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, cluster: "+cluster)
	return "default_filter_chain: {filters: [" + proxy + "]}"
}

// httpProxy routes every request with the fields of a route action.
func httpProxy(action string) string {
	return "default_filter_chain: {filters: [" + extension("http", "filters.network.http_connection_manager.v3.HttpConnectionManager",
		"stat_prefix: http, delayed_close_timeout: 0s, upgrade_configs: [{upgrade_type: websocket}], "+
			"http2_protocol_options: {allow_connect: true}, http_filters: ["+extension("router", "filters.http.router.v3.Router", "")+"], "+
			"route_config: {validate_clusters: false, "+
			"virtual_hosts: [{name: all, domains: ['*'], routes: [{match: {prefix: /}, route: {timeout: 0s, "+action+"}}]}]}",
	) + "]}"
}

func start(t *testing.T, c config) *envoy {
	e := &envoy{t: t, front: testport.Reserve(t).String(), admin: testport.Reserve(t).String(), exited: make(chan struct{})}
	bootstrap := fmt.Sprintf("{node: {id: test, cluster: test}, admin: {address: %s}, bootstrap_extensions: [%s], "+
		"static_resources: {listeners: [{name: front, address: %s, %s}, %s], clusters: [%s]}, %s}",
		socket(e.admin), extension("internal", "bootstrap.internal_listener.v3.InternalListener", ""),
		socket(e.front), c.front, c.listeners, c.clusters, c.more)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -c 0 && ulimit -n "$0" && exec "$@"`, fmt.Sprint(cmp.Or(c.descriptors, 1024)),
		cmp.Or(os.Getenv("ISTHMUS_ENVOY"), "../../../.tools/envoy"), "--concurrency", "1", "--disable-hot-restart", "-l", "error",
		"--config-yaml", bootstrap)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	e.process = cmd.Process
	go func() { _ = cmd.Wait(); close(e.exited) }()
	t.Cleanup(func() { <-e.exited })
	e.await("Envoy to start", func() bool { return e.counted("workers_started: 1") })
	return e
}

// counted reports whether Envoy's statistics contain a text.
func (e *envoy) counted(text string) bool {
	response, err := http.Get("http://" + e.admin + "/stats?usedonly")
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	stats, _ := io.ReadAll(response.Body)
	return strings.Contains(string(stats), text)
}

func (e *envoy) await(what string, holds func() bool) {
	e.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if e.crashes(0) || time.Now().After(deadline) {
			e.t.Fatalf("gave up waiting for %s (if Envoy is missing, run make build)", what)
		}
	}
}

// crashes reports whether Envoy has exited, or does so within a time.
func (e *envoy) crashes(within time.Duration) bool {
	select {
	case <-e.exited:
		return true
	case <-time.After(within):
		return false
	}
}

func (e *envoy) dial() *net.TCPConn {
	c := must(net.Dial("tcp", e.front))
	e.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c.(*net.TCPConn)
}

// serve returns the address of a TCP server.
func serve(t *testing.T, handle func(net.Conn)) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { handle(c); _ = c.Close() }()
		}
	}()
	return l.Addr().String()
}
