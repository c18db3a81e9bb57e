//go:build long

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const (
	sidecarDead = "sidecar dead"
	// failoverTimeout is the timeout in rules, and clientPatience that of the test's clients.
	failoverTimeout, clientPatience = "3s", 10 * time.Second
	// ejectionErrors is the rules' consecutive5xxErrors.
	ejectionErrors = 2
)

// callKind is one kind of call that a proxy makes.
type callKind struct {
	name string
	// port has the Service's port name, which is empty if it declares no protocol, and its number.
	protocol string
	port     int
	// call returns the cluster that served it.
	call func(b *failoverBed, service string, port int) (string, error)
	// safe is set if a call that reached the application may be repeated.
	safe bool
	// unseen are failures that a proxy cannot tell from the application's normal behaviour.
	unseen []string
}

var callKinds = []callKind{
	{name: "get", protocol: "http", port: failingHTTP, call: callBy("GET"), safe: true},
	{name: "post", protocol: "http", port: failingHTTP, call: callBy("POST")},
	{name: "grpc", protocol: "grpc", port: failingGRPC, call: (*failoverBed).callGRPC},
	// Outlier detection cannot count a handshake's timeout without counting every close.
	{name: "websocket", protocol: "http", port: failingHTTP, call: (*failoverBed).callWebSocket, safe: true, unseen: []string{appHung}},
	{name: "tcp", protocol: "tcp", port: failingTCP, call: (*failoverBed).callTCP, unseen: []string{appHung, appResetting}},
	{name: "undeclared-http", port: failingUndeclared, call: callBy("POST")},
	{name: "undeclared-tcp", port: failingOpaque, call: (*failoverBed).callTCP, unseen: []string{appHung, appResetting}},
	{name: "ingress", protocol: "http", port: failingHTTP, call: (*failoverBed).callIngress, safe: true},
	// No request waits for its copy, so a copy has no timeout.
	{name: "mirror", protocol: "http", port: failingHTTP, call: (*failoverBed).callMirror, unseen: []string{appHung}},
	{name: "authz-http", protocol: "http", port: failingHTTP, call: callGuarded(http.StatusTeapot), safe: true},
	{name: "authz-grpc", protocol: "grpc", port: failingGRPC, call: callGuarded(http.StatusForbidden), safe: true},
	{name: "ratelimit", protocol: "grpc", port: failingGRPC, call: callGuarded(http.StatusTooManyRequests)},
}

// direct reports whether the client's own sidecar makes the call.
func (k callKind) direct() bool {
	return !slices.Contains([]string{"ingress", "mirror", "authz-http", "authz-grpc", "ratelimit"}, k.name)
}

// losses returns how many calls may fail before all go to west. It reports false if the calls stay with the failed application.
func (k callKind) losses(failure string, ruled bool) (most int, moves bool) {
	switch {
	case slices.Contains(k.unseen, failure):
		return 0, false
	case failure == appDead || failure == sidecarDead || failure == appResetting && k.safe:
		return 0, true
	}
	return ejectionErrors + 1, ruled // the next call may overtake the ejection
}

// TestFailoverOfEveryCall has a Service for each kind of call, which east and west both serve, and lets east's pod fail.
// Each Service exists without rules, and with the timeout, retries and outlier detection that Istio's users write.
// A third one is called from west, which prefers east, so that the failed pod is behind a gateway.
func TestFailoverOfEveryCall(t *testing.T) {
	b := newFailoverBed(t)
	for _, controlPlanes := range []string{"running", "killed"} {
		for _, failure := range []string{appDead, appHung, appResetting, sidecarDead} {
			b.awaitEast(t)
			if controlPlanes == "killed" && failure == appDead {
				b.fault(t, "kill", "east/controlplane")
				b.fault(t, "kill", "west/controlplane")
			}
			mend := b.fail(t, failure)
			t.Run("control planes "+controlPlanes+", "+failure, func(t *testing.T) {
				eachService(func(k callKind, service string, ruled bool) {
					if most, moves := k.losses(failure, ruled); moves {
						b.movesToWest(t, k, service, most)
					}
				})
			})
			if controlPlanes == "running" || failure != sidecarDead {
				mend()
			}
		}
	}
	t.Run("a gateway that refuses connections is suspected", func(t *testing.T) {
		log := filepath.Join(b.dir, "east", "log", "client", "sidecar.log")
		before, _ := os.ReadFile(log) // an error recurs below
		b.fault(t, "kill", "west/gateway")
		eventually(t, time.Minute, func() string {
			_, _ = b.callTCP("tcp-plain", failingTCP) // fails
			if text, err := os.ReadFile(log); err != nil || !strings.Contains(string(text[len(before):]), `endpoints" peer="gateway `) {
				return fmt.Sprintf("the client's log (error: %v): %s", err, text)
			}
			return ""
		})
	})
}

