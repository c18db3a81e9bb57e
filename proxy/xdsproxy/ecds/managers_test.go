package ecds

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
)

const managerBytes = 5000

// listenerOf returns a listener with a filter chain and a large connection manager for each host.
func listenerOf(hosts int) *listenerv3.Listener {
	l := &listenerv3.Listener{Name: "443", FilterChainMatcher: &matcherv3.Matcher{}}
	for i := range hosts {
		name := fmt.Sprint("host", i)
		manager := packed.New(&hcmv3.HttpConnectionManager{
			StatPrefix:     strings.Repeat("x", managerBytes),
			RouteSpecifier: &hcmv3.HttpConnectionManager_Rds{Rds: &hcmv3.Rds{ConfigSource: &corev3.ConfigSource{}, RouteConfigName: name}},
			HttpFilters: []*hcmv3.HttpFilter{
				{Name: testFilter, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: packed.New(&chainv3.FilterChainConfig{})}},
			},
		})
		filter := &listenerv3.Filter{ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager}}
		l.FilterChains = append(l.FilterChains, &listenerv3.FilterChain{Name: name, Filters: []*listenerv3.Filter{filter}})
	}
	return l
}

func serve(d *rewrite.Driver, l *listenerv3.Listener) (xds.State, *listenerv3.Listener) {
	served := d.Apply(xds.State{}.Apply(xds.ListenerType, []xds.Resource{must(xds.New(l.Name, l))}, nil))
	r, _ := served.Get(xds.ListenerType, l.Name)
	return served, unpack(r.Body, &listenerv3.Listener{})
}

func TestOneMoreHostSendsEnvoyOneManager(t *testing.T) {
	const hosts = 100
	d := rewrite.New(New(true).Steps()...)
	before, old := serve(d, listenerOf(hosts))
	after, l := serve(d, listenerOf(hosts+1))
	if changed, removed := xds.Diff(before, after, xds.ExtensionType); len(changed) != 1 || len(removed) != 0 {
		t.Errorf("the managers %q have changed and %q are gone, want one new manager", changed, removed)
	}
	if size, most := proto.Size(l), 2*managerBytes+250*hosts; size > most {
		t.Errorf("the listener has %d bytes, want at most %d", size, most)
	}
	for _, chain := range old.FilterChains {
		if !slices.ContainsFunc(l.FilterChains, func(c *listenerv3.FilterChain) bool { return proto.Equal(c, chain) }) {
			t.Errorf("the chain %s has changed, so Envoy would close its connections", chain.Name)
		}
	}
	after, _ = serve(d, listenerOf(1))
	if after.Len(xds.ExtensionType) != 1 {
		t.Errorf("one host has %d managers", after.Len(xds.ExtensionType))
	}
}

func TestRequestedManagerIsNotTakenForASlot(t *testing.T) {
	slots := New(true)
	d := rewrite.New(slots.Steps()...)
	_, l := serve(d, listenerOf(1))
	name := l.FilterChains[0].Filters[0].Name
	slots.Stream().Asked(xds.Request{TypeURL: xds.ExtensionType, Subscribe: []string{name}})
	served, _ := serve(d, listenerOf(1))
	r, _ := served.Get(xds.ExtensionType, name)
	m := unpack(unpack(r.Body, &corev3.TypedExtensionConfig{}).TypedConfig, &hcmv3.HttpConnectionManager{})
	if got, want := m.HttpFilters[0].Name, slotName("host0", testFilter); got != want {
		t.Errorf("the manager's first filter is %s, want %s", got, want)
	}
}

func TestHTTP3KeepsItsManagersAndGetsSlots(t *testing.T) {
	udp := listenerOf(1)
	udp.UdpListenerConfig = &listenerv3.UdpListenerConfig{}
	_, l := serve(rewrite.New(New(true).Steps()...), udp)
	m := unpack(l.FilterChains[0].Filters[0].GetTypedConfig(), &hcmv3.HttpConnectionManager{})
	if got, want := m.HttpFilters[0].Name, slotName("host0", testFilter); got != want {
		t.Errorf("the manager's first filter is %s, want %s", got, want)
	}
}
