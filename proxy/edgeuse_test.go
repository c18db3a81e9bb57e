//go:build integration

package proxy

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

// withEdgeImport adds the translator's listener for an import to an edgeState. It moves the listener to loopback, and leads
// its Envoy cluster to that state's server.
func withEdgeImport(t *testing.T, state xds.State, name mesh.ServiceName, at netip.AddrPort) xds.State {
	ports := []mesh.Port{{Number: 80, Protocol: mesh.TCP}}
	remote := &mesh.ExportedService{Name: name, Ports: ports, Clients: mesh.AllClients}
	imported := &mesh.Import{Service: name, Ports: ports, Exporters: []mesh.Exporter{{Cluster: "west", Remote: remote, Ports: []uint32{80}}}}
	host := translate.SetHost(translate.Self{Cluster: "east"}, imported, nil, nil, nil, netip.Addr{}, &mesh.Trust{})
	resources := translate.EdgeImport(host, mesh.EdgePorts{80: uint32(at.Port())})

	l := proxytest.Must(resources[xds.ListenerType][0].Body.UnmarshalNew())(t).(*listenerv3.Listener)
	l.Address.GetSocketAddress().Address = at.Addr().String()
	server, _ := state.Get(xds.ClusterType, "import")
	c := proxytest.Must(server.Body.UnmarshalNew())(t).(*clusterv3.Cluster)
	c.Name = resources[xds.ClusterType][0].Name
	state = state.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(c.Name, c))(t)}, nil)
	return state.Apply(xds.ListenerType, []xds.Resource{proxytest.Must(xds.New(l.Name, l))(t)}, nil)
}

func TestEdgeReportsAnImportAtItsFirstConnection(t *testing.T) {
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	server := proxytest.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer server.Close()
	used, unused := mesh.ServiceName{Namespace: "shop", Name: "used"}, mesh.ServiceName{Namespace: "shop", Name: "unused"}
	port := testport.Reserve(t)
	cp := newControlPlane(t, dir)
	cp.edge.Store(true)
	cp.set(withEdgeImport(t, withEdgeImport(t, edgeState(t, server.Addr(), nil), used, port), unused, testport.Reserve(t)))
	r := start(t, dir, filepath.Join(dir, "state"), cp.token(time.Minute), nil, func(c *Config) {
		c.Kind, c.Namespace, c.Instance = mesh.Edge, mesh.SystemNamespace, "edge-1"
	})
	reported := func(name mesh.ServiceName) bool {
		_, ok := cp.hosts.Load(string(name.ClusterSetHost()))
		return ok
	}
	eventually(t, "ready", func() error { return r.agent.Ready(t.Context()) })
	if reported(used) {
		t.Error("the import is reported before its first connection")
	}

	client := proxytest.Must(net.Dial("tcp", port.String()))(t)
	defer client.Close()
	accepted := proxytest.Must(server.Accept())(t)
	defer accepted.Close()
	proxytest.Must(fmt.Fprint(accepted, "hello"))(t)
	if got, err := io.ReadAll(io.LimitReader(client, 5)); err != nil || string(got) != "hello" {
		t.Errorf("the first connection read %q, %v", got, err)
	}
	eventually(t, "the open connection is reported", truth(func() bool { return reported(used) }))
	if reported(unused) {
		t.Error("an import without connections is reported")
	}

	cp.stop()
	cp.hosts.Clear()
	cp.start()
	eventually(t, "it is reported to the next control plane", truth(func() bool { return reported(used) }))
}