// eachService calls f for all Services at once.
func eachService(f func(k callKind, service string, ruled bool)) {
	var all sync.WaitGroup
	for _, k := range callKinds {
		all.Go(func() { f(k, k.name+"-plain", false) })
		all.Go(func() { f(k, k.name+"-ruled", true) })
		if k.direct() {
			all.Go(func() { f(k, k.name+"-remote", false) })
		}
	}
	all.Wait()
}

// failoverBed is a demo with a failingServer in each cluster. Each has a pod for clients, and east a front end whose
// sidecar calls the authorization and rate limit servers.
type failoverBed struct {
	*demo
	sockets, ingress string
	copies           atomic.Int64
}

func newFailoverBed(t *testing.T) *failoverBed {
	b := &failoverBed{demo: up(t, "--clusters", "2", "--no-app"), sockets: t.TempDir()}
	b.ingress = b.cluster(t, "east").Ingress.HTTP
	start := func(cluster, role, name string, args ...string) *stranger {
		flags := []string{"--name", name, "-n", "shop", "--label", "app=" + name, "--drain", "1s", "--", program(t)}
		return b.workload(t, cluster, role, append(flags, args...)...)
	}
	var pods []*stranger
	for _, cluster := range []string{"east", "west"} {
		pods = append(pods, start(cluster, "failover-server", "servers", cluster, b.sockets),
			start(cluster, "failover-dialer", "client", cluster, b.sockets))
	}
	b.workload(t, "east", "mirror", "--name", "front-1", "-n", "shop", "--service", "front", "--port", "http:8000", "--drain", "1s",
		"--", program(t), ":8000", "front")
	for _, s := range pods {
		s.says(t, "ready")
	}
	services, rules := failoverObjects()
	remote, preferEast := remoteObjects()
	b.apply(t, "west", services+remote+preferEast)
	b.apply(t, "east", services+remote+rules)
	eventually(t, time.Minute, func() string {
		for line := range strings.Lines(b.isthmus(t, "east", "service", "list", "-n", "shop")) {
			if (strings.Contains(line, "-plain") || strings.Contains(line, "-ruled")) && !strings.Contains(line, "west") {
				return "not imported: " + line
			}
		}
		return ""
	})
	return b
}

