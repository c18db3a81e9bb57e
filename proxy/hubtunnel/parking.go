// Package hubtunnel is the tunnel between the east-west gateways of a cluster that can only dial out and those of its hub.
//
// The member's agent parks mTLS connections at the hub (member.go). The hub's agent listens at the member's port (hub.go), and uses
// each parked connection for one client (pool.go). A replica without one asks another (replicas.go). link.go has the protocol.
// Clients' TLS passes through unchanged.
//
// A multiplexer would save a handshake per connection. But HTTP/2 and yamux encrypt twice, reached a quarter of the throughput in a
// prototype, and let one lost packet delay all streams. Envoy's reverse tunnels are experimental, outside its security policy, and
// carry only HTTP/2.
package hubtunnel

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/trust/anchor"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// Config configures a Service. All fields but NoSourceLimit are required.
type Config struct {
	// Identity and Verifier return the gateway's current certificate and trust anchors.
	Identity func() *identity.Identity
	Verifier func() *anchor.Verifier
	// State stores the addresses of a hub's replicas.
	State *store.Dir
	// Capacity is the number of connections that Envoy accepts.
	Capacity      int
	NoSourceLimit bool
	Log           *slog.Logger
}

// Service runs the tunnels of one east-west gateway. It does nothing until the configuration has some.
type Service struct {
	Config
	config     atomic.Pointer[tunnels.Config] // never nil
	configured bell.Bell                      // rung when config changes
	changed    bell.Bell                      // rung when Report may have changed
	member     *member
	hub        *hub

	failed bool // the last configuration was ignored; owned by the Driver's goroutine
}

// New returns a Service, which works while [Service.Run] runs.
func New(config Config) *Service {
	s := &Service{Config: config}
	s.config.Store(&tunnels.Config{})
	s.member, s.hub = newMember(s), newHub(s)
	return s
}

// Steps take the tunnels from a configuration, and point their Envoy cluster at this agent. It implements xdsproxy.Rewrite.
func (s *Service) Steps() []rewrite.Step {
	retry := func(pass *rewrite.Pass) {
		if s.failed {
			pass.Redo(xds.ClusterType, tunnels.Cluster)
		}
	}
	forget := func(typeURL, name string) {
		if typeURL == xds.ClusterType && name == tunnels.Cluster {
			s.config.Store(&tunnels.Config{})
			s.configured.Ring()
		}
	}
	return []rewrite.Step{{Prepare: retry, Each: rewrite.Funcs{xds.ClusterType: s.configure}, Forget: forget}}
}

func (s *Service) configure(_ *rewrite.Call, r xds.Resource) xds.Resource {
	if r.Name != tunnels.Cluster {
		return r
	}
	config := &tunnels.Config{}
	cluster, err := s.read(r, config)
	s.failed = err != nil
	if s.failed {
		s.Log.Error("ignoring the configuration of the tunnels", "err", err)
		return r
	}
	s.config.Store(config)
	s.configured.Ring()
	return cluster
}

func (s *Service) read(r xds.Resource, config *tunnels.Config) (xds.Resource, error) {
	c := &clusterv3.Cluster{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		return r, err
	}
	text := c.GetMetadata().GetFilterMetadata()[tunnels.Cluster].GetFields()[tunnels.ConfigField].GetStringValue()
	if err := json.Unmarshal([]byte(text), config); err != nil {
		return r, err
	}
	if c.Metadata = nil; len(config.Addresses) > 0 {
		port, err := s.hub.listen()
		if err != nil {
			return r, err
		}
		socket := &corev3.SocketAddress{Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: port}}
		endpoint := &endpointv3.Endpoint{Address: &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: socket}}}
		c.LoadAssignment = &endpointv3.ClusterLoadAssignment{ClusterName: c.Name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
			LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: endpoint}}},
		}}}
	}
	return xds.New(c.Name, c)
}

// Run follows the configuration until ctx ends. That closes every connection.
func (s *Service) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { s.hub.run(ctx) })
	var last tunnels.Config
	stop := func() {}
	for range s.configured.Watch(ctx) {
		c := *s.config.Load()
		if c.Carried, c.Addresses = nil, nil; reflect.DeepEqual(c, last) {
			continue
		}
		stop()
		last, stop = c, s.member.start(ctx, c)
	}
	stop()
	return nil
}

// Drain leads new connections to other replicas or hubs. It returns when this hub carries none, or ctx ends.
func (s *Service) Drain(ctx context.Context) {
	s.member.drain()
	s.hub.drain(ctx)
}

// Order takes a response on the health stream.
func (s *Service) Order(ack *workloadpb.HealthAck) {
	if ack.GetReplicas() != "" {
		s.hub.replicas.list(ack.GetReplicas())
	}
	if ack.GetStopAccepting() {
		s.hub.stopAccepting()
	}
}

// Report returns the state of the tunnels, or nil if the cluster has none.
func (s *Service) Report() *workloadpb.TunnelReport {
	switch c := s.config.Load(); {
	case len(c.Hubs) > 0:
		return s.member.report(c)
	case len(c.Addresses) > 0:
		return s.hub.report()
	}
	return nil
}

// Watch signals when Report may have changed.
func (s *Service) Watch(ctx context.Context) <-chan struct{} { return s.changed.Watch(ctx) }

// gatewayOf returns the cluster of an east-west gateway, and an error for any other peer. Only a certificate names a member.
func (s *Service) gatewayOf(peer anchor.Peer) (mesh.ClusterName, error) {
	domain, record, err := proxyid.RecordOf(peer.Certificate)
	name, ok := strings.CutSuffix(string(domain), "."+string(s.config.Load().Federation))
	if err != nil || !ok || record.Kind != mesh.EastWest {
		return "", fmt.Errorf("%s is not the east-west gateway of a member", peer.ID)
	}
	return mesh.ClusterName(name), nil
}

// end returns this gateway's end of a link with the gateways that allow accepts.
func (s *Service) end(allow func(mesh.ClusterName) error) anchor.TLS {
	return anchor.TLS{
		Verifier: s.Verifier, Protocols: []string{protocol},
		Certificate: func() (*tls.Certificate, error) {
			id := s.Identity()
			certificate := &tls.Certificate{PrivateKey: id.Key, Leaf: id.Chain[0]}
			for _, c := range id.Chain {
				certificate.Certificate = append(certificate.Certificate, c.Raw)
			}
			return certificate, nil
		},
		Allow: func(peer anchor.Peer) error {
			name, err := s.gatewayOf(peer)
			if err != nil {
				return err
			}
			return allow(name)
		},
	}
}

// dial opens a link to a gateway of a hub, which may be this cluster.
func (s *Service) dial(ctx context.Context, hub mesh.ClusterName, connect func(context.Context) (net.Conn, error)) (*link, error) {
	connecting, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := connect(connecting)
	if err != nil {
		return nil, err
	}
	end := s.end(func(name mesh.ClusterName) error {
		if name != hub {
			return fmt.Errorf("the gateway belongs to cluster %q", name)
		}
		return nil
	})
	end.ServerName = tunnels.ServerName(mesh.TrustDomainOf(hub, s.config.Load().Federation))
	l, err := secure(ctx, raw, tls.Client, end.Client())
	if err != nil {
		_ = raw.Close()
	}
	return l, err
}
