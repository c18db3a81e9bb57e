//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"
)

// The servers of TestProtocols share one pod in west. A Service declares the protocol of ports 80xx, and declares none for
// ports 81xx. No Service names ports 82xx. No port is in two groups, because a declaration would affect detection.

// protocolsNginx responds with the protocol and path that it received. It passes WebSockets on to a Unix socket.
const protocolsNginx = `daemon off;
master_process off;
pid DIR/pid;
error_log stderr;
events {}
http {
  log_format paths '$server_port $uri';
  access_log DIR/access.log paths;
  client_body_temp_path DIR/a; proxy_temp_path DIR/b; fastcgi_temp_path DIR/c; uwsgi_temp_path DIR/d; scgi_temp_path DIR/e;
  server {
    listen 8000; listen 8100; listen 8110; listen 8111; listen 8200; listen 8210;
    location / { return 200 '$server_protocol $uri'; }
    location /fail { return 500 'failed'; }
    location /chat {
      proxy_pass http://unix:DIR/ws;
      proxy_http_version 1.1;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection upgrade;
    }
  }
  server {
    listen 8001 http2; listen 8101 http2; listen 8201 http2;
    return 200 '$server_protocol $uri';
  }
  server {
    listen 8002 ssl http2; listen 8003 ssl http2; listen 8102 ssl http2; listen 8202 ssl http2;
    ssl_certificate DIR/cert.pem;
    ssl_certificate_key DIR/key.pem;
    return 200 '$server_protocol $scheme';
  }
}
`

// protocolsGreeter speaks first on each port in its arguments, and then closes the connection.
const protocolsGreeter = `import socketserver, sys, threading
class Greeter(socketserver.BaseRequestHandler):
    def handle(self): self.request.sendall(b"220 ready\r\n")
for port in sys.argv[1:]:
    threading.Thread(target=socketserver.TCPServer(("", int(port)), Greeter).serve_forever).start()`

// protocolsServers starts all servers. The role in the environment makes the test binary a grpc-go server.
const protocolsServers = `dir=$1 nginx=$2 redis=$3 self=$4 greeter=$5
"$nginx" -c "$dir/nginx.conf" -p "$dir" &
python3 -IS -c "$greeter" 8004 8104 8204 &
for port in 8005 8006 8105; do "$self" ":$port" & done
for port in 8007 8107; do
  LD_LIBRARY_PATH=$redis "$redis/redis-server" --port $port --protected-mode no --save '' --dir "$dir" --loglevel warning &
done
echo started
wait`

// protocolClient is a client of one protocol, and its output when the server received that protocol.
type protocolClient struct {
	call func(p clientPod, t *testing.T, address string) (string, error)
	want string
}

func curlClient(scheme, want string, flags ...string) protocolClient {
	return protocolClient{func(p clientPod, t *testing.T, address string) (string, error) {
		return p.curl(t, append([]string{scheme + "://" + address + "/page"}, flags...)...)
	}, want}
}

func textClient(send, want string) protocolClient {
	return protocolClient{func(p clientPod, t *testing.T, address string) (string, error) { return p.converse(t, address, send) }, want}
}

var (
	http1Client    = curlClient("http", "HTTP/1.1 /page")
	h2cClient      = curlClient("http", "HTTP/2.0 /page", "--http2-prior-knowledge")
	tlsHTTP1Client = curlClient("https", "HTTP/1.1 https", "--insecure", "--http1.1")
	tlsHTTP2Client = curlClient("https", "HTTP/2.0 https", "--insecure", "--http2")
	silentClient   = textClient("", "220 ready\r\n")
	redisClient    = textClient("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$4\r\nQUIT\r\n", "+OK\r\n$1\r\nv\r\n+OK\r\n")
	// Inline commands look like the start of an HTTP request line.
	redisInlineClient = textClient("GET missing\r\nQUIT\r\n", "$-1\r\n+OK\r\n")
	grpcClient        = protocolClient{clientPod.checkHealth, "SERVING\n"}
	// The response is a message with the status SERVING, and a frame with the trailers.
	grpcWebClient   = protocolClient{clientPod.checkHealthByGRPCWeb, "\x00\x00\x00\x00\x02\x08\x01" + "\x80\x00\x00\x00\x1egrpc-status:0\r\ngrpc-message:\r\n"}
	webSocketClient = protocolClient{clientPod.echoByWebSocket, "ping"}
)

