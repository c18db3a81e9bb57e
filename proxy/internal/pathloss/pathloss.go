// Package pathloss ends a busy TCP connection whose path is lost no later than TCP keepalive ends an idle one.
//
// Linux sends no keepalive probe while data is unacknowledged, and retransmits for about 15 minutes. The agent chooses the socket
// option that shortens this, because Envoy fails a socket whose option the kernel lacks. docs/design/routing.md#lost-paths gives
// the reasons.
package pathloss

import (
	"net"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/tcpkeepalive"
	"isthmus.dev/isthmus/proxy/bootstrap"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	// tcpRTOMax is TCP_RTO_MAX_MS of Linux 6.15: the longest pause between retransmissions or window probes.
	// It accepts values from minRTO to maxRTO, which is also its default.
	tcpRTOMax      = 44
	minRTO, maxRTO = time.Second, 2 * time.Minute
	// pauses is the most that Linux waits for with the default net.ipv4.tcp_retries2.
	pauses = 16
)

// KernelCapsRTO reports whether the kernel has TCP_RTO_MAX_MS.
func KernelCapsRTO() bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	value, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, tcpRTOMax)
	return err == nil && int64(value) >= minRTO.Milliseconds()
}

// Limit gives one of the agent's own connections the default limit, if the kernel can.
func Limit(c *net.TCPConn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if the connection is closed
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, tcpRTOMax, int(tcpkeepalive.Default.Milliseconds()/pauses))
		})
	}
}

// Options adds socket options to the clusters and listeners that have a TCP keepalive.
type Options struct {
	// CapsRTO is the result of [KernelCapsRTO].
	CapsRTO bool
	// Marked is set if the bootstrap marks Envoy's connections. A cluster's own socket options replace that mark.
	Marked bool
	// OnlyClusters is for ingress gateways. Envoy closes their clients' sockets with unsent responses, and a capped RTO makes
	// Linux discard those sooner.
	OnlyClusters bool
}

// Steps implements xdsproxy.Rewrite.
func (o Options) Steps() []rewrite.Step {
	each := rewrite.Funcs{xds.ClusterType: rewrite.Try(o.cluster)}
	if o.CapsRTO && !o.OnlyClusters {
		each[xds.ListenerType] = rewrite.Try(o.listener)
	}
	return []rewrite.Step{{Each: each}}
}

// matching returns the option that gives a busy connection the limit of a keepalive, or nil.
func (o Options) matching(k *corev3.TcpKeepalive) *corev3.SocketOption {
	switch limit := tcpkeepalive.Limit(k); {
	case o.CapsRTO && limit >= pauses*minRTO && limit < pauses*maxRTO:
		return option(unix.IPPROTO_TCP, tcpRTOMax, limit.Milliseconds()/pauses)
	case limit < tcpkeepalive.Default:
		// This also ends a connection whose live peer does not read for that long, so it is never a default.
		return option(unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, limit.Milliseconds())
	}
	return nil
}

func option(level, name, value int64) *corev3.SocketOption {
	return &corev3.SocketOption{Level: level, Name: name, Value: &corev3.SocketOption_IntValue{IntValue: value}}
}

func (o Options) cluster(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	c := &clusterv3.Cluster{}
	err := r.Body.UnmarshalTo(c)
	limit := o.matching(c.GetUpstreamConnectionOptions().GetTcpKeepalive())
	if err != nil || limit == nil || r.Composite {
		return r, err
	}
	if c.UpstreamBindConfig == nil {
		c.UpstreamBindConfig = &corev3.BindConfig{}
	}
	bind := c.UpstreamBindConfig
	if o.Marked && len(bind.SocketOptions) == 0 {
		bind.SocketOptions = append(bind.SocketOptions, option(unix.SOL_SOCKET, unix.SO_MARK, bootstrap.Mark))
	}
	bind.SocketOptions = append(bind.SocketOptions, limit)
	return xds.New(r.Name, c)
}

// listener sets the option on the listening socket, from which accepted ones inherit it.
func (o Options) listener(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	err := r.Body.UnmarshalTo(l)
	limit := o.matching(l.TcpKeepalive)
	if err != nil || limit == nil {
		return r, err
	}
	l.SocketOptions = append(l.SocketOptions, limit)
	return xds.New(r.Name, l)
}
