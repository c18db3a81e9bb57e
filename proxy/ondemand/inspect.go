package ondemand

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/ondemand/detect"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/xdsname"
)

// This file keeps external traffic out of the agent under routeByHost.
//
// Envoy runs a listener's inspectors before it knows the destination's listener, so the catch-all listener can have none. This
// package adds copies of it that do, at the wildcard address of each named port. Envoy hands them only the connections that have
// no listener of their own. The agent makes the copies because it can remember their ports: a listener whose addresses change
// closes its connections. See docs/design/xds.md#routing-by-host.

const (
	// ownPorts is how many ports, from that of the catch-all listener on, are reserved for the proxy's own listeners.
	ownPorts = 100
	// splitIdle ends a connection from the splitter to the agent, which would otherwise outlive the workload's.
	splitIdle = 250 * time.Millisecond
)

// group is the ports that appeared together, and so share a listener.
type group struct {
	ports   []uint32
	silence time.Duration
}

// inspector is owned by the Driver's goroutine.
type inspector struct {
	state xds.State
	table hostload.Table
	// names can be those of hosts, and are sorted. shortNames are the ExternalName Services' without a namespace.
	names, shortNames []string
	groups            []group
}

// InspectStep returns the rewrite. It must follow that of package detect, which would take its listeners for those of undeclared ports.
func InspectStep() rewrite.Step {
	x := &inspector{}
	return rewrite.Step{Prepare: x.follow, Each: rewrite.Funcs{
		xds.ListenerType: rewrite.Try(x.listener), xds.RouteType: rewrite.Try(x.routes), xds.ClusterType: rewrite.Try(limitIdle),
	}}
}

// follow reads the ports and the names.
func (x *inspector) follow(pass *rewrite.Pass) {
	before := x.state
	x.state = pass.State
	old, _ := before.Get(xds.OnDemandType, hostload.Resource)
	r, _ := x.state.Get(xds.OnDemandType, hostload.Resource)
	if old.Version != r.Version {
		m := &workloadpb.OnDemand{}
		x.table = hostload.Table{}
		off := r.Body.UnmarshalTo(m) != nil || json.Unmarshal(m.ByHost, &x.table) != nil
		if off || x.table.RegistryOnly || len(x.table.Names) == 0 { // a stored table can lack the names
			x.table, x.groups = hostload.Table{}, nil
		}
		x.addPorts()
	} else if len(x.groups) == 0 {
		return
	} else if !entriesChanged(before, x.state) {
		if slices.Contains(pass.Changed[xds.ListenerType], xds.LoadedListener) {
			pass.Redo(xds.ListenerType, xdsname.OutboundListener)
		}
		return
	}
	x.collectNames()
	pass.Redo(xds.ListenerType, xdsname.OutboundListener)
	pass.Redo(xds.RouteType, hostload.Routes)
}

func (x *inspector) addPorts() {
	added := slices.DeleteFunc(slices.Clone(x.table.Inspected), func(port uint32) bool {
		return slices.ContainsFunc(x.groups, func(g group) bool { return slices.Contains(g.ports, port) })
	})
	if len(added) > 0 {
		x.groups = append(x.groups, group{added, x.table.Silence})
	}
}

func isEntry(name string) bool {
	_, _, service := mesh.ParseHost(mesh.Host(name))
	return !service
}

func entriesChanged(a, b xds.State) bool {
	changed, removed := xds.Diff(a, b, xds.NameTableType)
	return slices.ContainsFunc(changed, isEntry) || slices.ContainsFunc(removed, isEntry)
}

func (x *inspector) collectNames() {
	names := slices.Clone(x.table.Names)
	for r := range x.state.All(xds.NameTableType) {
		if isEntry(r.Name) && r.Name != "*" {
			names = append(names, r.Name)
		}
	}
	all, short := map[string]bool{}, map[string]bool{}
	for _, name := range names {
		name = strings.ToLower(name)
		all[name], all[name+"."] = true, true
	}
	for alias := range x.table.Aliases {
		name, _, _ := strings.Cut(alias, ".")
		short[name] = true
	}
	x.names, x.shortNames = slices.Sorted(maps.Keys(all)), slices.Sorted(maps.Keys(short))
}