func (p clientPod) checkHealth(t *testing.T, address string) (string, error) {
	return p.run(t, []string{"env", roleEnv + "=grpc-client", program(t), address})
}

func (p clientPod) checkHealthByGRPCWeb(t *testing.T, address string) (string, error) {
	client := http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dial(t, address) },
	}}
	emptyMessage := bytes.NewReader(make([]byte, 5))
	response, err := client.Post("http://"+address+"/grpc.health.v1.Health/Check", "application/grpc-web+proto", emptyMessage)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func (p clientPod) echoByWebSocket(t *testing.T, address string) (echo string, err error) {
	config, err := websocket.NewConfig("ws://"+address+"/chat", "http://"+address)
	if err != nil {
		return "", err
	}
	conn, err := p.dial(t, address)
	if err != nil {
		return "", err
	}
	ws, err := websocket.NewClient(config, conn)
	if err != nil {
		return "", err
	}
	if err := websocket.Message.Send(ws, "ping"); err != nil {
		return "", err
	}
	err = websocket.Message.Receive(ws, &echo)
	return echo, err
}

func (c protocolClient) reaches(t *testing.T, from clientPod, host string, port int) {
	t.Helper()
	eventuallyReturns(t, c.want, func() (string, error) { return c.call(from, t, fmt.Sprintf("%s:%d", host, port)) })
}

// startProtocolServers starts the pod of the servers and returns its directory.
func startProtocolServers(t *testing.T, d *demo) string {
	t.Helper()
	nginx, redis := fetchedTool(t, "nginx.sh", "nginx"), fetchedTool(t, "ratelimit/ratelimit.sh", "redis")
	dir := t.TempDir()
	collected{dir}.certify(t, "127.0.0.1")
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(strings.ReplaceAll(protocolsNginx, "DIR", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(dir, "ws"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() { _ = http.Serve(l, websocket.Handler(func(ws *websocket.Conn) { _, _ = io.Copy(ws, ws) })) }()
	servers := d.workload(t, "west", "grpc-server", "--name", "servers", "-n", "shop", "--label", "app=servers",
		"--", "sh", "-c", protocolsServers, "sh", dir, nginx, redis, program(t), protocolsGreeter)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("servers:", servers.output())
		}
	})
	servers.says(t, "started")
	return dir
}

