//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// menuServer responds 200 to a client with an identity. It accepts any upgrade, and then echoes a line.
const menuServer = `import http.server as s
class H(s.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        up = self.headers["upgrade"]
        self.send_response_only(101 if up else 200 if self.headers["x-forwarded-client-cert"] else 401)
        for k, v in [("connection", "upgrade"), ("upgrade", up)] if up else [("content-length", "0")]:
            self.send_header(k, v)
        self.end_headers()
        if up:
            self.wfile.write(self.rfile.readline())
server = s.ThreadingHTTPServer(("", 8001), H)
print("ready", flush=True)
server.serve_forever()`

// callByHost evaluates its arguments, and prints a line for each. All requests of one get share a connection.
const callByHost = `import http.client, socket, ssl, subprocess, sys, time
def get(port, *hosts, to="` + outsideAddress + `", tls=False, pause=0, path="/"):
    c = http.client.HTTPConnection(to, port, timeout=20)
    c.connect()
    c.auto_open, out = 0, []
    time.sleep(pause)
    if tls:
        c.sock = ssl._create_unverified_context().wrap_socket(c.sock, server_hostname=hosts[0])
    for host in hosts:
        if callable(host):
            host()
            continue
        c.request("GET", path, headers={"Host": host})
        r = c.getresponse()
        r.read()
        out.append(str(r.status))
    return " ".join(out)
def target(method, path):
    c = http.client.HTTPConnection("` + outsideAddress + `", 8001, timeout=20)
    c.request(method, path)
    return c.getresponse().getheader("Seen-Target")
def raw(port, *parts):
    c = socket.create_connection(("` + outsideAddress + `", port), 20)
    for part in parts:
        c.sendall(part.replace("|", "\r\n").encode())
        got = c.recv(4096)
    return got[:12].decode().strip() or "closed"
def h2(host):
    return subprocess.getoutput("curl -s --noproxy '*' -m 20 --http2-prior-knowledge -w '%{http_code}' -H Host:" + host +
        " ` + outsideAddress + `:8001")
def until_new_port():
    for _ in range(600):
        try:
            return get(9100, "late")
        except OSError:
            time.sleep(0.1)
    raise OSError
for call in sys.argv[1:]:
    try:
        print(eval(call))
    except (OSError, http.client.HTTPException):
        print("closed")`

func shopService(name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {name: %s, namespace: shop}, spec: {%s}}\n", name, spec)
}

// byHostObjects lead to the external machine, which responds 202. Nothing listens on its ports from 9000.
func byHostObjects() string {
	const static = "resolution: STATIC, endpoints: [{address: " + outsideAddress + "}], "
	entry := func(name, host, rest string) string {
		return istioObject("ServiceEntry", name, "hosts: ['"+host+"'], "+rest)
	}
	reply := func(name, rest string, status int) string {
		return istioObject("VirtualService", name, fmt.Sprintf("%s, http: [{directResponse: {status: %d}}]", rest, status))
	}
	const menu, toMenu = "selector: {app: menu}, ", "type: ExternalName, externalName: menu.shop.svc.cluster.local"
	return shopService("menu", menu+"ports: [{name: http, port: 8001}, {name: http-b, port: 7001}, {name: http-c, port: 8443}]") +
		shopService("detected", menu+"ports: [{port: 8001}]") + shopService("unused", menu+"ports: [{name: http, port: 8001}]") +
		shopService("alias", toMenu) + shopService("fn", toMenu+", ports: [{name: http, port: 8001}]") + reply("fn", "hosts: [fn]", 207) +
		shopService("pay", "type: ExternalName, externalName: pay.example") +
		entry("pay", "pay.example", static+"ports: [{name: http, number: 9001, targetPort: 8443}]") +
		istioObject("DestinationRule", "pay", "host: pay.example, trafficPolicy: {tls: {mode: SIMPLE, insecureSkipVerify: true}}") +
		entry("wild", "*.wild.example", "resolution: DYNAMIC_DNS, "+
			"ports: [{name: http, number: 9001, targetPort: 8001}, {name: tls, number: 9443, targetPort: 8443}]") +
		entry("tls", "tls.example", static+"ports: [{name: tls, number: 9443, targetPort: 8443}]") +
		entry("none", "missing.example", "resolution: NONE, ports: [{name: http, number: 8001}]") +
		entry("hidden", "hidden.example", static+"exportTo: [bank], ports: [{name: http, number: 9001, targetPort: 8001}]") +
		entry("tcp", "tcp.example", static+"ports: [{name: tcp, number: 9002, targetPort: 7001}]") +
		istioObject("VirtualService", "www", "hosts: [www.example], gateways: [edge, mesh], "+
			"http: [{route: [{destination: {host: alias, port: {number: 8001}}}]}]") +
		reply("sites", "hosts: ['*.sites.example']", 208)
}