func (x *inspector) routes(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	config := &routev3.RouteConfiguration{}
	if r.Name != hostload.Routes || len(x.groups) == 0 || r.Body.UnmarshalTo(config) != nil || len(config.VirtualHosts) == 0 {
		return r, nil
	}
	config.VirtualHosts[0].Domains = x.names
	return xds.New(r.Name, config)
}

func (x *inspector) listener(call *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if r.Name != xds.UnlistedListener && (r.Name != xdsname.OutboundListener || len(x.groups) == 0) {
		return r, nil
	}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	if r.Name == xds.UnlistedListener {
		l.UseOriginalDst = nil // a copy would return its connections to the agent
		return xds.New(r.Name, l)
	}
	own := l.GetAddress().GetSocketAddress().GetPortValue()
	passExternalTLS(l.GetFilterChainMatcher(), slices.Concat(x.names, x.shortNames))
	x.addLoaded(l)
	for i, g := range x.groups {
		g.ports = slices.DeleteFunc(slices.Clone(g.ports), func(port uint32) bool { return own <= port && port < own+ownPorts })
		if len(g.ports) == 0 {
			continue
		}
		name := fmt.Sprint(hostload.Routes, "_", i)
		copied, err := xds.New(name, inspecting(name, l, g))
		if err != nil {
			return r, err
		}
		call.Add(copied)
	}
	return r, nil
}

// addLoaded adds the headless pods of xds.LoadedListener, which hands its connections to the copies. It has more than the
// catch-all listener while a Service comes from the reserve.
func (x *inspector) addLoaded(catchAll *listenerv3.Listener) {
	r, _ := x.state.Get(xds.ListenerType, xds.LoadedListener)
	loaded, list := &listenerv3.Listener{}, catchAll.GetFilterChainMatcher().GetMatcherList()
	if list == nil || r.Body.UnmarshalTo(loaded) != nil {
		return
	}
	list.Matchers = slices.Concat(loaded.GetFilterChainMatcher().GetMatcherList().GetMatchers(), list.Matchers)
	AddInspectChains(catchAll, loaded)
}

// AddInspectChains gives a listener the filter chains of another, except those whose names it has.
func AddInspectChains(to, from *listenerv3.Listener) {
	for _, chain := range from.FilterChains {
		if !slices.ContainsFunc(to.FilterChains, func(c *listenerv3.FilterChain) bool { return c.Name == chain.Name }) {
			to.FilterChains = append(to.FilterChains, chain)
		}
	}
}

// inspecting returns a listener with the chains of the catch-all.
func inspecting(name string, catchAll *listenerv3.Listener, g group) *listenerv3.Listener {
	wildcard := func(port uint32) *corev3.Address {
		at := &corev3.SocketAddress{Address: "0.0.0.0", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port}}
		return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: at}}
	}
	l := &listenerv3.Listener{
		Name: name, StatPrefix: mesh.OutboundListeners, Address: wildcard(g.ports[0]), BindToPort: wrapperspb.Bool(false),
		TrafficDirection: catchAll.TrafficDirection, FilterChainMatcher: catchAll.FilterChainMatcher,
		FilterChains: catchAll.FilterChains, DefaultFilterChain: catchAll.DefaultFilterChain,
		ListenerFilters: detect.Inspectors(), ListenerFiltersTimeout: durationpb.New(g.silence), ContinueOnListenerFiltersTimeout: true,
	}
	for _, port := range g.ports[1:] {
		l.AdditionalAddresses = append(l.AdditionalAddresses, &listenerv3.AdditionalAddress{Address: wildcard(port)})
	}
	return l
}

func limitIdle(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	c, options := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}
	if r.Name != hostload.Splitter || r.Body.UnmarshalTo(c) != nil {
		return r, nil
	}
	packed.Edit(c.TypedExtensionProtocolOptions[string(proto.MessageName(options))], options, func(o *httpv3.HttpProtocolOptions) {
		common := &corev3.HttpProtocolOptions{IdleTimeout: durationpb.New(splitIdle)}
		proto.Merge(o, &httpv3.HttpProtocolOptions{CommonHttpProtocolOptions: common})
	})
	return xds.New(r.Name, c)
}
