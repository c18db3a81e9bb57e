package xdsproxy

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/xds"
)

// Rewrite changes the configuration on its way to Envoy.
type Rewrite interface {
	// Apply returns what Envoy gets in place of a state. Only the Proxy's goroutine calls it.
	Apply(xds.State) xds.State
}

// Overlay is a Rewrite whose result can change while the control plane sends nothing.
type Overlay interface {
	Rewrite
	// Watch signals each such change, as bell.Bell.Watch does.
	Watch(context.Context) <-chan struct{}
}

type rewriteFunc func(xds.State) xds.State

func (f rewriteFunc) Apply(state xds.State) xds.State { return f(state) }

// rewrites lists every change that the agent makes to the control plane's resources, in order. An entry is nil if this kind
// of proxy lacks it. docs/design/workarounds.md explains those that exist because of Envoy.
func (p *publisher) rewrites() []Rewrite {
	return []Rewrite{
		// Adds the certificate files that DestinationRules name.
		rewriteFunc(p.files.apply),
		// Moves the proxy's own ports. It precedes every rewrite that copies a listener or a cluster.
		rewriteFunc(p.ports.apply),
		// Gives each port of an east-west gateway its own listener.
		rewriteFunc(p.splitGateway),
		// Opens a gateway's ports over IPv6, and removes gateway addresses without a route, so that Suspects does not probe them.
		p.cfg.Families,
		// Leads a hub's parked connections to the agent.
		p.cfg.Tunnels,
		// Keeps the socket options of a gateway's open listeners.
		rewriteFunc(p.holdKeepalive),
		// Marks the endpoints of silent peers.
		p.cfg.Suspects,
		// Leads TCP to other clusters over loopback. It copies the listeners with the access log that Suspects adds.
		p.cfg.Loopback,
		// Closes the inbound ports of a dead application.
		p.cfg.DeadPorts,
		// Fills in socket paths, copies wildcard hosts for their names, and sends undeclared ports through the relay.
		// On an edge proxy it logs the connections to imports.
		p.cfg.Demand,
		// Adds the TLS Secrets that a gateway reads itself.
		p.cfg.Secrets,
		// Gives WebSockets their own routes and clusters. It follows every rewrite of what it copies.
		&p.twins,
		// Limits upstream connections to the file descriptors. It follows every rewrite that adds a cluster.
		p.cfg.Upstreams,
		// Joins the tags of request metrics, which saves Envoy CPU.
		&p.tags,
		// Keeps clusters from losing priorities. It is last, because the others may remove endpoints.
		rewriteFunc(p.pad),
	}
}

func (p *publisher) rewrite(state xds.State) xds.State {
	for _, r := range p.rewrites() {
		if r != nil {
			state = r.Apply(state)
		}
	}
	return state
}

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
		overlay, watched := r.(Overlay)
		if _, demand := r.(Demand); !watched || demand {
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
