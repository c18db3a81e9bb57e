package xdsproxy

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// Rewrite changes the configuration on its way to Envoy.
type Rewrite interface {
	// Steps is called once. Only the Proxy's goroutine runs them.
	Steps() []rewrite.Step
}

// Overlay is a Rewrite whose result can change while the control plane sends nothing.
type Overlay interface {
	Rewrite
	// Watch signals each such change, as bell.Bell.Watch does.
	Watch(context.Context) <-chan struct{}
}

type steps []rewrite.Step

func (s steps) Steps() []rewrite.Step { return s }

type namedRewrite struct {
	name string
	Rewrite
}

// rewrites lists every change that the agent makes to the control plane's resources, in order. An entry is nil
// if this kind of proxy lacks it. Each needs something that only the agent knows.
func (p *publisher) rewrites() []namedRewrite {
	return []namedRewrite{
		// Adds the certificate files that DestinationRules name.
		// Only the agent knows the certificate files in the pod.
		{"files", p.files},
		// Moves the proxy's own ports. It precedes every rewrite that copies a listener or a cluster.
		// Only the agent knows the port offset of a proxy that shares a network namespace.
		{"ports", newRelocator(p.cfg.PortOffset)},
		// Shortens the queues on the path to other clusters.
		// Only the agent knows that Envoy has opened its listeners with this buffer limit, and whether its sockets have a packet mark.
		{"queues", shortenQueues(p.cfg.Marked)},
		// Keeps the names and the socket options of the listeners that Envoy has open.
		// Only the agent knows the name and socket options with which Envoy opened each port.
		{"listeners", append(splitGateway(p.cfg.Kind), holdKeepalive(p.cfg.Kind, p.cfg.Log)...)},
		// Opens a gateway's ports over IPv6, and removes gateway addresses without a route, so that Suspects does not probe them.
		// Only the agent knows the pod's addresses and routes.
		{"dualstack", p.cfg.Families},
		// Leads a hub's parked connections to the agent.
		// Only the agent knows the port at which it accepts a hub's tunnels.
		{"parking", p.cfg.Tunnels},
		// Marks the endpoints of silent peers, and raises the PING timeout of the connections that the agent watches.
		// Only the agent knows which peers are silent, and which connections it can end.
		{"suspect", p.cfg.Suspects},
		// Connects the slots of TCP ports straight to the gateways. It follows Suspects, which knows them by their own names.
		// Only the agent knows which of a member's gateway addresses work.
		{"direct", p.cfg.Direct},
		// Closes the inbound ports of a dead application.
		// Only the agent knows whether the application listens.
		{"deadport", p.cfg.DeadPorts},
		// Fills in socket paths, copies wildcard hosts for their names, and sends undeclared ports through the relay.
		// Withholds the listeners and routes of a ServiceEntry until Envoy has resolved an endpoint.
		// Only the agent knows its sockets and IP families, the workload's resolved names, and the ports that Envoy already inspects.
		{"ondemand", p.cfg.Demand},
		// Adds the TLS Secrets that a gateway reads itself.
		// Only the agent knows the Secrets that a gateway reads itself.
		{"gatewaysecrets", p.cfg.Secrets},
		// Adds the clusters that Envoy has requested for WebSockets. It follows every rewrite of what it copies.
		// Only the agent knows which twins Envoy has requested, and which clusters it lacks.
		{"websocket", &p.twins},
		// Fits connections to the file descriptors, and HTTP/2 windows to the memory limit. It follows every rewrite that adds a cluster.
		// Only the agent knows the limits of file descriptors and memory.
		{"upstreamlimit", p.cfg.Upstreams},
		// Moves a gateway's filters out of its routes, so that they keep their state. It follows every rewrite of routes.
		// It also moves the connection managers out of a gateway's listeners, before any rewrite of listeners.
		// Only the agent knows which filters and routes Envoy has accepted.
		{"ecds", p.slots},
	}
}

// Rewrites names the rewrites of all kinds of proxy, in order.
func (p *publisher) Rewrites() (names []string) {
	for _, r := range p.rewrites() {
		names = append(names, r.name)
	}
	return append(names, "priority")
}

func (p *publisher) newDriver() *rewrite.Driver {
	var all steps
	for _, r := range p.rewrites() {
		if r.Rewrite != nil {
			all = append(all, r.Steps()...)
		}
	}
	return rewrite.New(all...)
}

// pad keeps clusters from losing priorities. It works on the Driver's result, because it must know which clusters Envoy rebuilds.
func (p *publisher) pad(state xds.State) xds.State {
	state, again := p.padder.Apply(state, time.Now())
	p.unpad = nil
	if again > 0 {
		p.unpad = time.After(again)
	}
	return state
}

// watchOverlays returns a channel that signals when an Overlay needs another publication. A Demand's signals concern the
// stream first, so the Proxy watches it separately.
func (p *publisher) watchOverlays(ctx context.Context, group *errgroup.Group) <-chan struct{} {
	changed := make(chan struct{}, 1)
	for _, r := range p.rewrites() {
		overlay, watched := r.Rewrite.(Overlay)
		if _, demand := r.Rewrite.(Demand); !watched || demand {
			continue
		}
		signals := overlay.Watch(ctx)
		group.Go(func() error {
			for range signals {
				select {
				case changed <- struct{}{}:
				default:
				}
			}
			return nil
		})
	}
	return changed
}
