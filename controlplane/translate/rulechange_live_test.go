package translate_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// reloading is an Envoy that reads its listeners, routes and clusters from files, and drains for one second.
type reloading struct {
	l       *lab
	name    string
	config  func() *static
	version int
}

func (r *reloading) write(name, typeURL string, resources ...object) string {
	for _, resource := range resources {
		resource["@type"] = typeURL
	}
	file := filepath.Join(r.l.dir, r.name+"-"+name+".json")
	raw, err := json.Marshal(object{"version_info": fmt.Sprint(r.version), "resources": resources})
	if err = errors.Join(err, os.WriteFile(file+".new", raw, 0o600), os.Rename(file+".new", file)); err != nil {
		r.l.t.Fatal(err)
	}
	return file
}

// load starts Envoy, or gives it the current configuration.
func (r *reloading) load() {
	r.version++
	b := r.config()
	for i := range b.listeners {
		b.listeners[i] = rewrite(b.listeners[i], func(key string, v any) (string, any) {
			if key != "routeConfig" {
				return key, v
			}
			name := v.(object)["name"].(string)
			source := object{"path_config_source": object{"path": r.write(name, xds.RouteType, maps.Clone(v.(object)))}}
			return "rds", object{"route_config_name": name, "config_source": source}
		}).(object)
	}
	b.clustersFile, b.listenersFile = r.write("clusters", xds.ClusterType, b.clusters...), r.write("listeners", xds.ListenerType, b.listeners...)
	if b.clusters, b.listeners, b.args = nil, nil, []string{"--drain-time-s", "1"}; r.version == 1 {
		r.l.envoy(r.name, b)
	}
}

// awaitDrained waits until Envoy uses the latest configuration and has closed all that it replaced.
func (r *reloading) awaitDrained(t *testing.T) {
	t.Helper()
	envoy := r.l.proxies[r.name]
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-poll.C {
		if min(envoy.stat(t, "lds.update_success"), envoy.stat(t, "cds.update_success")) == r.version &&
			envoy.stat(t, "warming_clusters")+envoy.stat(t, "total_listeners_warming")+envoy.stat(t, "_draining") == 0 {
			return
		}
	}
	t.Fatalf("%s did not apply version %d:\n%s", r.name, r.version, r.l.said(r.name))
}

// echoSession is an open connection to a server that echoes.
type echoSession struct {
	net.Conn
	about     string
	webSocket bool
}

func (s echoSession) echo() error {
	_ = s.SetDeadline(time.Now().Add(30 * time.Second))
	_, err := io.WriteString(s, "ping")
	if err == nil {
		_, err = io.ReadFull(s, make([]byte, 4))
	}
	return err
}

func openSession(t *testing.T, about, addr string, webSocket bool) echoSession {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if _ = conn.SetDeadline(time.Now().Add(30 * time.Second)); webSocket {
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: chat.example.com\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("%s: %v, %v", about, resp, err)
		}
	}
	s := echoSession{conn, about, webSocket}
	if err := s.echo(); err != nil {
		t.Fatalf("%s: %v", about, err)
	}
	return s
}

