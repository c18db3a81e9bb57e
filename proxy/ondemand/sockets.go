package ondemand

import (
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

type hop struct{ typeURL, name, socket string }

// hops are the resources that lead to the agent and back, with the file names of their Unix sockets.
var hops = []hop{
	{xds.ClusterType, xds.OnDemandCluster, xds.OnDemandSocket},
	{xds.ListenerType, xds.LoadedListener, xds.LoadedSocket},
	{xds.ListenerType, xds.UnlistedListener, xds.UnlistedSocket},
	{xds.ClusterType, hostload.Splitter, xds.OnDemandSocket},
	{xds.ListenerType, hostload.Splitter, hostload.Socket},
}

type sockets struct {
	// addresses and gates replace Unix sockets, by file name. They do not change after ListenOn.
	addresses map[string]netip.AddrPort
	gates     map[string]*loopback.Gate
}

// ListenOn replaces the Unix sockets with loopback connections, which carry resets, and returns the listener for Serve.
// It must precede the first configuration. Close must follow, even after an error.
func (l *Loader) ListenOn(network loopback.Network) (net.Listener, error) {
	listener, err := network.Listen()
	if err != nil {
		return nil, err
	}
	s := &l.sockets
	s.addresses = map[string]netip.AddrPort{xds.OnDemandSocket: listener.Addr().(*net.TCPAddr).AddrPort()}
	s.gates = map[string]*loopback.Gate{}
	for _, hop := range hops {
		if hop.typeURL != xds.ListenerType || hop.socket == hostload.Socket { // HTTP needs no resets
			continue
		}
		gate, err := network.OpenGate()
		if err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		s.addresses[hop.socket], s.gates[hop.socket] = gate.Address, gate
	}
	return listener, nil
}

// Close releases the addresses of ListenOn. Envoy must have exited.
func (l *Loader) Close() {
	for _, gate := range l.sockets.gates {
		gate.Close()
	}
}

func (l *Loader) connect(socket string) (net.Conn, error) {
	if gate := l.sockets.gates[socket]; gate != nil {
		return gate.Dial()
	}
	return net.Dial("unix", filepath.Join(l.cfg.Dir, socket))
}

// Steps implements xdsproxy.Rewrite. The control plane cannot know where the sockets are.
func (l *Loader) Steps() []rewrite.Step {
	steps := []rewrite.Step{l.aliasStep(), editHops(l.setPath), l.detecting.Step(), editHops(l.setAddress), InspectStep()}
	if l.cfg.IPv6 {
		steps = append(steps, rewrite.Step{Each: rewrite.Funcs{xds.ListenerType: inBothFamilies}})
	}
	return steps
}

func (l *Loader) setPath(m proto.Message, socket string) {
	for _, a := range pipesOf(m) {
		a.GetPipe().Path = filepath.Join(l.cfg.Dir, socket)
	}
}

func (l *Loader) setAddress(m proto.Message, socket string) {
	if !l.sockets.addresses[socket].IsValid() {
		return
	}
	for _, a := range pipesOf(m) {
		a.Address = loopback.EnvoyAddress(l.sockets.addresses[socket]).Address
	}
	listener, ok := m.(*listenerv3.Listener)
	if !ok {
		return
	}
	// For use_original_dst, Envoy appends a listener filter that replaces the PROXY header's destination with the TCP socket's own.
	// Only this field of the first chain puts the PROXY filter, which is the listener's only one, after that.
	if first := append(slices.Clip(listener.FilterChains), listener.DefaultFilterChain)[0]; first != nil {
		listener.ListenerFilters = nil
		//lint:ignore SA1019 its replacement runs too early
		first.UseProxyProto = wrapperspb.Bool(true)
	}
}

// editHops returns a step that changes the resources of the hops.
func editHops(change func(m proto.Message, socket string)) rewrite.Step {
	edit := func(_ *rewrite.Call, r xds.Resource) xds.Resource {
		for _, hop := range hops {
			if hop.name == r.Name && hop.typeURL == r.Body.TypeUrl {
				return edited(r, func(m proto.Message) { change(m, hop.socket) })
			}
		}
		return r
	}
	return rewrite.Step{Each: rewrite.Funcs{xds.ClusterType: edit, xds.ListenerType: edit}}
}

// edited returns an invalid resource unchanged, for Envoy to reject.
func edited(r xds.Resource, change func(proto.Message)) xds.Resource {
	m, err := r.Body.UnmarshalNew()
	if err != nil {
		return r
	}
	change(m)
	changed, err := xds.New(r.Name, m)
	if err != nil {
		return r
	}
	return changed
}

// pipesOf returns the addresses of a listener or a cluster that are Unix sockets.
func pipesOf(m proto.Message) (all []*corev3.Address) {
	switch m := m.(type) {
	case *listenerv3.Listener:
		all = append(all, m.GetAddress())
	case *clusterv3.Cluster:
		for _, group := range m.GetLoadAssignment().GetEndpoints() {
			for _, e := range group.GetLbEndpoints() {
				all = append(all, e.GetEndpoint().GetAddress())
			}
		}
	}
	return slices.DeleteFunc(all, func(a *corev3.Address) bool { return a.GetPipe() == nil })
}
