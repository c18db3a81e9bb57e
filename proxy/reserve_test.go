//go:build integration

package proxy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite/loopback"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// loadingNames makes an agent load hosts on demand.
type loadingNames struct{}

func (loadingNames) SetTable(map[string]netip.Addr) {}
func (loadingNames) SetLoader(dns.Loader)           {}

// headlessPlan has the headless Services a and b with one pod each, and a headless import from a gateway.
func headlessPlan(anchors []byte, gateway netip.AddrPort) build.Plan {
	ip, remote := netip.MustParseAddr, mesh.ServiceName{Namespace: "shop", Name: "remote"}
	ports := []mesh.Port{{Name: "tcp", Number: 7000, TargetPort: 7000, Protocol: mesh.TCP}}
	updates := []mesh.Update{
		mesh.SetTrust{Trust: &mesh.Trust{Federation: "demo.isthmus.internal", Self: "east", AnchorPEM: anchors, Members: []mesh.Member{
			{Name: "east"}, {Name: "west", Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{Address: gateway}}},
		}}},
		mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{
			Cluster: "west", Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{remote: {
				Name: remote, Ports: ports, Identities: []string{"shop/db"}, Served: true,
				Traits: &mesh.Traits{Headless: true, Ports: []mesh.DeclaredPort{{Name: "tcp", Number: 7000, Transport: mesh.TransportTCP}}},
				Pods:   []mesh.PodRecord{{Hostname: "db-0", Address: ip("192.0.2.9"), Ports: []uint32{7000}, Ready: true}},
			}},
		}},
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{
			remote.ClusterSetHost(): ip("240.240.0.1"), remote.PodHost("west", "db-0"): ip("240.240.0.2"),
		}},
	}
	for name, address := range map[string]string{"a": "192.0.2.1", "b": "192.0.2.2", "client": "192.0.2.3"} {
		labels := map[string]string{"app": name}
		updates = append(updates, mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "shop", Name: name}, Labels: labels, ServiceAccount: name, Ready: true, Address: ip(address),
		}}, mesh.SetObject{
			Name:  mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: name},
			Value: &mesh.Service{Name: mesh.ServiceName{Namespace: "shop", Name: name}, Selector: labels, Ports: ports, Headless: true},
		})
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	return build.From(world.Folded{}.Apply(updates...).Snapshot(), translate.Options{})
}

// confined returns a state that opens no port, and leads every connection for an original destination to one server.
func confined(t *testing.T, state xds.State, server netip.AddrPort) xds.State {
	to := &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: loopback.EnvoyAddress(server)}}
	for r := range state.All(xds.ClusterType) {
		c := proxytest.Must(r.Body.UnmarshalNew())(t).(*clusterv3.Cluster)
		if c.GetType() != clusterv3.Cluster_ORIGINAL_DST {
			continue
		}
		c.ClusterDiscoveryType, c.LbPolicy, c.LbConfig = nil, clusterv3.Cluster_ROUND_ROBIN, nil
		c.LoadAssignment = &endpointv3.ClusterLoadAssignment{
			ClusterName: c.Name, Endpoints: []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: to}}}},
		}
		state = state.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(c.Name, c))(t)}, nil)
	}
	return state.Apply(xds.ListenerType, nil, []string{translate.OutboundListener, mesh.InboundListener})
}

// recordSNI starts a server that stores the SNI name of each connection, or "plaintext".
func recordSNI(t *testing.T, names *sync.Map) netip.AddrPort {
	server := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { _ = server.Close() })
	config := &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		names.Store(hello.ServerName, true)
		return nil, io.EOF
	}}
	go func() {
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			go func() {
				if errors.As(tls.Server(conn, config).Handshake(), &tls.RecordHeaderError{}) {
					names.Store("plaintext", true)
				}
				_ = conn.Close()
			}()
		}
	}()
	return server.Addr().(*net.TCPAddr).AddrPort()
}

// dialLoader connects to the agent as Envoy does for a destination without a listener.
func dialLoader(a *Agent) (net.Conn, error) {
	r, _ := a.xds.State().Get(xds.ClusterType, xds.OnDemandCluster)
	var c clusterv3.Cluster
	if err := r.Body.UnmarshalTo(&c); err != nil {
		return nil, err
	}
	address := c.LoadAssignment.Endpoints[0].LbEndpoints[0].GetEndpoint().Address
	if s := address.GetSocketAddress(); s != nil {
		return net.Dial("tcp", fmt.Sprint(s.Address, ":", s.GetPortValue()))
	}
	return net.Dial("unix", address.GetPipe().Path)
}

func TestReserveReachesHeadlessPodsUntilControlPlaneResponds(t *testing.T) {
	t.Parallel()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var names sync.Map
	server, cp := recordSNI(t, &names), newControlPlane(t, dir)
	cp.mute.Store(true)
	plan, id := headlessPlan(cp.AnchorPEM, server), mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "client"}
	state, _ := plan.Select(id, &build.Demand{Keys: map[string]bool{hostload.HeadlessKey: true}}, build.Selection{})
	new(build.Reserves).Advance(plan, time.Now(), map[mesh.ProxyID]bool{id: true}, func(_ mesh.ProxyID, held xds.State) {
		state = xds.Union(held, confined(t, state, server))
	})
	cp.set(state)
	r := start(t, dir, filepath.Join(dir, "state"), cp.token(time.Minute), loadingNames{})
	envoyHas := func(listener string, want bool) func() error {
		return func() error {
			page, err := ask(filepath.Join(r.agent.sockets.dir, "agent.sock"), "/listeners")
			if err == nil && (!cp.synced() || strings.Contains(page, listener) != want) {
				err = fmt.Errorf("synced: %t; listeners: %s", cp.synced(), page)
			}
			return err
		}
	}
	eventually(t, "the first configuration", envoyHas(xds.LoadedListener, true))

	for i, c := range []struct{ address, sni string }{
		{"192.0.2.1", mesh.SNI(7000, "", "a.shop.svc.cluster.local")},
		{"192.0.2.2", mesh.SNI(7000, "", "b.shop.svc.cluster.local")},
		{"240.240.0.2", mesh.PodSNI("db-0", 7000, "remote.shop.svc.clusterset.local")},
		{"240.240.0.9", "plaintext"},
	} {
		conn := proxytest.Must(dialLoader(r.agent))(t)
		proxytest.Must(fmt.Fprintf(conn, "PROXY TCP4 192.0.2.3 %s %d 7000\r\nsecret", c.address, 40000+i))(t)
		_, _ = io.Copy(io.Discard, conn) // the server ends every handshake
		_ = conn.Close()
		if _, seen := names.Load(c.sni); seen != (c.sni != "plaintext") {
			t.Errorf("after a connection to %s, the server has seen %s: %t", c.address, c.sni, seen)
		}
	}

	// The control plane never sent that listener, and must remove it nevertheless.
	noHost := proxytest.Must(xds.New("240.240.0.2", &workloadpb.OnDemand{}))(t)
	cp.set(state.Apply(xds.OnDemandType, []xds.Resource{noHost}, nil))
	eventually(t, "the live answer wins", envoyHas("240.240.0.2_7000", false))
}
