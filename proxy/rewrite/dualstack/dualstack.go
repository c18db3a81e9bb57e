// Package dualstack adapts a proxy's configuration to the IP families of its network namespace, which only the agent knows.
//
// A gateway that has IPv6 also listens on it (listeners.go). Every proxy loses the addresses of other members' gateways
// that it cannot reach (gateways.go), and resolves external hosts in a family that leaves its network (lookup.go).
// docs/design/ipv6.md gives the reasons.
package dualstack

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// network is what the kernel reports about IPv6. None of its methods sends a packet.
type network interface {
	// hasAddress reports whether an interface has an IPv6 address other than a loopback or link-local one.
	hasAddress() bool
	// hasIPv4 is hasAddress for IPv4, and counts link-local addresses: EKS gives one to IPv6 pods for their egress.
	hasIPv4() bool
	// isPublic is hasAddress without unique local addresses.
	isPublic() bool
	hasRoute(to netip.AddrPort) bool
	inUse(port) bool
}

// Adapter adapts the configuration of one Envoy, which must run in the agent's network namespace.
type Adapter struct {
	kind    mesh.ProxyKind
	log     *slog.Logger
	network network
	changed bell.Bell

	mu   sync.Mutex // guards the fields below
	last xds.State
	// pruned replace the control plane's load assignments of these names.
	pruned map[string]xds.Resource
	// ports has whether a port is also opened over IPv6. A decision is final, because Envoy cannot add an address to a listener.
	ports map[port]bool
	// gateways are the load assignments of other members' gateways that have an IPv6 address, by name.
	gateways       map[string]xds.Resource
	usable, dialed bool
}

// New returns an Adapter for a kind of proxy.
func New(kind mesh.ProxyKind, log *slog.Logger) *Adapter { return newAdapter(kind, log, kernel{}) }

func newAdapter(kind mesh.ProxyKind, log *slog.Logger, n network) *Adapter {
	return &Adapter{
		kind: kind, log: log, network: n, usable: n.hasAddress(),
		ports: map[port]bool{}, gateways: map[string]xds.Resource{},
	}
}

// Steps implements xdsproxy.Rewrite.
func (a *Adapter) Steps() []rewrite.Step {
	each := rewrite.Funcs{xds.ListenerType: a.listenOnBoth, xds.ClusterType: rewrite.Try(a.preferIPv4)}
	return []rewrite.Step{{Source: a.prune, Each: each}}
}

// prune hides the gateway addresses without a route from all steps, so that the agent does not probe them either.
func (a *Adapter) prune(state xds.State) xds.State {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.followGateways(state) {
		a.checkRoutes()
	}
	a.last = state
	return state.Apply(xds.EndpointType, slices.Collect(maps.Values(a.pruned)), nil)
}

// Watch signals when the steps or Usable would give another result, as bell.Bell.Watch does.
func (a *Adapter) Watch(ctx context.Context) <-chan struct{} { return a.changed.Watch(ctx) }

// Usable reports whether the proxy has IPv6, and a route to each member in its configuration that has only IPv6 addresses.
func (a *Adapter) Usable() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.usable
}

// Dialed reports whether Envoy has ever been given an IPv6 address of a gateway, so that it may have connections to one.
func (a *Adapter) Dialed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.dialed
}

// Run follows the kernel's IPv6 addresses and routes until ctx ends. If it cannot, the proxy continues with those that it knows.
func (a *Adapter) Run(ctx context.Context) error {
	if err := a.followKernel(ctx); ctx.Err() == nil {
		a.log.Warn("cannot watch IPv6 routes; restart the proxy after they change", "err", err)
		<-ctx.Done()
	}
	return ctx.Err()
}

func (a *Adapter) followKernel(ctx context.Context) error {
	const groups = unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV6_ROUTE
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: groups})
	if err != nil {
		return err
	}
	closeConn := func() { _ = conn.Close() } // nothing was written
	defer closeConn()
	defer context.AfterFunc(ctx, closeConn)()
	for {
		a.refresh()
		if _, err := conn.Receive(); err != nil && !errors.Is(err, unix.ENOBUFS) { // lost events are a change too
			return err
		}
	}
}

func (a *Adapter) refresh() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.checkRoutes()
}
