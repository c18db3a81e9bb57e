package standalone

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// probeTimeout limits the connection attempts of checkGateway.
const probeTimeout = 2 * time.Second

// checkGateway reports whether other clusters can reach this one.
func (c *cluster) checkGateway(ctx context.Context) []health.Check {
	trust := c.state.Snapshot().Trust
	if trust == nil {
		return nil
	}
	self, member := trust.Member(trust.Self)
	if !member {
		return nil
	}
	check := health.Check{ID: "gateway", Status: health.Warn}
	switch {
	case !c.gatewayReady() && len(self.Gateways) == 0 && !self.Authority:
		check.Status, check.Message = health.OK, "this cluster has no east-west gateway, so it only imports services"
	case !c.gatewayReady():
		check.Message = "no east-west gateway is ready, so other clusters cannot reach this one"
		check.Hint = "start one on this machine: systemctl enable --now isthmus-gateway, or isthmus-proxy gateway --run " + c.Run + " --dir DIR --name gateway"
	case len(self.Gateways) == 0:
		check.Message = "the federation document lists no gateway address for this cluster, so other clusters cannot reach it"
		check.Hint = "set one with: isthmus cluster set-gateway HOST:PORT"
	case len(self.Via) > 0:
		return nil // the check of the tunnels covers it
	case c.forwarded.Load() > 0: // an address behind NAT may work for others and not from here
		check.Status, check.Message = health.OK, "other clusters are connected through the east-west gateway"
	default:
		if err := probe(ctx, self.Gateways); err != nil {
			check.Message = "no other cluster is connected, and this cluster's gateway address does not accept connections: " + strings.ReplaceAll(err.Error(), "\n", "; ")
			check.Hint = "check the firewall, or correct the address with 'isthmus cluster set-gateway'; behind NAT, this warning ends when another cluster connects"
		} else {
			check.Status, check.Message = health.OK, "the east-west gateway accepts connections"
		}
	}
	return []health.Check{check}
}

// probe returns an error unless one of the addresses accepts a TCP connection.
func probe(ctx context.Context, gateways []mesh.Gateway) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	failures := make([]error, len(gateways))
	var reached atomic.Bool
	var dials sync.WaitGroup
	for i, g := range gateways {
		dials.Go(func() {
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", g.Address.String())
			if failures[i] = err; err == nil {
				reached.Store(true)
				cancel()
				conn.Close()
			}
		})
	}
	if dials.Wait(); reached.Load() {
		return nil
	}
	return errors.Join(failures...)
}

// countingListener counts its open connections.
type countingListener struct {
	net.Listener
	open *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return countedConn{Conn: conn, closed: sync.OnceFunc(func() { l.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}
