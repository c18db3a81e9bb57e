package ecds

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/xdsname"
)

// managers moves the HTTP connection managers out of a gateway's listeners. Envoy decodes and hashes every filter chain several
// times for each version of a listener, and a manager is most of its chain.
//
// A manager's name has the hash of its content, so a change still replaces its chain, and no resource is ever updated. Envoy
// could not start the RDS subscription of a manager that arrives after its listener has warmed.
type managers struct {
	version string    // of the listeners that out replaces
	out     xds.State // those listeners, and their managers
	known   map[[sha256.Size]byte]*manager
}

// manager is a connection manager that Envoy gets by ECDS.
type manager struct {
	resource xds.Resource
	filter   *listenerv3.Filter // replaces it in its chain
	// sample has the manager without its routes, in a chain that no connection selects. With it, Envoy rejects a bad manager as
	// part of the listener, and keeps the old listener. Otherwise it would close the chain's connections. Most managers share one.
	sample *listenerv3.FilterChain
}

// move returns the resources that Envoy gets in place of the listeners of a configuration.
func (m *managers) move(state xds.State) xds.State {
	if state.Version(xds.ListenerType) == m.version {
		return m.out
	}
	before, listeners, moved := m.known, map[string]xds.Resource{}, map[string]xds.Resource{}
	m.version, m.known = state.Version(xds.ListenerType), map[[sha256.Size]byte]*manager{}
	for r := range state.All(xds.ListenerType) {
		l, samples := &listenerv3.Listener{}, map[string]*listenerv3.FilterChain{}
		// Only a matcher can leave a chain unselected, and QUIC requires the manager in the chain.
		if r.Body.UnmarshalTo(l) != nil || l.FilterChainMatcher == nil || l.UdpListenerConfig != nil {
			continue
		}
		for _, chain := range l.FilterChains {
			for i, f := range chain.Filters {
				sum := sha256.Sum256(f.GetTypedConfig().GetValue())
				one := before[sum]
				if one == nil {
					one = newManager(f, sum[:12], samples)
				}
				if one != nil {
					m.known[sum] = one
					chain.Filters[i], moved[one.resource.Name], samples[one.sample.Name] = one.filter, one.resource, one.sample
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(samples)) {
			l.FilterChains = append(l.FilterChains, samples[name])
		}
		if len(samples) > 0 {
			listeners[r.Name], _ = xds.New(r.Name, l) // what was decoded can be encoded
		}
	}
	m.out = m.out.With(xds.ListenerType, listeners).With(xds.ExtensionType, moved)
	return m.out
}

// newManager returns nil unless a filter is a connection manager with RDS. It reuses an equal one of the samples.
func newManager(f *listenerv3.Filter, hash []byte, samples map[string]*listenerv3.FilterChain) *manager {
	config := &hcmv3.HttpConnectionManager{}
	if f.GetTypedConfig().UnmarshalTo(config) != nil || config.GetRds().GetConfigSource() == nil {
		return nil
	}
	rds, source := config.RouteSpecifier, proto.CloneOf(config.GetRds().ConfigSource)
	name := fmt.Sprintf("%s%x|%s", xdsname.ManagerPrefix, hash, config.GetRds().RouteConfigName)
	source.InitialFetchTimeout = durationpb.New(0) // the listener must not warm without its manager
	out := &manager{filter: &listenerv3.Filter{Name: name, ConfigType: &listenerv3.Filter_ConfigDiscovery{
		ConfigDiscovery: &corev3.ExtensionConfigSource{ConfigSource: source, TypeUrls: []string{f.GetTypedConfig().TypeUrl}},
	}}}

	config.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{}}
	routeless := packed.New(config)
	sum := sha256.Sum256(routeless.Value)
	sample := &listenerv3.FilterChain{Name: fmt.Sprintf("%s%x", xdsname.ManagerPrefix, sum[:12]), Filters: []*listenerv3.Filter{{
		Name: f.Name, ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: routeless},
	}}}
	out.sample = cmp.Or(samples[sample.Name], sample)

	config.RouteSpecifier = rds
	addSlots(config)
	out.resource, _ = xds.New(name, &corev3.TypedExtensionConfig{Name: name, TypedConfig: packed.New(config)}) // as above
	return out
}
