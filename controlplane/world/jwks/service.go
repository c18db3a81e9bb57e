package jwks

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// Reasons why a service of the cluster is not asked. Findings quote them.
var (
	errNoService  = errors.New("this cluster has no service of that name; use https for a server outside the cluster")
	errNoPort     = errors.New("the service has no such port")
	errNoEndpoint = errors.New("the service has no ready endpoint")
)

// services finds the services of this cluster, which are the only servers that keys are fetched from over plain HTTP.
type services struct {
	snapshot   func() *world.Snapshot
	clusterDNS bool // see Config.ClusterDNS
}

// dial connects to a service's host:port. The name is never resolved by a DNS search path, which could lead out of the cluster.
func (s services) dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	to, err := s.locate(address)
	if err != nil {
		return nil, err
	}
	return dialer.DialContext(ctx, "tcp", to)
}

// locate returns the address of one ready endpoint, chosen at random so that a retry can reach another.
func (s services) locate(address string) (string, error) {
	host, number, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	snapshot := s.snapshot()
	name, _, _ := mesh.ParseHost(mesh.Host(host))
	service := snapshot.Services.At(name)
	switch {
	case s.clusterDNS && (service == nil || service.Headless):
		return net.JoinHostPort(snapshot.Mesh.Domain().Resolvable(host)+".", number), nil
	case service == nil:
		return "", errNoService
	}
	n, _ := net.LookupPort("tcp", number) // a URL's port is a number; no service has port 0
	port, ok := service.Port(uint32(n))
	if !ok {
		return "", errNoPort
	}
	var ready []netip.AddrPort
	for _, w := range snapshot.Backends.At(name).Instances {
		if target := w.TargetPort(port); w.Serves(target) && w.Address.IsValid() {
			ready = append(ready, netip.AddrPortFrom(w.Address, uint16(target)))
		}
	}
	if len(ready) == 0 {
		return "", errNoEndpoint
	}
	return ready[rand.IntN(len(ready))].String(), nil
}
