//go:build integration

package meshtest

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/test/kit/testport"
)

// makeHub gives a cluster one port as a hub. A forwarder to the member's gateway stands in for the tunnel.
func makeHub(t *testing.T, hub, member *Cluster) netip.AddrPort {
	f := startForwarder(t, func(net.Conn) (net.Conn, []byte, error) {
		server, err := new(net.Dialer).DialContext(t.Context(), "tcp", member.Gateway())
		return server, nil, err
	})
	at := netip.MustParseAddrPort(f.listener.Addr().String())
	hub.Reconfigure(func(c *controlplane.Config) { c.HubPorts = tunnels.Ports{First: at.Port(), Last: at.Port()} })
	return at
}

// awaitPath waits until `cluster list` in c shows a member as ready at an address of a hub.
func awaitPath(t *testing.T, c, member, hub *Cluster, at netip.AddrPort) {
	t.Helper()
	awaitAddressState(t, fmt.Sprintf("%s to reach %s via %s", c.Name, member.Name, hub.Name), func() bool {
		for _, m := range call(c, c.Federation().ListClusters, &adminpb.ListClustersRequest{}).GetClusters() {
			if m.GetName() == string(member.Name) {
				return m.GetState() == "ready" && fmt.Sprint(m.GetGateways(), m.GetVia()) == fmt.Sprintf("[%s] [%s]", at, hub.Name)
			}
		}
		return false
	})
}

func hasTunnelsFormat(t *testing.T, c *Cluster) bool {
	marker, err := os.ReadFile(filepath.Join(c.Dir(), dataformat.Name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(marker)) == fmt.Sprint(dataformat.Tunnels)
}

func TestMembersGetAddressesAtHubs(t *testing.T) {
	t.Parallel()
	m := Start(t, Clusters("east", "west", "factory"), Alone("shop"))
	east, west, factory, shop := m.Cluster("east"), m.Cluster("west"), m.Cluster("factory"), m.Cluster("shop")
	shopAt, factoryAt := makeHub(t, east, shop), makeHub(t, west, factory)
	awaitListed(t, east, west, factory)
	awaitListed(t, factory, east)
	expectCode := func(why, code string) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if hint.CodeOf(err) != code {
				t.Errorf("%s: got %v, want code %s", why, err, code)
			}
		}
	}
	tokenVia := func(cluster, hub string) (*adminpb.CreateTokenResponse, error) {
		return east.Federation().CreateToken(t.Context(), &adminpb.CreateTokenRequest{Cluster: cluster, Via: []string{hub}})
	}

	token, err := tokenVia("shop", "east")
	if err != nil || hasTunnelsFormat(t, east) {
		t.Fatalf("token: error %v; want none, and the earlier data format until a member uses it", err)
	}
	expectCode("the token holds the only port", "hub_full")(tokenVia("other", "east"))
	expectCode("a member that offers no ports", "not_a_hub")(tokenVia("other", "factory"))
	request := &adminpb.JoinRequest{Token: token.GetToken(), Gateways: []string{testport.Reserve(t).String()}}
	if _, err := shop.Federation().Join(t.Context(), request); err == nil || !strings.Contains(err.Error(), "address at a hub") {
		t.Fatalf("a join with an address of its own: got %v, want it rejected", err)
	}
	call(shop, shop.Federation().Join, &adminpb.JoinRequest{Token: token.GetToken()})
	awaitPath(t, west, shop, east, shopAt)

	useHub := func(c *Cluster, hub string) (*adminrpc.UseHubsResponse, error) {
		return adminrpc.NewAddressesClient(c.conn).UseHubs(t.Context(), &adminrpc.UseHubsRequest{Hubs: []string{hub}})
	}
	expectCode("the member holds the only port", "hub_full")(useHub(factory, "east"))
	if used, err := useHub(factory, "west"); err != nil || strings.Join(used.GetAddresses(), ",") != factoryAt.String() {
		t.Fatalf("an existing member: got %v and error %v, want %s", used, err, factoryAt)
	}
	awaitPath(t, shop, factory, west, factoryAt)

	transfer := adminrpc.NewTransferClient(east.conn).TransferAuthority
	expectCode("a transfer to a carried member", "successor_no_gateway")(
		transfer(t.Context(), &adminrpc.TransferAuthorityRequest{Cluster: "shop"}))
	awaitAddressState(t, "the authority's data format", func() bool { return hasTunnelsFormat(t, east) })
	for _, c := range []*Cluster{west, factory, shop} {
		if hasTunnelsFormat(t, c) {
			t.Errorf("%s has raised its data format, so it cannot roll back", c.Name)
		}
	}

	rejoin := call(east, east.Federation().CreateToken, &adminpb.CreateTokenRequest{Cluster: "shop", Rejoin: true})
	call(shop, shop.Federation().Join, &adminpb.JoinRequest{Token: rejoin.GetToken()})
	awaitPath(t, east, shop, east, shopAt)

	call(east, transfer, &adminrpc.TransferAuthorityRequest{Cluster: "west"})
	awaitAddressState(t, "the successor's data format", func() bool { return hasTunnelsFormat(t, west) })
	awaitPath(t, west, shop, east, shopAt)

	setGateway(factory)
	awaitListed(t, shop, factory)
}