// TestProtocols sends each protocol to a real server, through sidecars that get their configuration by xDS and their
// connections by nftables.
func TestProtocols(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	d.apply(t, "west", exportedService("counted", "{port: 80, targetPort: 8111}")+
		exportedService("routed", "{port: 80, targetPort: 8110}")+
		exportedService("declared", "{name: http, port: 8000}", "{name: http2, port: 8001}", "{name: https, port: 8002}", "{name: tls, port: 8003}",
			"{name: tcp, port: 8004}", "{name: grpc, port: 8005}", "{name: grpc-web, port: 8006}", "{name: redis, port: 8007}")+
		exportedService("web", "{port: 8100}")+exportedService("h2c", "{port: 8101}")+exportedService("secure", "{port: 8102}")+
		exportedService("greeter", "{port: 8104}")+exportedService("rpc", "{port: 8105}")+exportedService("cache", "{port: 8107}"))
	dir := startProtocolServers(t, d)
	clients := d.clientPods(t, "west", "east")

	for _, tc := range []struct {
		name, service string
		port          int
		client        protocolClient
	}{
		{"http", "declared", 8000, http1Client},
		{"http with WebSocket", "declared", 8000, webSocketClient},
		{"http2", "declared", 8001, h2cClient},
		{"https", "declared", 8002, tlsHTTP2Client},
		{"tls", "declared", 8003, tlsHTTP1Client},
		{"tcp", "declared", 8004, silentClient},
		{"grpc", "declared", 8005, grpcClient},
		{"grpc-web", "declared", 8006, grpcWebClient},
		{"grpc-web with gRPC", "declared", 8006, grpcClient},
		{"redis", "declared", 8007, redisClient},
		{"undeclared HTTP1", "web", 8100, http1Client},
		{"undeclared WebSocket", "web", 8100, webSocketClient},
		{"undeclared h2c", "h2c", 8101, h2cClient},
		{"undeclared TLS with HTTP1", "secure", 8102, tlsHTTP1Client},
		{"undeclared TLS with HTTP2", "secure", 8102, tlsHTTP2Client},
		{"undeclared server speaks first", "greeter", 8104, silentClient},
		{"undeclared gRPC", "rpc", 8105, grpcClient},
		{"undeclared Redis", "cache", 8107, redisClient},
		{"undeclared Redis inline", "cache", 8107, redisInlineClient},
	} {
		for cluster, from := range clients {
			t.Run(tc.name+" from "+cluster, func(t *testing.T) { tc.client.reaches(t, from, from.host(tc.service), tc.port) })
		}
	}
	t.Run("route on an undeclared port", func(t *testing.T) { routesUndeclaredPort(t, d, clients) })
	t.Run("late request on an undeclared port", func(t *testing.T) { detectsLateRequest(t, clients["east"]) })
	t.Run("metrics on an undeclared port", func(t *testing.T) { countsUndeclaredPort(t, d, clients) })

	d.apply(t, "west", security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}"))
	pod := podAddress(t, d, "west", "servers")
	t.Run("ports without a Service", func(t *testing.T) { reachesPortsWithoutService(t, clients["west"], pod) })
	t.Run("DENY on a port without a Service", func(t *testing.T) { deniesPathWithoutService(t, clients["west"], pod, dir) })
	t.Run("ServiceEntry with a range", func(t *testing.T) { reachesRange(t, clients["west"], pod) })
}

// routesUndeclaredPort first applies a route that is propagated with the export. It then applies a rewrite in each client's own
// cluster.
func routesUndeclaredPort(t *testing.T, d *demo, clients map[string]clientPod) {
	route := func(host, action string) string {
		return istio("VirtualService", "routed", fmt.Sprintf(
			"{hosts: [%[1]s], http: [{match: [{uri: {exact: /old}}], %[2]s}, {route: [{destination: {host: %[1]s}}]}]}", host, action))
	}
	east := clients["east"]
	exported := east.host("routed")
	d.apply(t, "west", istio("DestinationRule", "routed", "{host: "+exported+", subsets: [{name: empty, labels: {version: none}}]}")+
		route(exported, "route: [{destination: {host: "+exported+", subset: empty}}]"))
	eventuallyReturns(t, "503 200 ", func() (string, error) {
		return east.curl(t, "--output", os.DevNull, "--write-out", "%{http_code} ", "http://"+exported+"/{old,other}")
	})
	for cluster, from := range clients {
		host := from.host("routed")
		d.apply(t, cluster, route(host, "rewrite: {uri: /new}, route: [{destination: {host: "+host+"}}]"))
		eventuallyReturns(t, "HTTP/1.1 /new\nHTTP/1.1 /other\n", func() (string, error) {
			return from.curl(t, "--write-out", "\n", "http://"+host+"/{old,other}")
		})
	}
}

// detectsLateRequest uses a connection after the detection timeout, as a pool does. Only a proxy turns HTTP/1.0 into HTTP/1.1.
func detectsLateRequest(t *testing.T, from clientPod) {
	conn, err := from.dial(t, from.host("web")+":8100")
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	_, _ = io.WriteString(conn, "\r\nGET /late HTTP/1.0\r\n\r\n")
	if got, err := io.ReadAll(conn); !bytes.HasSuffix(got, []byte("HTTP/1.1 /late")) {
		t.Errorf("got %q (error: %v), want the response to a proxied request", got, err)
	}
}

