//go:build integration

package meshtest

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// replaceGateway gives a cluster a gateway at a new address, and closes the old one with its connections.
func replaceGateway(c *Cluster) {
	c.gateway.forwarder.set(refusing)
	c.gateway = startGateway(c.t, filepath.Join(c.run, federationSocket), mesh.FederationSNI(c.Name, Federation), mesh.JoinSNI(Federation))
}

func setGateway(c *Cluster) {
	call(c, adminrpc.NewGatewaysClient(c.conn).SetGateways, &adminrpc.GatewayAddresses{Addresses: []string{c.Gateway()}})
}

// awaitListed waits until `cluster list` in c shows each other cluster as ready at its current address.
func awaitListed(t *testing.T, c *Cluster, others ...*Cluster) {
	t.Helper()
	for _, other := range others {
		awaitAddressState(t, string(c.Name)+" to reach "+string(other.Name), func() bool {
			for _, m := range call(c, c.Federation().ListClusters, &adminpb.ListClustersRequest{}).GetClusters() {
				if m.GetName() == string(other.Name) {
					return m.GetState() == "ready" && strings.Join(m.GetGateways(), ",") == other.Gateway()
				}
			}
			return false
		})
	}
}

func awaitAddressState(t *testing.T, what string, reached func() bool) {
	t.Helper()
	for end := time.Now().Add(Patience); !reached(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %s for %s", Patience, what)
		}
	}
}

func awaitGatewayEndpoint(p *Proxy, of *Cluster) {
	p.Wait("the new address of "+string(of.Name), func(s xds.State) bool {
		assignment, _ := Body[endpointv3.ClusterLoadAssignment](s, xds.EndpointType, translate.GatewayClusterName(of.Name))
		return strings.Join(Addresses(assignment), ",") == of.Gateway()
	})
}

func TestMembersFollowMovesWithAndWithoutTheAuthority(t *testing.T) {
	t.Parallel()
	m := Start(t, Clusters("east", "west", "north", "south"))
	east, west, north, south := m.Cluster("east"), m.Cluster("west"), m.Cluster("north"), m.Cluster("south")
	proxy := north.Proxy("shop", "caller")

	replaceGateway(east)
	setGateway(east)
	awaitGatewayEndpoint(proxy, east)
	for _, c := range []*Cluster{west, north, south} {
		awaitListed(t, c, east, west, north, south)
	}

	// Two move at once, and one of them restarts, which changes the key that signs its gossip.
	east.Stop()
	before := west.Status().GetDocumentSeq()
	replaceGateway(west)
	replaceGateway(north)
	west.Restart()
	setGateway(west)
	setGateway(north)
	awaitGatewayEndpoint(proxy, west)
	awaitListed(t, west, north, south)
	awaitListed(t, south, west, north)

	south.Stop()
	west.Restart()
	north.Restart()
	awaitListed(t, north, west)
	awaitListed(t, west, north)

	east.Start()
	awaitListed(t, east, west, north)
	awaitAddressState(t, "two new documents", func() bool { return west.Status().GetDocumentSeq() == before+2 })
}

func TestOneOverrideReconnectsTwoMembersThatBothMoved(t *testing.T) {
	t.Parallel()
	m := Start(t, Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	east.Stop() // so that no open connection carries the news
	replaceGateway(east)
	replaceGateway(west)
	setGateway(west)
	east.Start()
	setGateway(east)
	request := &adminrpc.OverrideGatewaysRequest{Cluster: "east", Addresses: []string{east.Gateway()}}
	if got := call(west, adminrpc.NewAddressesClient(west.conn).OverrideGateways, request); got.GetUnreachable() != "" {
		t.Errorf("override: %s", got.GetUnreachable())
	}
	awaitListed(t, east, west)
	awaitListed(t, west, east)
}

func TestWorkingAddressStaysUntilTheNewOneResponds(t *testing.T) {
	t.Parallel()
	m := Start(t, Clusters("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	awaitAddressState(t, "a stream from west", func() bool {
		return slices.ContainsFunc(call(west, west.Federation().ListClusters, &adminpb.ListClustersRequest{}).GetClusters(),
			func(c *adminpb.Cluster) bool { return c.GetName() == "east" && c.GetPulse() != nil })
	})
	before := east.Status().GetDocumentSeq()
	next := startGateway(t, filepath.Join(west.run, federationSocket), mesh.FederationSNI("west", Federation))
	next.forwarder.set(refusing)
	call(west, adminrpc.NewGatewaysClient(west.conn).SetGateways, &adminrpc.GatewayAddresses{Addresses: []string{next.address()}})
	publication := call(west, adminrpc.NewAddressesClient(west.conn).GatewayPublication, &adminrpc.GatewayPublicationRequest{})
	if seq := east.Status().GetDocumentSeq(); seq != before || publication.GetPending() == "" {
		t.Fatalf("document %d, was %d; pending %q: want the move to wait", seq, before, publication.GetPending())
	}
	awaitListed(t, east, west)

	next.forwarder.set(passing)
	west.gateway = next
	awaitListed(t, east, west)
	awaitAddressState(t, "a new document", func() bool { return east.Status().GetDocumentSeq() == before+1 })
}
