// Package priority keeps an Envoy cluster from having fewer priorities than a request in flight may remember.
//
// Envoy's previous_priorities plugin keeps a priority's index between retries, and Envoy 1.40 crashes if that index no longer
// exists. A cluster loses priorities when CDS rebuilds it, and an aggregate cluster also when a part loses its endpoints. Only
// the agent knows what its Envoy has had, so it pads both with unhealthy endpoints. Envoy skips a priority without any.
package priority

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	aggregatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/clusters/aggregate/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	// warming outlasts the 15 s for which a rebuilt cluster waits for EDS. Afterwards it keeps its priorities without padding.
	warming = 20 * time.Second
	// longestRequest is how long the priorities of a removed cluster are remembered.
	longestRequest = 24 * time.Hour
	// paddingCluster is the last part of every aggregate cluster.
	paddingCluster = "priority_padding"
	// maxPriority is Envoy's limit.
	maxPriority = 128
)

// Padder pads the configuration of one Envoy. Its maps are by cluster name. Only one goroutine may use it.
type Padder struct {
	driver *rewrite.Driver
	now    time.Time // of the current Apply
	// highest is the highest priority that a cluster has had, if that is not 0.
	highest map[string]uint32
	parts   map[string][]string // of aggregate clusters
	// rebuilt and removed have the times of these events, for clusters in highest.
	rebuilt, removed map[string]time.Time
	padded           map[string]bool // the load assignments that have padding
	// padding is paddingCluster, once it is needed. recount is set if it may have to grow.
	padding []xds.Resource
	recount bool
}

// New returns a Padder for an Envoy that has no configuration yet.
func New() *Padder {
	p := &Padder{
		highest: map[string]uint32{}, parts: map[string][]string{},
		rebuilt: map[string]time.Time{}, removed: map[string]time.Time{}, padded: map[string]bool{},
	}
	each := rewrite.Funcs{xds.ClusterType: p.padCluster, xds.EndpointType: p.padAssignment}
	p.driver = rewrite.New(rewrite.Step{Prepare: p.prepare, Each: each, Forget: p.forget})
	return p
}

// Apply returns the configuration that Envoy should get in place of state. Unless again is 0, the caller must call Apply
// after that time, to remove padding that is no longer needed.
func (p *Padder) Apply(state xds.State, now time.Time) (_ xds.State, again time.Duration) {
	p.now = now
	state = p.driver.Apply(state)
	if p.recount {
		p.padAggregates()
		p.recount = false
	}
	for name := range p.padded {
		if left := warming - now.Sub(p.rebuilt[name]); again == 0 || left < again {
			again = left
		}
	}
	return state.Apply(xds.ClusterType, p.padding, nil), again
}

func (p *Padder) prepare(pass *rewrite.Pass) {
	pass.Redo(xds.EndpointType, pass.Changed[xds.ClusterType]...)
	for name, at := range p.rebuilt {
		if p.now.Sub(at) >= warming {
			delete(p.rebuilt, name)
			pass.Redo(xds.EndpointType, name)
		}
	}
	for name, at := range p.removed {
		if p.now.Sub(at) >= longestRequest {
			delete(p.removed, name)
			delete(p.highest, name)
		}
	}
}

func (p *Padder) forget(typeURL, name string) {
	switch typeURL {
	case xds.EndpointType:
		delete(p.padded, name)
	case xds.ClusterType:
		delete(p.parts, name)
		if p.highest[name] > 0 {
			p.removed[name] = p.now
		}
	}
}

