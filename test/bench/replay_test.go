package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/demo/call"
	"isthmus.dev/isthmus/test/kit/testport"
)

// replay is the part of two sidecars' configuration that a request from east to reviews in north passes through. It runs in
// static Envoys on the loopback interface, so that it can be edited.
type replay struct {
	Client, Server replaySide
	// Egress is the client's internal listener and Gateway its cluster. Without them the client connects to the gateway itself.
	Egress, Gateway object
	Endpoint        object // the slot
}

type replaySide struct {
	Bootstrap, Listener, Routes, Cluster object
}

// at follows object keys and list indexes.
func at(v any, path ...any) any {
	for _, step := range path {
		switch key := step.(type) {
		case string:
			v = v.(object)[key]
		case int:
			v = v.([]any)[key]
		}
	}
	return v
}

// walk visits every object in v, parents first.
func walk(v any, visit func(object)) {
	switch v := v.(type) {
	case object:
		visit(v)
		for _, child := range v {
			walk(child, visit)
		}
	case []any:
		for _, child := range v {
			walk(child, visit)
		}
	}
}

// find returns the first object of a type in v that has a field with a value.
func find(b *testing.B, v any, kind, field, value string) (found object) {
	b.Helper()
	walk(v, func(o object) {
		if t, _ := o["@type"].(string); found == nil && strings.HasSuffix(t, "."+kind) && o[field] == value {
			found = o
		}
	})
	if found == nil {
		b.Fatalf("the configuration has no %s whose %s is %q", kind, field, value)
	}
	delete(found, "@type")
	return found
}

func (s replaySide) chain() object {
	if c, ok := s.Listener["default_filter_chain"]; ok {
		return c.(object)
	}
	return at(s.Listener, "filter_chains", 0).(object)
}

func (s replaySide) manager() object {
	filters := s.chain()["filters"].([]any)
	return at(filters, len(filters)-1, "typed_config").(object)
}

func (s replaySide) virtualHost() object { return at(s.Routes, "virtual_hosts", 0).(object) }

// captureReplay reads the configuration that the demo's sidecars run with.
func captureReplay(b *testing.B, d *demo) replay {
	const host = "reviews" + domain
	const outbound, inbound = "outbound|8080||" + host, "inbound|8080||"
	caller := d.caller(b, "east")
	d.requests(b, "east", caller, call.Config{Host: host, Port: 8080, Count: 1, Concurrency: 1}) // the sidecar now has the host
	dump := func(cluster, pod string) (o object) {
		out, _ := isthmus(b, "", "--dir", d.dir, "--cluster", cluster, "proxy", "config", "all", pod+".shop", "-o", "json")
		decode(b, out, &o)
		walk(o, func(o object) { delete(o, "draining_state"); delete(o, "warming_state") })
		return o
	}
	client, server := dump("east", caller), dump("north", reviewsPod)
	r := replay{
		Client: replaySide{
			Bootstrap: at(client, "configs", 0, "bootstrap").(object),
			Routes:    find(b, client, "RouteConfiguration", "name", host+":8080"), Cluster: find(b, client, "Cluster", "name", outbound),
		},
		Server: replaySide{
			Bootstrap: at(server, "configs", 0, "bootstrap").(object), Listener: find(b, server, "Listener", "name", "inbound"),
			Routes: find(b, server, "RouteConfiguration", "name", inbound), Cluster: find(b, server, "Cluster", "name", inbound),
		},
		Egress: find(b, client, "Listener", "name", "egress_north"), Gateway: find(b, client, "Cluster", "name", "gateway|north"),
		Endpoint: at(find(b, client, "ClusterLoadAssignment", "cluster_name", outbound), "endpoints", 0, "lb_endpoints", 0).(object),
	}
	walk(client, func(o object) {
		if c, ok := o["default_filter_chain"].(object); ok && c["name"] == host+":8080" {
			r.Client.Listener = object{"traffic_direction": o["traffic_direction"], "default_filter_chain": c}
		}
	})
	// Nothing redirects connections here.
	r.Server.Listener = object{"traffic_direction": r.Server.Listener["traffic_direction"], "filter_chains": []any{r.Server.chain()}}
	delete(r.Server.chain(), "transport_socket_connect_timeout") // a handshake under callgrind takes seconds
	delete(r.Server.Cluster, "upstream_bind_config")
	walk(r.Server.Cluster, func(o object) {
		if _, ok := o["idle_timeout"]; ok {
			o["idle_timeout"] = "600s" // or connections to the application would close between rounds
		}
	})
	for _, s := range []replaySide{r.Client, r.Server} {
		walk(s.Cluster, func(o object) {
			if _, ok := o["connect_timeout"]; ok {
				o["connect_timeout"] = "600s"
			}
			if _, ok := o["connection_keepalive"]; ok { // PINGs follow the clock, not the requests
				o["connection_keepalive"] = object{"interval": "600s", "timeout": "600s", "connection_idle_interval": "600s"}
			}
		})
		for _, field := range []string{"admin", "dynamic_resources", "cluster_manager", "stats_sinks"} {
			delete(s.Bootstrap, field)
		}
		s.Bootstrap["node"] = object{"id": "replay", "cluster": "replay"}
	}
	return r
}

func (r replay) encode(b *testing.B) []byte {
	text, err := json.Marshal(r)
	if err != nil {
		b.Fatal(err)
	}
	return text
}

func (r replay) clone(b *testing.B) (out replay) {
	decode(b, r.encode(b), &out)
	return out
}

