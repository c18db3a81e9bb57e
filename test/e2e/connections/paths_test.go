package connections

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/test/kit/behaviour"
)

// The paths. Clients run in north, and west is behind the hub east. Only east has routeByHost and an ingress gateway.
const (
	local          = "in the cluster"
	across         = "across clusters"
	twoExporters   = "to two exporters"
	throughHub     = "through a hub"
	external       = "external"
	externalByHost = "external with routeByHost"
	ingress        = "from an ingress gateway"
)

var clusters = []string{"east", "west", "north"}

// Each cluster has a server pod for each role.
const (
	steady    = "steady"
	disturbed = "disturbed"
)

// ports are those of every server.
var ports = map[behaviour.Protocol]int{
	behaviour.HTTP: 8000, behaviour.WebSocket: 8000, behaviour.DedicatedWebSocket: 8001, behaviour.GRPC: 8002,
	behaviour.TCP: 8003, behaviour.UndeclaredTCP: 8004, behaviour.UndeclaredHTTP: 8004,
}

const (
	servicePorts = "[{name: http, port: 8000}, {name: http-dedicated, port: 8001}, {name: grpc, port: 8002}, {name: tcp, port: 8003}, " +
		"{name: other, port: 8004}]"
	dedicatedPort = "portLevelSettings: [{port: {number: 8001}, connectionPool: {http: {h2UpgradePolicy: DO_NOT_UPGRADE}}}]"
	localDomain   = "." + topology.Namespace + ".svc.cluster.local"
	globalDomain  = "." + topology.Namespace + ".svc.clusterset.local"
)

// nodeAddress is where a pod reaches its node.
var nodeAddress = topology.PodBridge.Addr().String()

func object(api, kind, name, spec string) string {
	const format = "{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: %s}, spec: {%s}}"
	return fmt.Sprintf(format, api, kind, name, topology.Namespace, spec)
}

func istioObject(kind, name, spec string) string {
	return object("networking.istio.io/v1", kind, name, spec)
}

func exportedService(name, app string) []string {
	return []string{
		object("v1", "Service", name, fmt.Sprintf("selector: {app: %s}, ports: %s", app, servicePorts)),
		object("multicluster.x-k8s.io/v1beta1", "ServiceExport", name, ""),
	}
}

func destinationRule(name, host, policy string) string {
	return istioObject("DestinationRule", name, fmt.Sprintf("host: %s, trafficPolicy: {%s}", host, policy))
}

// objects returns a cluster's configuration. ROLE-CLUSTER is a service of one cluster, and ROLE-both one of east and west.
func objects(cluster string) (all []string) {
	for _, role := range []string{steady, disturbed} {
		own, both := role+"-"+cluster, role+"-both"
		all = append(all, exportedService(own, role)...)
		all = append(all, destinationRule(own, own+globalDomain, dedicatedPort))
		switch cluster {
		case "north":
			all = append(all, destinationRule(own+"-local", own+localDomain, dedicatedPort))
		case "west":
			all = append(all, exportedService(both, role)...)
			all = append(all, destinationRule(both, both+globalDomain, dedicatedPort))
		case "east":
			all = append(all, exportedService(both, role)...)
			all = append(all, destinationRule(both, both+globalDomain, dedicatedPort+", outlierDetection: {consecutive5xxErrors: 7}"))
			all = append(all, ingressObjects(role)...)
		}
	}
	if cluster == "east" {
		all = append(all, "{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, "+
			"spec: {routeByHost: true}}")
	}
	return all
}

// ingressPort returns the gateway's host and port for a protocol.
func ingressPort(role string, protocol behaviour.Protocol) (host string, port int) {
	host = fmt.Sprintf("%s-%d.example.com", role, ports[protocol])
	if protocol == behaviour.TCP || protocol == behaviour.UndeclaredTCP {
		return host, ports[protocol] + map[string]int{steady: 1000, disturbed: 2000}[role]
	}
	return host, 80
}

