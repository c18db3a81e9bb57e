package bootstrap

import (
	"fmt"
	"math"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	overloadv3 "github.com/envoyproxy/go-control-plane/envoy/config/overload/v3"
	downstreamv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/downstream_connections/v3"
	heapv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/fixed_heap/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// LeastDescriptors is the smallest RLIMIT_NOFILE an Envoy is started with. An idle one has 30 open, more with each
	// worker.
	LeastDescriptors = 256
	// usualDescriptors is the soft limit most systems give who asks for nothing.
	usualDescriptors = 1024
	// ownDescriptors are for what is no connection of the mesh: libraries, logs, listeners, workers, admin, the agent. Of
	// a small limit it is a quarter.
	ownDescriptors = 256
	// edgeListeners is the size of the largest range of edge ports, 16000-32767. Each takes a descriptor.
	edgeListeners = 16_768
)

// reserved is how many descriptors a role needs for other things than connections.
func reserved(kind mesh.ProxyKind) uint64 {
	if kind == mesh.Edge {
		return ownDescriptors + edgeListeners
	}
	return ownDescriptors
}

// most is how many connections Envoy takes before it refuses more, however many descriptors there are. Memory grows by
// some 30 kB for each.
func most(kind mesh.ProxyKind) uint64 {
	if kind != mesh.Sidecar {
		return 100_000
	}
	return 20_000
}

// WantedDescriptors is the RLIMIT_NOFILE beyond which more is of no use to a proxy of that role.
func WantedDescriptors(kind mesh.ProxyKind) uint64 { return 2*most(kind) + reserved(kind) }

// Limits bound the connections of one Envoy. An Envoy that gets no descriptor for a connection of its own ends in a
// segmentation fault (1.40; docs/design/routing.md#connection-limits), so what others open must never use up what it needs: it accepts
// connections up to half of the descriptors. proxy/rewrite/upstreamlimit keeps upstream connections within the rest.
type Limits struct {
	// Connections accepted, over all listeners but the admin's.
	Connections uint64
	// Inbound connections accepted for the application of a sidecar; 0 for a gateway. It is three quarters: whoever floods
	// the way in leaves the application its way out.
	Inbound uint64
}

// LimitsOf gives the limits that follow from the number of descriptors; 0 means 1,024.
func LimitsOf(kind mesh.ProxyKind, descriptors uint64) Limits {
	if descriptors == 0 {
		descriptors = usualDescriptors
	}
	l := Limits{Connections: min(most(kind), (descriptors-min(reserved(kind), descriptors/4))/2)}
	if kind == mesh.Sidecar {
		l.Inbound = l.Connections - l.Connections/4
	}
	return l
}

// ingressHeap is how much memory an ingress gateway takes before it accepts no further connection, in bytes. Envoy counts none by HTTP/3 among its
// connections, and each takes some 42 kB (docs/reference/http.md#http3): there is room for as many as by TCP, beside those.
const ingressHeap = 8 << 30

// heapLimit lowers ingressHeap to fit a memory limit, which is 0 if there is none. The rest is for the agent, Envoy's code and
// the kernel's socket buffers. Envoy's cgroup_memory monitor counts the page cache too, so it would shed load without need.
func heapLimit(memory uint64) uint64 {
	if memory == 0 {
		return ingressHeap
	}
	return min(ingressHeap, memory-min(max(memory/5, 64<<20), memory/2))
}

func overload(kind mesh.ProxyKind, connections, memory uint64) *overloadv3.OverloadManager {
	m := &overloadv3.OverloadManager{ResourceMonitors: []*overloadv3.ResourceMonitor{{
		Name: "envoy.resource_monitors.global_downstream_max_connections",
		ConfigType: &overloadv3.ResourceMonitor_TypedConfig{TypedConfig: pack(
			&downstreamv3.DownstreamConnectionsConfig{MaxActiveDownstreamConnections: int64(connections)})},
	}}}
	switch kind {
	case mesh.Ingress: // each request of an open connection may buffer a stream window
		watchHeap(m, heapLimit(memory), 1, "stop_accepting_connections", "stop_accepting_requests")
	case mesh.Sidecar:
		// This action is always on, and returns free pages every 10 s. Envoy would keep up to 100 MiB of what a burst or a
		// configuration dump has needed. The allocator's own thread for that delays Envoy's exit by up to a second.
		watchHeap(m, ingressHeap, 0, "shrink_heap")
	}
	return m
}