// echoingMesh runs a client's sidecar, a gateway and a server that echoes. It returns the addresses for WebSockets and for TCP.
func echoingMesh(t *testing.T, l *lab, s *scene, gatewayPorts [2]int) (proxies []*reloading, webSockets, tcp map[string]string) {
	echo := l.relay(func(c net.Conn) { defer c.Close(); _, _ = io.Copy(c, c) })
	upgrade := l.relay(func(c net.Conn) {
		defer c.Close()
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(c, c)
		}
	})
	apps := map[any]string{translate.InboundName(httpPort): upgrade.String(), translate.AppName(tcpPort, mesh.TCP): echo.String()}
	ports := map[any]int{}
	for _, port := range []uint32{8080, 7000, 9090} {
		ports[translate.ListenerName(s.VIPs[reviews.LocalHost()], port)] = freePort(t)
	}
	for name, proxy := range map[string]mesh.ProxyID{
		"client":  {Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"},
		"east-0":  {Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"},
		"ingress": {Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"},
	} {
		w := s.Workloads[proxy.Workload()]
		own := l.ca.leaf(t, id("east", proxy.Namespace, w.ServiceAccount))
		proxies = append(proxies, &reloading{l: l, name: name, config: func() *static {
			b := bootstrap(t, ResourcesOf(s, proxy, testOptions), l.ca, own)
			b.listeners = slices.DeleteFunc(b.listeners, func(o object) bool {
				return name == "client" && ports[o["name"]] == 0 || name == "east-0" && o["name"] != mesh.InboundListener
			})
			for i, c := range b.clusters {
				if addr := apps[c["name"]]; addr != "" {
					b.clusters[i] = fixed(c["name"].(string), addr)
				}
				delete(c, "upstreamBindConfig") // marking packets needs a capability
			}
			for _, o := range b.listeners {
				if port := ports[o["name"]]; port != 0 {
					o["bindToPort"], o["address"] = true, object{"socketAddress": object{"address": "127.0.0.1", "portValue": port}}
				}
			}
			if name == "east-0" {
				bindInbound(b, w, map[mesh.ServiceName]*mesh.Service{reviews: s.Config.Services[reviews]})
			}
			return b
		}})
	}
	at := func(sidecarPort uint32, gatewayPort int) map[string]string {
		return map[string]string{
			"sidecar": fmt.Sprint("127.0.0.1:", ports[translate.ListenerName(s.VIPs[reviews.LocalHost()], sidecarPort)]),
			"gateway": fmt.Sprint("127.0.0.1:", gatewayPort),
		}
	}
	return proxies, at(8080, gatewayPorts[0]), at(7000, gatewayPorts[1])
}

// splitRoutes routes the gateway's traffic, and that of sidecars if both is set, with weights for TCP.
func splitRoutes(a, b int, both bool) string {
	gateways := "public"
	if both {
		gateways += ", mesh"
	}
	return networking("VirtualService", "reviews", fmt.Sprintf(`{hosts: [reviews, chat.example.com], gateways: [%s],
  http: [{route: [{destination: {host: reviews, port: {number: 8080}}}]}],
  tcp: [{route: [{destination: {host: reviews, subset: a, port: {number: 7000}}, weight: %d}, {destination: {host: reviews, subset: b, port: {number: 7000}}, weight: %d}]}]}`, gateways, a, b))
}

func TestOpenConnectionsSurviveRuleChanges(t *testing.T) {
	parallel(t)
	l, gatewayPorts := newLab(t), [2]int{freePort(t), freePort(t)}
	east, gateway := l.cluster("east", l.podIP(1)), mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "ingress"}
	delete(east.Config.Services, payroll)
	east.Workloads[gateway] = &mesh.Workload{Name: gateway, Ingress: true, ServiceAccount: "ingress", Address: netip.MustParseAddr(l.podIP(8)), Labels: map[string]string{"istio": "ingressgateway"}}
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	proxies, webSockets, tcp := echoingMesh(t, l, east, gatewayPorts)
	const subsets = "subsets: [{name: a, labels: {app: reviews}}, {name: b, labels: {app: reviews}}]"
	rules, sessions := map[string]string{}, []echoSession(nil)
	change := func(changed map[string]string) {
		maps.Copy(rules, changed)
		east.Config.Rules = nil
		maps.DeleteFunc(rules, func(_, documents string) bool { return documents == "" })
		for _, documents := range rules {
			east.Config.Rules = append(east.Config.Rules, compiled(t, documents)...)
		}
		for _, p := range proxies {
			p.load()
		}
		for _, p := range proxies {
			p.awaitDrained(t)
		}
	}
	step := func(about string, changed map[string]string) {
		change(changed)
		for _, s := range sessions {
			if err := s.echo(); err != nil {
				t.Fatalf("the change %q closed %s: %v", about, s.about, err)
			}
		}
		for _, via := range []string{"sidecar", "gateway"} {
			sessions = append(sessions, openSession(t, fmt.Sprintf("the WebSocket via the %s from step %q", via, about), webSockets[via], true),
				openSession(t, fmt.Sprintf("the TCP session via the %s from step %q", via, about), tcp[via], false))
		}
	}
	step("start", map[string]string{
		// On a busy machine, a ClientHello can miss the default timeout, and its connection then gets the chain for exports.
		"settings": "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, spec: {protocolDetectionTimeout: 30s}}",
		"routes":   splitRoutes(100, 0, false), "subsets": networking("DestinationRule", "reviews", "{host: reviews, "+subsets+"}"),
		"gateway": networking("Gateway", "public", fmt.Sprintf(`{selector: {istio: ingressgateway}, servers: [
  {port: {number: %d, name: http, protocol: HTTP}, bind: 127.0.0.1, hosts: ["*"]}, {port: {number: %d, name: tcp, protocol: TCP}, bind: 127.0.0.1, hosts: ["*"]}]}`, gatewayPorts[0], gatewayPorts[1])),
	})
	east.Config.Services[reviews].Export = &mesh.Export{}
	step("HTTP filters, policies for other traffic, and a wider export", map[string]string{
		"filters": networking("VirtualService", "api", `{hosts: [api.example.com], gateways: [public], http: [{route: [{destination: {host: reviews, port: {number: 8080}}}],
  corsPolicy: {allowOrigins: [{exact: "*"}]}, fault: {abort: {httpStatus: 500}}, retries: {attempts: 2, retryOn: 5xx}}]}`),
		"policies": security("AuthorizationPolicy", mesh.SystemNamespace, "audit", "{action: AUDIT, rules: [{}]}") +
			security("AuthorizationPolicy", "shop", "admin", fmt.Sprintf(`{action: DENY, rules: [{to: [{operation: {ports: ["%d"], paths: [/admin]}}]}]}`, httpPort)),
		"mode": security("PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}"),
	})
	second := mesh.ServiceName{Namespace: "shop", Name: "second"}
	east.Config.Services[second] = &mesh.Service{Name: second, Selector: east.Config.Services[reviews].Selector, Ports: []mesh.Port{
		{Name: "a", Number: 1, TargetPort: httpPort, Protocol: mesh.TCP, Detect: true},
		{Name: "b", Number: 2, TargetPort: tcpPort, Protocol: mesh.TCP, Detect: true},
	}}
	step("a second Service", nil)
	step("TCP weights, and STRICT", map[string]string{"routes": splitRoutes(75, 25, true), "mode": ""})
	for range 200 {
		openSession(t, "a weighted connection", tcp["sidecar"], false).Close()
	}
	if n := l.proxies["client"].stat(t, mesh.StatName(7000, "b", reviews.LocalHost())+".upstream_cx_total"); n < 20 || n > 85 {
		t.Errorf("the subset with weight 25 got %d of 200 connections", n)
	}
	delete(east.Config.Services, second)
	step("no second Service, no TCP route for sidecars, and an idle timeout", map[string]string{
		"routes":  splitRoutes(0, 100, false),
		"subsets": networking("DestinationRule", "reviews", "{host: reviews, trafficPolicy: {connectionPool: {tcp: {idleTimeout: 600s}}}, "+subsets+"}"),
	})
	change(map[string]string{"deny": security("AuthorizationPolicy", "shop", "deny", fmt.Sprintf(`{action: DENY, rules: [{to: [{operation: {ports: ["%d"]}}]}]}`, tcpPort))})
	for _, s := range sessions {
		if err := s.echo(); (err == nil) != s.webSocket {
			t.Errorf("after a DENY policy for the TCP port, %s gives %v", s.about, err)
		}
	}
}

// BenchmarkListener reports how much of Envoy's memory one outbound listener without rules uses, and its size in xDS.
func BenchmarkListener(b *testing.B) {
	const listeners = 500
	for name, port := range map[string]mesh.Port{"http": {Protocol: mesh.HTTP}, "tcp": {Protocol: mesh.TCP}, "undeclared": {Protocol: mesh.TCP, Detect: true}} {
		l := newLab(b)
		west, proxy := l.cluster("west"), mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}
		var hosts []mesh.Host
		for i := range listeners {
			service := mesh.ServiceName{Namespace: "shop", Name: fmt.Sprint("service-", i)}
			port.Number, port.TargetPort = 8080, 8080
			west.Config.Services[service], hosts = &mesh.Service{Name: service, Ports: []mesh.Port{port}}, append(hosts, service.LocalHost())
		}
		west.VIPs, _ = allocate.Addresses(nil, hosts)
		var used [2]int
		for i := range used {
			s := bootstrap(b, ResourcesOf(west, proxy, testOptions), l.ca, l.ca.leaf(b, id("west", "shop", "caller")))
			s.listeners = slices.DeleteFunc(s.listeners, func(o object) bool { return o["bindToPort"] != false })[:1+i*(listeners-1)]
			l.envoy("client", s)
			used[i] = l.proxies["client"].memory(b)
			l.proxies["client"].stop()
		}
		one, _ := Generate(west, proxy, testOptions).Get(xds.ListenerType, translate.ListenerName(west.VIPs[hosts[0]], 8080))
		b.ReportMetric(float64(used[1]-used[0])/(listeners-1), name+"-B/listener")
		b.ReportMetric(float64(len(one.Body.Value)), name+"-xDS-B")
	}
}