// ingressObjects route from east's ingress gateway to north.
func ingressObjects(role string) (all []string) {
	for _, protocol := range behaviour.All {
		if protocol == behaviour.WebSocket { // it shares the route of HTTP
			continue
		}
		host, port := ingressPort(role, protocol)
		kind := "http"
		if port != 80 {
			kind, host = "tcp", "*"
		}
		name := fmt.Sprintf("%s-%s-%d", role, kind, ports[protocol])
		all = append(all,
			istioObject("Gateway", name, fmt.Sprintf("selector: {istio: ingressgateway}, "+
				"servers: [{port: {number: %d, name: %s, protocol: %s}, hosts: [%q]}]", port, kind, strings.ToUpper(kind), host)),
			istioObject("VirtualService", name, fmt.Sprintf("hosts: [%q], gateways: [%s], "+
				"%s: [{route: [{destination: {host: %s, port: {number: %d}}}]}]", host, name, kind, role+"-north"+globalDomain, ports[protocol])))
	}
	return all
}

// mesh is a demo with clients and servers. It implements behaviour.Faults.
type mesh struct {
	*demo
	servers behaviour.Servers
	// moved is set once external names resolve to the steady servers.
	moved atomic.Bool

	mu       sync.Mutex          // guards the fields below
	networks map[string]*network // by CLUSTER/POD, or by CLUSTER for a node
	stops    map[string][]func() // of the servers, by their name
}

func newMesh(d *demo) *mesh {
	m := &mesh{demo: d, networks: map[string]*network{}, stops: map[string][]func(){}}
	d.t.Cleanup(func() {
		for name := range m.stops {
			m.stopServers(name)
		}
		for _, n := range m.networks {
			n.end()
		}
		for _, n := range m.networks {
			m.report(n.exited())
		}
	})
	return m
}

// report may be called from any goroutine.
func (m *mesh) report(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Error(err)
	}
}

func (m *mesh) network(name string) *network {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.networks[name]
}

