package translate

import (
	"cmp"
	"slices"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// defaultPool is the connection pool of mesh services for which no DestinationRule sets one.
var defaultPool = func() *rule.Part {
	pool := profilePool(resilience.Patient, resilience.GiveUpTimeout)
	pool.Fast = profilePool(resilience.Fast, resilience.ConnectTimeout)
	return pool
}()

func profilePool(p resilience.Profile, connect time.Duration) *rule.Part {
	options, _ := p.HTTP2(connect)
	return &rule.Part{HTTP: rule.Encode(resilience.Pool(connect, options)), TCP: rule.Encode(resilience.Pool(connect, nil))}
}

// pool returns a DestinationRule's connection pool, or the default for nil, under the client's failure detection profile.
func (h *Host) pool(set *rule.Part, rules rule.Effective) *rule.Part {
	pool := cmp.Or(set, defaultPool)
	if cmp.Or(rules.FailureDetection(), h.Self.FailureDetection) == resilience.Fast && pool.Fast != nil {
		pool = pool.Fast
	}
	return h.withMeshKeepalive(pool)
}

// withMeshKeepalive gives a pool the TCP keepalive of MeshSettings, unless it has its own.
func (h *Host) withMeshKeepalive(pool *rule.Part) *rule.Part {
	k := h.Self.Protocols.TCPKeepalive
	if k == [3]uint32{} || pool.OwnKeepalive {
		return pool
	}
	later := rule.Encode(&clusterv3.Cluster{UpstreamConnectionOptions: &clusterv3.UpstreamConnectionOptions{
		TcpKeepalive: &corev3.TcpKeepalive{KeepaliveTime: u32(k[0]), KeepaliveInterval: u32(k[1]), KeepaliveProbes: u32(k[2])},
	}})
	out := *pool
	out.HTTP, out.TCP = slices.Concat(pool.HTTP, later), slices.Concat(pool.TCP, later)
	return &out
}

// withIdleLimit gives an ingress gateway's TCP route an idle timeout, unless a DestinationRule sets one. Its listener has no
// TCP keepalive, so nothing else would close the connections of clients that are gone.
func withIdleLimit(to []Resolved) []Resolved {
	if len(to) == 0 {
		return to
	}
	pool, set := *cmp.Or(to[0].Said.Pool, &rule.Part{}), &tcpproxyv3.TcpProxy{}
	if proto.Unmarshal(pool.Proxy, set) == nil && set.IdleTimeout == nil {
		set.IdleTimeout = duration(resilience.StrangerIdle)
		pool.Proxy = rule.Encode(set)
		to[0].Said.Pool = &pool
	}
	return to
}

// ApplicationIdle holds the idle timeouts that DestinationRules set for connections to an application, by target port.
type ApplicationIdle map[uint32]time.Duration

// Add records what the rules for a Service set for one of its workloads. The shortest timeout of a port applies.
func (a ApplicationIdle) Add(h *Host, rules rule.Effective, service *mesh.Service, w *mesh.Workload) {
	for _, subset := range rules.Subsets() {
		if part, _ := rules.Subset(subset); !inSubset(part, h.Self.Cluster, mesh.Locality{Region: h.Self.Region, Zone: w.Zone}, w.Labels) {
			continue
		}
		for _, p := range service.Ports {
			pool, target := rules.Settings(p.Number, subset, h.Self.Cluster).Pool, service.TargetPortAt(w, p)
			if pool != nil && pool.Idle > 0 && (a[target] == 0 || pool.Idle < a[target]) {
				a[target] = pool.Idle
			}
		}
	}
}