// install adds a replay's listeners and clusters to two bootstraps, under names that contain its port.
func (r replay) install(b *testing.B, client, server object, ports chainPorts) {
	r = r.clone(b)
	name := func(s string) string { return fmt.Sprint(s, "-", ports.client) }
	add := func(bootstrap object, list string, o object) {
		walk(o, func(o object) { delete(o, "sds_config"); delete(o, "eds_cluster_config") })
		resources := bootstrap["static_resources"].(object)
		resources[list] = append(resources[list].([]any), o)
	}
	side := func(s replaySide, bootstrap object, port int, endpoints object) {
		walk(s.Routes, func(o object) {
			if _, ok := o["cluster"]; ok {
				o["cluster"] = name("upstream")
			}
		})
		delete(s.manager(), "rds")
		s.manager()["route_config"], s.Listener["address"] = s.Routes, loopback(port)
		s.Cluster["name"], s.Cluster["type"], s.Cluster["load_assignment"] = name("upstream"), "STATIC", endpoints
		add(bootstrap, "listeners", s.Listener)
		add(bootstrap, "clusters", s.Cluster)
	}
	endpoint := r.Endpoint["endpoint"].(object)
	endpoint["hostname"], endpoint["address"] = slotSNI, loopback(ports.gateway)
	if r.Egress != nil {
		endpoint["address"] = object{"envoy_internal_address": object{"server_listener_name": name("egress")}}
		r.Egress["name"], at(r.Egress, "filter_chains", 0, "filters", 0, "typed_config").(object)["cluster"] = name("egress"), name("gateway")
		r.Gateway["name"], r.Gateway["type"], r.Gateway["load_assignment"] = name("gateway"), "STATIC", assignment("gateway", ports.gateway)
		add(client, "listeners", r.Egress)
		add(client, "clusters", r.Gateway)
	}
	side(r.Client, client, ports.client, object{"cluster_name": "slots", "endpoints": []any{object{"lb_endpoints": []any{r.Endpoint}}}})
	side(r.Server, server, ports.server, assignment("app", ports.app))
}

// startReplays returns a chain for each replay, and the static chain last. Replays with equal bootstraps share their
// processes, so that the differences between processes do not hide those between configurations. wrap changes the
// sidecars' commands.
func startReplays(b *testing.B, replays []replay, wrap func([]string) []string) []proxyChain {
	type sidecars struct {
		client, server object
		chains         []int
	}
	free := freePorts(b, 3*len(replays)+4)
	certs, app := newStaticCerts(b), free[len(free)-1]
	chains, pairs := make([]proxyChain, len(replays)+1), map[string]*sidecars{}
	var listeners, clusters []any
	for i := range chains {
		ports := chainPorts{free[3*i], free[3*i+1], free[3*i+2], app}
		listener, cluster := staticGateway(b, ports)
		listeners, clusters = append(listeners, listener), append(clusters, cluster)
		chains[i] = proxyChain{host: "127.0.0.1", port: uint16(ports.client), replicas: 1}
		if i == len(replays) {
			client, server := staticSidecars(b, certs, ports)
			for _, field := range []string{"watchdogs", "stats_flush_on_admin"} { // by default, timers wake the worker ten times a second
				client[field], server[field] = replays[0].Client.Bootstrap[field], replays[0].Server.Bootstrap[field]
			}
			for _, s := range []object{client, server} {
				at(s, "static_resources", "clusters", 0).(object)["connect_timeout"] = "600s"
			}
			pairs["static"] = &sidecars{client, server, []int{i}}
			break
		}
		r := replays[i].clone(b)
		key := fmt.Sprint(r.Client.Bootstrap, r.Server.Bootstrap)
		if pairs[key] == nil {
			pairs[key] = &sidecars{client: withoutAgent(b, r.Client.Bootstrap, certs.client), server: withoutAgent(b, r.Server.Bootstrap, certs.server)}
		}
		pairs[key].chains = append(pairs[key].chains, i)
		replays[i].install(b, pairs[key].client, pairs[key].server, ports)
	}
	startProcess(b, reviewsCommand(b, app))
	gateway := startProcess(b, envoyCommand(b, staticBootstrap(nil, listeners, clusters)))
	for _, p := range pairs {
		client, server := startProcess(b, wrap(envoyCommand(b, p.client))), startProcess(b, wrap(envoyCommand(b, p.server)))
		for _, i := range p.chains {
			chains[i].client, chains[i].gateway, chains[i].servers = client, gateway, server
		}
	}
	return chains
}

// withoutAgent gives a bootstrap its certificates, and an agent that never accepts a connection. Envoy drops the spans.
func withoutAgent(b *testing.B, bootstrap object, secrets []any) object {
	agent := at(bootstrap, "static_resources", "clusters", 0)
	walk(agent, func(o object) {
		if _, ok := o["pipe"]; ok {
			o["pipe"] = object{"path": filepath.Join(b.TempDir(), "none")}
		}
	})
	bootstrap["static_resources"] = object{"secrets": secrets, "listeners": []any{}, "clusters": []any{agent}}
	return bootstrap
}

func freePorts(b *testing.B, n int) (ports []int) {
	for range n {
		ports = append(ports, int(testport.Reserve(b).Port()))
	}
	return ports
}

// startProcess runs a command until the benchmark ends.
func startProcess(b *testing.B, argv []string) (pids []int) {
	cmd := exec.CommandContext(b.Context(), argv[0], argv[1:]...)
	cmd.Stderr, cmd.Env = os.Stderr, slices.Concat(os.Environ(), []string{"ISTHMUS_PEER=shop/caller/caller/v1"})
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cmd.Wait() })
	return []int{cmd.Process.Pid}
}