// start adds the pod CLUSTER/POD or the node CLUSTER.
func (m *mesh) start(name, app string) (err error) {
	var n *network
	if cluster, pod, isPod := strings.Cut(name, "/"); isPod {
		n, err = m.pod(cluster, pod, app)
	} else {
		n, err = m.node(cluster)
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.networks[name] = n
	return nil
}

// serve starts a server at an address of a network.
func (m *mesh) serve(network, address, name string) error {
	var listeners []net.Listener
	oneForEachPort := append([]behaviour.Protocol{behaviour.GRPC, behaviour.HTTP, behaviour.DedicatedWebSocket}, behaviour.Bytes...)
	for _, p := range oneForEachPort {
		l, err := m.network(network).listen(address, ports[p])
		if err != nil {
			return fmt.Errorf("listen in %s: %w", network, err)
		}
		listeners = append(listeners, l)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stops[name] = append(m.stops[name], m.servers.Serve(name, listeners[0], listeners[1:]...))
	return nil
}

// startServer adds a pod whose server has the pod's name.
func (m *mesh) startServer(cluster, name, role string) error {
	if err := m.start(cluster+"/"+name, role); err != nil {
		return err
	}
	return m.serve(cluster+"/"+name, "0.0.0.0", name)
}

func (m *mesh) stopServers(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, stop := range m.stops[name] {
		stop()
	}
}

// linkAddress returns a node's other address, on the link between clusters.
func linkAddress(cluster string) string {
	layout, _ := topology.New(len(clusters), false) // the number is valid
	c, _ := layout.Cluster(cluster)
	return c.Node.Addr().String()
}

// startPaths sets up the demo for the table.
func startPaths(t *testing.T) *mesh {
	t.Helper()
	m := newMesh(startDemo(t, len(clusters), map[string]string{"isthmus-controlplane": `set -- "$@" --hub-ports=15500-15501`}))
	check(t, eventually(waitLimit, func() error { return m.run("", "--cluster", "west", "cluster", "set-gateway", "--via", "east") }))
	for _, cluster := range clusters {
		check(t, m.apply(cluster, objects(cluster)...))
	}
	var all errgroup.Group
	all.SetLimit(3)
	for _, cluster := range clusters {
		all.Go(func() error { return m.startServer(cluster, steady, steady) })
		all.Go(func() error { return m.startServer(cluster, behaviour.Old, disturbed) })
	}
	for _, name := range []string{"north", "east", localClient, "north/client", "north/job", "east/client", "east/job"} {
		all.Go(func() error { return m.start(name, "client") })
	}
	check(t, all.Wait())
	for _, node := range []string{"north", "east"} {
		check(t, errors.Join(m.serve(node, nodeAddress, steady), m.serve(node, linkAddress(node), behaviour.Old)))
	}
	return m
}

// localClient uses only the path in the cluster, so that its sidecar's memory shows what that path costs.
const localClient = "north/local-client"

// route returns the targets of all protocols. locate is called for each connection, as a resolver is.
func (m *mesh) route(from string, locate func(behaviour.Protocol) (host, address string, port int)) behaviour.Route {
	route, n := behaviour.Route{}, m.network(from)
	for _, protocol := range behaviour.All {
		host, _, port := locate(protocol)
		route[protocol] = behaviour.Target{Host: fmt.Sprint(host, ":", port), Dial: func(ctx context.Context) (net.Conn, error) {
			_, address, port := locate(protocol)
			return n.dial(ctx, address, port)
		}}
	}
	return route
}

func (m *mesh) serviceRoute(from, host string) behaviour.Route {
	return m.route(from, func(p behaviour.Protocol) (string, string, int) { return host, host, ports[p] })
}

func (m *mesh) externalRoute(from, role string) behaviour.Route {
	cluster, _, _ := strings.Cut(from, "/")
	return m.externalRouteTo(from, role, nodeAddress, linkAddress(cluster))
}

func (m *mesh) externalRouteTo(from, role, steadyAddress, oldAddress string) behaviour.Route {
	route := m.route(from, func(p behaviour.Protocol) (string, string, int) {
		address, port := steadyAddress, ports[p]
		if role == disturbed && !m.moved.Load() {
			address = oldAddress
		}
		if p == behaviour.UndeclaredTCP { // routeByHost inspects this port, because Services declare it as HTTP
			port = ports[behaviour.HTTP]
		}
		return role + ".outside.example", address, port
	})
	delete(route, behaviour.DedicatedWebSocket) // no rule applies
	return route
}

func (m *mesh) paths() []behaviour.Path {
	toService := func(name, from, suffix string) behaviour.Path {
		return behaviour.Path{
			Name: name, Steady: m.serviceRoute(from, steady+suffix), Disturbed: m.serviceRoute(from, disturbed+suffix),
			Job: m.serviceRoute("north/job", disturbed+suffix), Large: from == localClient,
		}
	}
	toExternal := func(name, cluster string) behaviour.Path {
		from := cluster + "/client"
		return behaviour.Path{
			Name: name, Steady: m.externalRoute(from, steady), Disturbed: m.externalRoute(from, disturbed),
			Job: m.externalRoute(cluster+"/job", disturbed),
		}
	}
	// These clients run on the gateway's node, because the demo's forwarder from the host would lose resets.
	throughIngress := func(role string) behaviour.Route {
		return m.route("east", func(p behaviour.Protocol) (string, string, int) {
			host, port := ingressPort(role, p)
			return host, nodeAddress, port
		})
	}
	return []behaviour.Path{
		toService(local, localClient, "-north"+localDomain),
		toService(across, "north/client", "-east"+globalDomain),
		toService(twoExporters, "north/client", "-both"+globalDomain),
		toService(throughHub, "north/client", "-west"+globalDomain),
		toExternal(external, "north"),
		toExternal(externalByHost, "east"),
		{Name: ingress, Steady: throughIngress(steady), Disturbed: throughIngress(disturbed)},
	}
}

func (m *mesh) eachCluster(f func(cluster string) error) {
	var all errgroup.Group
	for _, cluster := range clusters {
		all.Go(func() error { return f(cluster) })
	}
	m.report(all.Wait())
}

func (m *mesh) fault(action string) {
	m.eachCluster(func(cluster string) error {
		return m.control.Fault(m.t.Context(), action, cluster+"/"+topology.SidecarOf(behaviour.Old).Name)
	})
}

func (m *mesh) Freeze() { m.fault(control.Freeze) }
func (m *mesh) Thaw()   { m.fault(control.Restore) }

func (m *mesh) EndJobs() {
	m.network("north/job").end()
	m.network("east/job").end()
}

func (m *mesh) Move() {
	m.eachCluster(func(cluster string) error { return m.startServer(cluster, "new", disturbed) })
	m.moved.Store(true)
	m.stopServers(behaviour.Old)
	m.eachCluster(func(cluster string) error {
		old := m.network(cluster + "/" + behaviour.Old)
		old.end()
		return old.exited()
	})
}