// watchHeap adds overload actions that start at a share of a heap size.
func watchHeap(m *overloadv3.OverloadManager, size uint64, share float64, actions ...string) {
	const heap = "envoy.resource_monitors.fixed_heap"
	m.ResourceMonitors = append(m.ResourceMonitors, &overloadv3.ResourceMonitor{
		Name: heap, ConfigType: &overloadv3.ResourceMonitor_TypedConfig{TypedConfig: pack(&heapv3.FixedHeapConfig{MaxHeapSizeBytes: size})},
	})
	for _, action := range actions {
		m.Actions = append(m.Actions, &overloadv3.OverloadAction{Name: "envoy.overload_actions." + action, Triggers: []*overloadv3.Trigger{{
			Name: heap, TriggerOneof: &overloadv3.Trigger_Threshold{Threshold: &overloadv3.ThresholdTrigger{Value: share}},
		}}})
	}
}

// runtime has what the configuration over ADS cannot say. Envoy's limit of 100 instructions a regular expression is raised:
// one that matches the identities of a thousand clusters is longer. The limit is about time in the days before RE2, which
// is linear.
func runtime(kind mesh.ProxyKind, limits Limits) *bootstrapv3.LayeredRuntime {
	keys := map[string]any{
		"re2.max_program_size.error_level":        1_000_000,
		"re2.max_program_size.warn_level":         1_000_000,
		"tracing.opentelemetry.flush_interval_ms": FlushEvery.Milliseconds(),
	}
	// Envoy reports the close of an internal listener's connection as a reset, and tcp_proxy then drops the bytes that it has not
	// sent yet: the end of every response to a request with "Connection: close".
	keys["envoy.reloadable_features.enable_send_rst_on_user_space_socket"] = false
	// With its newer parser, the HTTP inspector takes any word for a method, and closes a connection after 64 KiB without a line end.
	keys["envoy.reloadable_features.http_inspector_use_balsa_parser"] = false
	// Envoy then removes a #fragment before routes and policies see the path, instead of responding 400.
	keys["envoy.reloadable_features.http_reject_path_with_fragment"] = false
	// An overloaded proxy defers requests instead of HTTP/2 PINGs, so its peers do not take it for dead. A lower limit splits
	// the requests of a busy connection into more reads and writes (docs/performance.md#cost-of-a-request).
	keys["http.max_requests_per_io_cycle"] = 8
	keys[traffic.LongKey], keys[traffic.ShortKey] = traffic.LongConnection.Milliseconds(), traffic.LongConnection.Milliseconds()-1
	// Envoy closes a connection on which half of the streams are cancelled before their response, as when a server is slow for
	// everyone. The key is for the whole process, so gateways keep it. Plaintext ports still limit the rate of cancellations.
	if kind == mesh.Sidecar || kind == mesh.Edge {
		keys["overload.premature_reset_total_stream_count"] = math.MaxInt32
	}
	if kind == mesh.Sidecar {
		keys["envoy.resource_limits.listener."+mesh.InboundListener+".connection_limit"] = limits.Inbound
	}
	layer, err := structpb.NewStruct(keys)
	if err != nil {
		panic(fmt.Sprintf("bootstrap: runtime: %v", err))
	}
	return &bootstrapv3.LayeredRuntime{Layers: []*bootstrapv3.RuntimeLayer{
		{Name: "isthmus", LayerSpecifier: &bootstrapv3.RuntimeLayer_StaticLayer{StaticLayer: layer}},
		// What the agent switches while Envoy runs (proxy/envoy/runtime.go); the last layer counts.
		{Name: "agent", LayerSpecifier: &bootstrapv3.RuntimeLayer_AdminLayer_{AdminLayer: &bootstrapv3.RuntimeLayer_AdminLayer{}}},
	}}
}