// namedCalls have the same result under both outbound traffic policies.
var namedCalls = map[string]string{
	`get(8001, "menu", "MENU.shop:8001", "fn", "menu.shop.svc", "menu.shop.svc.cluster.local.", "alias")`: "200 200 207 200 200 200",

	`get(8001, "detected")`:        "200",
	`get(8001, "menu", pause=0.4)`: "200",
	`h2("menu")`:                   "200",
	`get(9001, "pay.example", "a.wild.example:1", "pay")`:   "202 202 202",
	`get(9443, "tls.example", tls=True)`:                    "202",
	`get(9443, "a.wild.example", tls=True)`:                 "202",
	`get(80, "www.example", "a.sites.example")`:             "200 208",
	`get(8001, "fn:8001", "alias", "pay.example", to="fn")`: "207 200 200",

	`raw(8001, "GET / HTTP/1.1|host: menu|connection: upgrade|upgrade: websocket||", "echo|")`: "echo",
}

func (l entryLab) expectCalls(t *testing.T, want map[string]string) {
	t.Helper()
	var calls []string
	for call := range want {
		calls = append(calls, call)
	}
	eventually(t, deadline, func() (wrong string) {
		for i, got := range strings.Split(l.python(t, callByHost, calls...), "\n") {
			if got != want[calls[i]] {
				wrong += fmt.Sprintf("\n%s: %s, want %s", calls[i], got, want[calls[i]])
			}
		}
		return wrong
	})
}

// splitterStat returns a statistic of the connections from the client's splitter to its agent.
func (l entryLab) splitterStat(t *testing.T, name string) string {
	t.Helper()
	page, err := envoyPage(l.cluster(t, "east"), clientPodName, "/clusters")
	found := regexp.MustCompile(`on_demand_by_host::.*::` + name + `::(\d+)\n`).FindSubmatch(page)
	if found == nil {
		t.Fatalf("the splitter has no statistic %s (error: %v)", name, err)
	}
	return string(found[1])
}

// TestRouteByHost dials an external machine's address with the names of other hosts.
func TestRouteByHost(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "1", "--no-app", "--dns-upstream", fmt.Sprintf("%s:%d", outsideAddress, outsideNames))
	d.machine(t, "east", "outside", outsideAddress)
	d.apply(t, "east", byHostObjects())
	d.workload(t, "east", "", "--name", "menu-1", "-n", "shop", "--label", "app=menu",
		"--", "python3", "-IS", "-c", menuServer).says(t, "ready")
	l := entryLab{d, d.clientPods(t, "east")["east"]}
	set := func(spec string) {
		d.apply(t, "east", "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, "+
			"spec: {routeByHost: true, "+spec+"}}")
	}
	unnamed := map[string]string{
		`raw(7001, "")`:                               `{"service":"`,
		`raw(8001, "GET / HTTP/1.0||")`:               "HTTP/1.0 202",
		`raw(9002, "")`:                               "closed",
		`get(8443, "menu", tls=True)`:                 "202",
		`get(8001, "menu", path="http://menu/")`:      "202",
		`get(8001, "example.com", "missing.example")`: "202 202",
	}
	l.expectCalls(t, unnamed)
	l.expectCalls(t, map[string]string{`get(8001, "menu")`: "202", `get(8001, "fn", "menu", to="fn")`: "207 200"})

	set("")
	l.expectCalls(t, namedCalls)
	l.expectCalls(t, unnamed)
	l.expectCalls(t, map[string]string{`get(8001, "other", "menu", "192.0.2.1")`: "202 200 202", `get(9001, "hidden.example")`: "503"})
	l.awaitCached(t, `unused\.shop`, false)

	eventually(t, deadline, func() string {
		if open := l.splitterStat(t, "cx_active"); open != "0" {
			return "without a client, the splitter has connections: " + open
		}
		return ""
	})
	before := l.splitterStat(t, "rq_success")
	held := make(chan string, 1)
	go func() {
		out, err := l.pod.run(t, []string{"python3", "-IS", "-c", callByHost, `get(8001, "menu", until_new_port, "menu")`})
		held <- fmt.Sprint(strings.TrimSpace(out), " ", err)
	}()
	eventually(t, deadline, func() string {
		if l.splitterStat(t, "rq_success") == before {
			return "the first request of the open connection has not ended"
		}
		return ""
	})
	d.apply(t, "east", shopService("late", "selector: {app: menu}, ports: [{name: http, port: 9100, targetPort: 8001}]"))
	if got := <-held; got != "200 200 <nil>" {
		t.Errorf("a connection that is open while a Service with a new port appears: %s", got)
	}

	d.awaitReserved(t, "east", clientPodName, "unused"+inShop, `(?s)ClusterLoadAssignment.*10\.244\.`, true)
	d.fault(t, "kill", "east/controlplane")
	l.expectCalls(t, namedCalls)
	l.expectCalls(t, map[string]string{`get(8001, "example.org", "unused", "absent")`: "202 200 503"})
	d.fault(t, "restore", "east/controlplane")

	for _, load := range []string{"OnDemand", "All"} {
		set("outboundTrafficPolicy: {mode: REGISTRY_ONLY}, loadHosts: " + load)
		l.awaitCached(t, "/index", load == "OnDemand")
		l.expectCalls(t, map[string]string{
			`get(8001, "example.com", "missing.example", "unused")`: "502 503 200",
			`get(8443, "tls.example", tls=True)`:                    "closed",
			`get(8001, "menu", path="http://menu/")`:                "closed",
			`raw(9002, "")`:                                         `{"service":"`,
		})
		l.expectCalls(t, namedCalls)
	}
}