func (p *Padder) padCluster(_ *rewrite.Call, r xds.Resource) xds.Resource {
	name := r.Name
	delete(p.parts, name)
	delete(p.removed, name)
	c, aggregate := &clusterv3.Cluster{}, &aggregatev3.ClusterConfig{}
	switch {
	case r.Body.UnmarshalTo(c) != nil:
	case c.GetClusterType().GetTypedConfig().UnmarshalTo(aggregate) == nil:
		p.parts[name], p.recount = aggregate.Clusters, true
		aggregate.Clusters = append(aggregate.Clusters, paddingCluster)
		_ = c.GetClusterType().TypedConfig.MarshalFrom(aggregate) // what was decoded can be encoded
		// In panic mode the padding would get a share. Without it, the last resort is the first part's panic mode.
		c.CommonLbConfig = noPanic()
		r = encode(name, c)
		r.Composite = true // Envoy must get paddingCluster first
	case c.LoadAssignment != nil: // removing this padding would be another rebuild, so it stays
		if !p.pad(name, c.LoadAssignment) {
			return r
		}
		if c.GetType() == clusterv3.Cluster_LOGICAL_DNS { // allows only one endpoint
			c.ClusterDiscoveryType = &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STRICT_DNS}
		}
		return encode(name, c)
	case p.highest[name] > 0:
		p.rebuilt[name] = p.now
	}
	return r
}

// padAssignment runs after padCluster, as rewrite.Types has it.
func (p *Padder) padAssignment(_ *rewrite.Call, r xds.Resource) xds.Resource {
	delete(p.padded, r.Name)
	a := &endpointv3.ClusterLoadAssignment{}
	if r.Body.UnmarshalTo(a) != nil || !p.pad(r.Name, a) || p.rebuilt[r.Name].IsZero() {
		return r
	}
	p.padded[r.Name] = true
	return encode(r.Name, a)
}

// pad records the priorities of a cluster's endpoints. If it has had more, pad adds padding and returns true.
func (p *Padder) pad(name string, a *endpointv3.ClusterLoadAssignment) bool {
	var highest uint32
	for _, group := range a.Endpoints {
		if len(group.LbEndpoints) > 0 {
			highest = max(highest, group.Priority)
		}
	}
	p.raise(name, highest)
	if highest >= p.highest[name] {
		return false
	}
	a.Endpoints = append(a.Endpoints, padding(p.highest[name]))
	return true
}

// raise records that a cluster has a priority, and reports whether that is its highest so far.
func (p *Padder) raise(name string, priority uint32) bool {
	priority = min(priority, maxPriority)
	if priority <= p.highest[name] {
		return false
	}
	p.highest[name], p.recount = priority, true
	return true
}

// padAggregates gives paddingCluster as many priorities as any aggregate cluster has had.
func (p *Padder) padAggregates() {
	grown := false
	for name, parts := range p.parts {
		var count uint32
		for _, part := range parts {
			count += p.highest[part] + 1
		}
		p.raise(name, max(count, 2)-1)
		grown = p.raise(paddingCluster, p.highest[name]) || grown
	}
	if !grown {
		return
	}
	a := &endpointv3.ClusterLoadAssignment{ClusterName: paddingCluster}
	for priority := range p.highest[paddingCluster] + 1 {
		a.Endpoints = append(a.Endpoints, padding(priority))
	}
	c := &clusterv3.Cluster{Name: paddingCluster, LoadAssignment: a, CommonLbConfig: noPanic()}
	p.padding = []xds.Resource{encode(paddingCluster, c)}
}

// padding returns one unhealthy endpoint. If panic mode selects it, port 0 refuses the connection, and Envoy retries.
func padding(priority uint32) *endpointv3.LocalityLbEndpoints {
	address := &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{},
	}}}
	return &endpointv3.LocalityLbEndpoints{
		Priority: priority,
		Locality: &corev3.Locality{SubZone: paddingCluster},
		LbEndpoints: []*endpointv3.LbEndpoint{{
			HealthStatus:   corev3.HealthStatus_UNHEALTHY,
			HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}},
		}},
	}
}

func noPanic() *clusterv3.Cluster_CommonLbConfig {
	return &clusterv3.Cluster_CommonLbConfig{HealthyPanicThreshold: &typev3.Percent{}}
}

func encode(name string, m proto.Message) xds.Resource {
	r, _ := xds.New(name, m) // its strings are constants, or were decoded
	return r
}