// countsUndeclaredPort sends five requests on one connection, which TCP metrics would count once and without errors.
func countsUndeclaredPort(t *testing.T, d *demo, clients map[string]clientPod) {
	for cluster, from := range clients {
		got, err := from.curl(t, "--write-out", " %{num_connects}\n", "http://"+from.host("counted")+"/{a,fail,b,fail,c}")
		if want := "HTTP/1.1 /a 1\nfailed 0\nHTTP/1.1 /b 0\nfailed 0\nHTTP/1.1 /c 0\n"; err != nil || got != want {
			t.Fatalf("from %s: got %q (error: %v), want %q", cluster, got, err, want)
		}
	}
	for cluster := range clients {
		eventually(t, protocolWait, func() string {
			if got, want := d.seen(t, cluster)["counted"], (sums{requests: 5, errors: 2, attempts: 5, received: 5}); got != want {
				return fmt.Sprintf("edges in %s: got %+v, want %+v", cluster, got, want)
			}
			return ""
		})
	}
}

func reachesPortsWithoutService(t *testing.T, from clientPod, pod string) {
	http1Client.reaches(t, from, pod, 8200)
	webSocketClient.reaches(t, from, pod, 8200)
	h2cClient.reaches(t, from, pod, 8201)
	tlsHTTP2Client.reaches(t, from, pod, 8202)
	silentClient.reaches(t, from, pod, 8204)
}

// deniesPathWithoutService limits its policy to one port, because a DENY rule with only HTTP fields denies all TCP, as in Istio.
func deniesPathWithoutService(t *testing.T, from clientPod, pod, dir string) {
	from.demo.apply(t, "west", security("AuthorizationPolicy", "shop", "private",
		`{selector: {matchLabels: {app: servers}}, action: DENY, rules: [{to: [{operation: {ports: ["8200"], paths: ["/private/*"]}}]}]}`))
	status := func(path string) func() (string, error) {
		return func() (string, error) {
			return from.curl(t, "--output", os.DevNull, "--write-out", "%{http_code}", "http://"+pod+":8200"+path)
		}
	}
	eventuallyReturns(t, "403", status("/private/probe"))
	for _, tc := range []struct{ path, want string }{{"/private/secret", "403"}, {"/public", "200"}} {
		if got, err := status(tc.path)(); err != nil || got != tc.want {
			t.Errorf("%s: got %q (error: %v), want %s", tc.path, got, err, tc.want)
		}
	}
	eventually(t, protocolWait, func() string {
		log, err := os.ReadFile(filepath.Join(dir, "access.log"))
		if err != nil || !bytes.Contains(log, []byte("8200 /public\n")) || bytes.Contains(log, []byte("/private/secret")) {
			return fmt.Sprintf("nginx must log only the allowed request (error: %v):\n%s", err, tail(string(log), 5))
		}
		return ""
	})
	reachesPortsWithoutService(t, from, pod)
}

func reachesRange(t *testing.T, from clientPod, pod string) {
	const listed, unlisted = 8200, 8210
	blocked := func(port int) string {
		if got, _ := http1Client.call(from, t, fmt.Sprintf("%s:%d", pod, port)); got == http1Client.want {
			return fmt.Sprintf("port %d is reachable", port)
		}
		return ""
	}
	http1Client.reaches(t, from, pod, unlisted)
	from.demo.apply(t, "west", istio("Sidecar", "client",
		"{workloadSelector: {labels: {app: "+clientPodName+"}}, outboundTrafficPolicy: {mode: REGISTRY_ONLY}}"))
	eventually(t, protocolWait, func() string { return blocked(listed) })
	eventually(t, protocolWait, func() string {
		if out := from.demo.isthmus(t, "west", "edges"); !strings.Contains(out, fmt.Sprintf("%s:%d", pod, listed)) {
			return "edges lacks the blocked address:\n" + out
		}
		return ""
	})

	cidr := netip.PrefixFrom(netip.MustParseAddr(pod), 28).Masked()
	from.demo.apply(t, "west", istio("ServiceEntry", "range", fmt.Sprintf(
		"{hosts: [range.example], addresses: [%s], ports: [{number: %d, name: tcp, protocol: TCP}], resolution: NONE}", cidr, listed)))
	http1Client.reaches(t, from, pod, listed)
	if why := blocked(unlisted); why != "" {
		t.Error(why)
	}
}