// failoverObjects returns the Services of both clusters, and east's rules.
func failoverObjects() (services, rules string) {
	object := func(version, kind, name, spec string, args ...any) {
		rules += fmt.Sprintf("\n---\n{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: shop}, spec: %s}\n",
			version, kind, name, fmt.Sprintf(spec, args...))
	}
	const networking, front = "networking.istio.io/v1", "selector: {matchLabels: {app: front}}"
	var providers, mirrors []string
	for _, k := range callKinds {
		for _, variant := range []string{"-plain", "-ruled"} {
			name, host, route := k.name+variant, k.name+variant+domain, ""
			services += exportedService(name, fmt.Sprintf("{name: %q, port: %d}", k.protocol, k.port))
			if variant == "-ruled" {
				route = `timeout: ` + failoverTimeout + `, retries: {attempts: 2, retryOn: "connect-failure,refused-stream,cancelled"}, `
				object(networking, "DestinationRule", name, "{host: %s, trafficPolicy: {outlierDetection: "+
					"{consecutive5xxErrors: %d, interval: 1s, baseEjectionTime: 10s, maxEjectionPercent: 100}}}", host, ejectionErrors)
			}
			route = fmt.Sprintf("{%sroute: [{destination: {host: %s}}]}", route, host)
			switch k.name {
			case "ingress":
				object(networking, "VirtualService", name, "{hosts: [%s.example], gateways: [any], http: [%s]}", name, route)
			case "mirror":
				mirrors = append(mirrors,
					fmt.Sprintf("{match: [{uri: {prefix: /%s}}], mirror: {host: %s}, route: [{destination: {host: front}}]}", name, host))
			case "authz-http", "authz-grpc":
				providers = append(providers, fmt.Sprintf(`{name: %s, %s: {service: %s, port: %d, timeout: %s, statusOnError: "500"}}`,
					name, map[string]string{"http": "envoyExtAuthzHttp", "grpc": "envoyExtAuthzGrpc"}[k.protocol], host, k.port, failoverTimeout))
				object("security.istio.io/v1", "AuthorizationPolicy", name,
					"{%s, action: CUSTOM, provider: {name: %s}, rules: [{to: [{operation: {paths: [/%[2]s]}}]}]}", front, name)
			case "ratelimit":
				object("isthmus.dev/v1alpha1", "RateLimit", name, `{%s, shared: {server: "%s:%d", timeout: 1s, onFailure: deny}, `+
					"limits: [{requests: 1000, unit: SECOND, match: {paths: [/%s]}}]}", front, host, k.port, name)
			default:
				if variant == "-ruled" && !strings.HasSuffix(k.name, "tcp") {
					object(networking, "VirtualService", name, "{hosts: [%s], http: [%s]}", host, route)
				}
			}
		}
	}
	object(networking, "VirtualService", "front", "{hosts: [front], http: [%s, {route: [{destination: {host: front}}]}]}",
		strings.Join(mirrors, ", "))
	return services, rules + "---" + anyHostGateway + `
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec: {extensionProviders: [` + strings.Join(providers, ", ") + "]}\n"
}

// remoteObjects returns the Services that west's client calls, and west's rules for them.
func remoteObjects() (services, rules string) {
	for _, k := range callKinds {
		if k.direct() {
			services += exportedService(k.name+"-remote", fmt.Sprintf("{name: %q, port: %d}", k.protocol, k.port))
			rules += fmt.Sprintf(`---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: %[1]s-remote, namespace: shop}, spec: {host: %[1]s-remote%[2]s,
  exportTo: [.], trafficPolicy: {loadBalancer: {localityLbSetting: {failoverPriority: [topology.istio.io/cluster=east]}}}}}
`, k.name, domain)
		}
	}
	return services, rules
}

// fail makes east's pod fail, and returns the function that mends it.
func (b *failoverBed) fail(t *testing.T, failure string) (mend func()) {
	if failure == sidecarDead {
		b.fault(t, "kill", "east/servers/sidecar")
		return func() { b.fault(t, "restore", "east/servers/sidecar") }
	}
	become := func(state string) {
		c, err := b.connect("east", state)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if reply, err := io.ReadAll(c); err != nil || string(reply) != "<nil>" {
			t.Fatalf("make east's application %s: %s, %v", state, reply, err)
		}
	}
	become(failure)
	return func() { become(appHealthy) }
}

// awaitEast waits until east serves every kind of call: traffic has returned, and every host is loaded.
func (b *failoverBed) awaitEast(t *testing.T) {
	end := time.Now().Add(3 * time.Minute)
	var missing atomic.Bool
	eachService(func(k callKind, service string, _ bool) {
		for {
			cluster, err := k.call(b, service, k.port)
			if cluster == "east" && err == nil {
				return
			}
			if time.Now().After(end) {
				t.Errorf("%s does not reach east's healthy pod: %q, %v", service, cluster, err)
				missing.Store(true)
				return
			}
			time.Sleep(500 * time.Millisecond)
		}
	})
	if missing.Load() {
		t.FailNow()
	}
}

