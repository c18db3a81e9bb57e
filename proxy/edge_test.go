//go:build integration

package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/health"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/tcpconn/drain"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

// edgeState has listeners like those of imports, which all forward to one server.
func edgeState(t *testing.T, server net.Addr, listeners map[string]net.Addr) xds.State {
	address := func(a net.Addr) *corev3.Address {
		return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: "127.0.0.1", PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(a.(*net.TCPAddr).Port)}}}}
	}
	cluster := &clusterv3.Cluster{Name: "import", LoadAssignment: proxytest.Assignment("import", address(server))}
	state := xds.State{}.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(cluster.Name, cluster))(t)}, nil)
	proxy := pack(&tcpproxyv3.TcpProxy{StatPrefix: mesh.OutboundListeners, ClusterSpecifier: &tcpproxyv3.TcpProxy_Cluster{Cluster: cluster.Name}})
	for name, at := range listeners {
		l := &listenerv3.Listener{Name: name, StatPrefix: mesh.OutboundListeners, Address: address(at), DefaultFilterChain: &listenerv3.FilterChain{
			Filters: []*listenerv3.Filter{{Name: "envoy.filters.network.tcp_proxy", ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: proxy}}},
		}}
		state = state.Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(name, l))(t)}, nil)
	}
	return state
}

func TestEdgeServesDespiteARejectedListenerAndDrainsConnections(t *testing.T) {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	server := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer server.Close()
	port, kubelet := net.TCPAddrFromAddrPort(testport.Reserve(t)), testport.Reserve(t)
	cp := newControlPlane(t, dir)
	cp.edge.Store(true)
	cp.set(edgeState(t, server.Addr(), map[string]net.Addr{"free": port, "taken": server.Addr()}))
	r := start(t, dir, filepath.Join(dir, "state"), cp.token(time.Minute), nil, func(c *Config) {
		c.Kind, c.Namespace, c.Instance, c.Kubelet, c.Drain = mesh.Edge, mesh.SystemNamespace, "edge-1", kubelet.String(), time.Hour
	})
	probe := func(want int) func() error {
		return func() error {
			response, err := http.Get("http://" + kubelet.String() + health.ReadyPath)
			if err != nil {
				return err
			}
			if response.Body.Close(); response.StatusCode != want {
				return fmt.Errorf("status %d, want %d", response.StatusCode, want)
			}
			return nil
		}
	}
	eventually(t, "a listener is rejected", truth(func() bool { return slices.Equal(cp.typeStatus(xds.ListenerType).Refused, []string{"taken"}) }))
	eventually(t, "ready", probe(http.StatusOK))
	client := proxytest.Must(net.Dial("tcp", port.String()))(t)
	defer client.Close()
	accepted := proxytest.Must(server.Accept())(t)
	defer accepted.Close()
	// Envoy connects to the server before it counts the client's connection, and forwards data only afterwards.
	fmt.Fprint(client, "?")
	proxytest.Must(accepted.Read(make([]byte, 1)))(t)

	r.agent.Stop()
	eventually(t, "withdrawn", probe(http.StatusServiceUnavailable))
	// This drain ends as soon as it has read the load: it does not wait for outbound connections.
	if load, err := drain.Wait(t.Context(), r.agent.envoy.Admin, drain.Policy{OutboundLimit: time.Nanosecond}, nil); err != nil || load.Outbound != 1 {
		t.Errorf("the drain sees %+v (%v), want one outbound connection", load, err)
	}
	fmt.Fprint(accepted, "last response")
	accepted.Close()
	if got, err := io.ReadAll(client); err != nil || string(got) != "last response" {
		t.Errorf("during the drain the client read %q, %v", got, err)
	}
	client.Close()
	eventually(t, "the proxy exits after its last connection", truth(func() bool { return len(r.ended) > 0 }))
}
