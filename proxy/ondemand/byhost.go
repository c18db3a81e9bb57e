package ondemand

import (
	"bufio"
	"context"
	"fmt"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/ondemand/detect"
	"isthmus.dev/isthmus/proxy/tcpconn/relay"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// With routeByHost, a connection without a listener goes to that of the host which it names. The requests of one connection can
// name several, so HTTP first passes Envoy's splitter, and returns with one connection for each Host. On most ports, Envoy
// splits without the agent's help, and sends it only the names that can be hosts (InspectStep).
// See docs/design/xds.md#routing-by-host.

const (
	// closedSilence replaces the detection timeout under REGISTRY_ONLY, where a silent client would only be disconnected.
	closedSilence = 15 * time.Second
	// splitPrefix starts a PROXY protocol header of version 2.
	splitPrefix = "\r\n\r\n\x00\r\nQUIT\n\x21"
)

// tableFor returns nil unless connections to a destination are routed by host.
func (l *Loader) tableFor(to netip.AddrPort) *hostload.Table {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.directory.tableOf(l.hosts.state)
	if t == nil || mesh.Virtual.Contains(to.Addr()) || ipstack.IsLink(to.Addr()) {
		return nil
	}
	_, listens := l.hosts.state.Get(xds.ListenerType, listenerName(to.Addr(), uint32(to.Port())))
	if listens || !t.Has(hostload.HTTPPort, "", to.Port()) && !t.Has(hostload.TLSPort, "", to.Port()) {
		return nil
	}
	return t
}

// openByHost is open for a destination without a listener. ctx must end with the connection.
func (l *Loader) openByHost(ctx context.Context, t *hostload.Table, client *relay.Conn, first []byte, c ends) (*relay.Conn, []byte, error) {
	port := detect.Port{Silence: t.Silence}
	if t.RegistryOnly {
		port.Silence = closedSilence
	}
	byAddress := func() (*relay.Conn, error) { return l.dial(xds.UnlistedSocket, c) }
	return port.OpenNamed(client, first, byAddress, func(o detect.Opening) (*relay.Conn, error) {
		switch {
		case !o.TLS && !t.Has(hostload.HTTPPort, "", c.to.Port()):
			return nil, nil
		case !o.Ordinary:
			return l.dialHost(ctx, t, o, c)
		}
		return l.dial(hostload.Socket, c)
	})
}

// spliceSplit serves a connection from the splitter, all of whose requests have the same Host.
func (l *Loader) spliceSplit(ctx context.Context, client *relay.Conn, in *bufio.Reader) {
	c, err := readSplitHeader(in)
	if err != nil {
		return
	}
	first, _ := in.Peek(in.Buffered())
	name, first, err := detect.Authority(client, first)
	if err != nil {
		return // the workload has given up the request
	}
	var server *relay.Conn
	if t := l.tableFor(c.to); t != nil {
		server, err = l.dialHost(ctx, t, detect.Opening{Name: name}, c)
	}
	if server == nil && err == nil {
		server, err = l.dial(xds.UnlistedSocket, c)
	}
	if err != nil {
		_ = l.fail(c.to.Addr().String(), err) // the splitter responds with an error
		return
	}
	join(ctx, client, server, first)
}

// dialHost connects to the listener of a named host, which stays loaded until ctx ends. It returns no connection if the
// client's address applies.
func (l *Loader) dialHost(ctx context.Context, t *hostload.Table, o detect.Opening, c ends) (*relay.Conn, error) {
	l.mu.Lock()
	state := l.hosts.state
	l.mu.Unlock()
	for _, host := range candidates(t, state, l.cfg.Namespace, o.Name, c.to.Port(), o.TLS) {
		e, err := l.use(host, netip.Addr{})
		if e != nil {
			err = l.await(ctx, e, func() bool { return e.loaded })
		}
		if err != nil {
			return nil, fmt.Errorf("load %s: %w", host, err)
		}
		l.mu.Lock()
		listener := l.directory.listener(l.hosts.state, host, c.to.Port())
		l.mu.Unlock()
		if o.TLS && !listener.opaque || !o.TLS && !listener.http {
			continue
		}
		if !t.RegistryOnly && t.Has(hostload.Direct, host, 0) {
			break
		}
		c.to = listener.at
		l.named.enter(c)
		context.AfterFunc(ctx, func() { l.named.leave(c) })
		return l.dial(l.detecting.Socket(c.to, o.TLS), c)
	}
	return nil, nil
}

// destinations returns those of the open connections.
func (s *splices) destinations() (out []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.passes {
		out = append(out, c.to.Addr())
	}
	return out
}