// movesToWest calls a Service until west has served five calls in a row.
func (b *failoverBed) movesToWest(t *testing.T, k callKind, service string, mostLosses int) {
	if strings.HasSuffix(k.name, "tcp") { // connections are lost until the server's agent has noticed
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			if cluster, _ := k.call(b, service, k.port); cluster == "west" {
				break
			}
		}
	}
	var lost []error
	for row := 0; row < 5; row++ {
		if cluster, err := k.call(b, service, k.port); cluster != "west" || err != nil {
			lost, row = append(lost, errors.Join(fmt.Errorf("served by %q", cluster), err)), -1
		}
		if len(lost) > mostLosses {
			t.Errorf("%s: more than %d calls failed: %q", service, mostLosses, lost)
			return
		}
	}
}

// connect sends a line to a Unix socket of playFailover.
func (b *failoverBed) connect(socket, line string) (net.Conn, error) {
	c, err := net.Dial("unix", filepath.Join(b.sockets, socket))
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintln(c, line)
	return c, errors.Join(err, c.SetDeadline(time.Now().Add(clientPatience)))
}

// dial connects from a client's pod.
func (b *failoverBed) dial(_ context.Context, address string) (net.Conn, error) {
	if strings.Contains(address, "-remote.") {
		return b.connect("dialer-west", address)
	}
	return b.connect("dialer-east", address)
}

// request returns the response's status, and its body if the status is 200.
func (b *failoverBed) request(method, url string) (int, string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.Contains(address, ".example:") {
			return net.Dial(network, b.ingress)
		}
		return b.dial(ctx, address)
	}}
	request, err := http.NewRequest(method, url, strings.NewReader(map[string]string{"POST": "order"}[method]))
	if err != nil {
		return 0, "", err
	}
	response, err := (&http.Client{Transport: transport, Timeout: clientPatience}).Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return response.StatusCode, "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return response.StatusCode, string(body), err
}

func callBy(method string) func(*failoverBed, string, int) (string, error) {
	return func(b *failoverBed, service string, port int) (string, error) {
		_, body, err := b.request(method, fmt.Sprintf("http://%s%s:%d/", service, domain, port))
		return body, err
	}
}

func (b *failoverBed) callIngress(service string, _ int) (string, error) {
	_, body, err := b.request("GET", "http://"+service+".example/")
	return body, err
}

const frontURL = "http://front.shop.svc.cluster.local:8000/"

// callGuarded calls the front end, which responds with the status denied if east's server decides. A rate limit has the same
// status if no server does.
func callGuarded(denied int) func(*failoverBed, string, int) (string, error) {
	return func(b *failoverBed, service string, _ int) (string, error) {
		code, _, err := b.request("GET", frontURL+service)
		if code == denied {
			return "east", nil
		}
		return map[int]string{http.StatusOK: "west"}[code], err
	}
}

func (b *failoverBed) callMirror(service string, _ int) (cluster string, err error) {
	name := fmt.Sprint("copy-", b.copies.Add(1))
	if _, _, err := b.request("POST", frontURL+service+"/"+name); err != nil {
		return "", err
	}
	for end := time.Now().Add(clientPatience / 2); cluster == "" && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		cluster, err = os.Readlink(filepath.Join(b.sockets, name))
	}
	return cluster, err
}

func (b *failoverBed) callGRPC(service string, port int) (string, error) {
	conn, err := grpc.NewClient(fmt.Sprintf("passthrough:///%s%s:%d", service, domain, port),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(b.dial), grpc.WithDisableRetry())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clientPatience)
	defer cancel()
	switch _, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: "west"}); status.Code(err) {
	case codes.OK:
		return "west", nil
	case codes.NotFound:
		return "east", nil
	default:
		return "", err
	}
}

func (b *failoverBed) callWebSocket(service string, port int) (cluster string, err error) {
	address := fmt.Sprintf("%s%s:%d", service, domain, port)
	config, err := websocket.NewConfig("ws://"+address+"/", "http://"+address)
	if err != nil {
		return "", err
	}
	conn, err := b.dial(context.Background(), address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	ws, err := websocket.NewClient(config, conn)
	if err == nil {
		err = websocket.Message.Receive(ws, &cluster)
	}
	return cluster, err
}

func (b *failoverBed) callTCP(service string, port int) (string, error) {
	conn, err := b.dial(context.Background(), fmt.Sprintf("%s%s:%d", service, domain, port))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "\x00who\n"); err != nil {
		return "", err
	}
	cluster, err := io.ReadAll(conn)
	return string(cluster), err
}
