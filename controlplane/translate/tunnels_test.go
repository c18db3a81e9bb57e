package translate_test

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/xds"
)

// hubsAndMembers returns the hubs east and west, shop behind both, and factory behind east.
func hubsAndMembers() []mesh.Member {
	hubs := map[mesh.ClusterName][]mesh.Gateway{
		"east": {{Address: netip.MustParseAddrPort("192.0.2.1:443")}}, "west": {{Address: netip.MustParseAddrPort("192.0.2.2:15443")}},
	}
	members := []mesh.Member{
		{Name: "west", Gateways: hubs["west"]}, {Name: "east", Gateways: hubs["east"]},
		{Name: "shop", Via: []mesh.Tunnel{{Hub: "east", Port: 15500}, {Hub: "west", Port: 15500}}},
		{Name: "factory", Via: []mesh.Tunnel{{Hub: "east", Port: 15501}}},
	}
	for i := 2; i < len(members); i++ {
		tunnels.Follow(&members[i], func(t mesh.Tunnel) []mesh.Gateway { return hubs[t.Hub] })
	}
	return members
}

// tunnelGateway returns a gateway's listener, and its agent's configuration or nil.
func tunnelGateway(t *testing.T, self mesh.ClusterName, members []mesh.Member, offered tunnels.Ports) (xds.Resource, *tunnels.Config) {
	t.Helper()
	trust := &mesh.Trust{Federation: testFederation, Self: self, Members: members, AnchorPEM: []byte("the anchor\n")}
	out := translate.Gateway(trust, true, translate.Options{Federation: "/run/federation.sock", HubPorts: offered})
	i := slices.IndexFunc(out[xds.ClusterType], func(r xds.Resource) bool { return r.Name == tunnels.Cluster })
	if i < 0 {
		return out[xds.ListenerType][0], nil
	}
	cluster, config := &clusterv3.Cluster{}, &tunnels.Config{}
	if err := out[xds.ClusterType][i].Body.UnmarshalTo(cluster); err != nil {
		t.Fatal(err)
	}
	text := cluster.GetMetadata().GetFilterMetadata()[tunnels.Cluster].GetFields()[tunnels.ConfigField].GetStringValue()
	if err := json.Unmarshal([]byte(text), config); err != nil {
		t.Fatal(err)
	}
	return out[xds.ListenerType][0], config
}

func TestGatewaysOfHubsAndTheirMembers(t *testing.T) {
	all := hubsAndMembers()
	none, one, two := tunnels.Ports{}, tunnels.Ports{First: 15500, Last: 15500}, tunnels.Ports{First: 15500, Last: 15501}
	east := tunnels.Hub{Name: "east", Addresses: []string{"192.0.2.1:443"}}
	west := tunnels.Hub{Name: "west", Addresses: []string{"192.0.2.2:15443"}}
	carried := []tunnels.Carried{{Name: "shop", Port: 15500, OtherHub: true}, {Name: "factory", Port: 15501}}
	for _, c := range []struct {
		why     string
		self    mesh.ClusterName
		members []mesh.Member
		offered tunnels.Ports
		want    *tunnels.Config
	}{
		{"a hub", "east", all, two, &tunnels.Config{Port: 443, Addresses: east.Addresses, Carried: carried}},
		{"only the offered ports", "east", all, one, &tunnels.Config{Port: 443, Addresses: east.Addresses, Carried: carried[:1]}},
		{"the document cannot make a cluster a hub", "east", all, none, nil},
		{"a member listens at the default port", "shop", all, none, &tunnels.Config{Port: 15443, Hubs: []tunnels.Hub{east, west}}},
		{"it does not dial a blocked hub", "shop", all[1:], none, &tunnels.Config{Port: 15443, Hubs: []tunnels.Hub{east}}},
		{"it is no hub itself", "factory", all, two, &tunnels.Config{Port: 15443, Hubs: []tunnels.Hub{east}}},
	} {
		resource, got := tunnelGateway(t, c.self, c.members, c.offered)
		if c.want != nil {
			c.want.Federation, c.want.Self = testFederation, c.self
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.why, diff)
		}
		listener := &listenerv3.Listener{}
		if err := resource.Body.UnmarshalTo(listener); err != nil {
			t.Fatal(err)
		}
		accepts := slices.ContainsFunc(listener.GetFilterChains(), func(chain *listenerv3.FilterChain) bool {
			return slices.Contains(chain.GetFilterChainMatch().GetServerNames(), "tunnel."+string(c.self)+"."+testFederation)
		})
		if want := c.want != nil && len(c.want.Addresses) > 0; accepts != want {
			t.Errorf("%s: the listener accepts parked connections: %t, want %t", c.why, accepts, want)
		}
	}
}

func TestHubKeepsItsListenerWhenAMemberJoins(t *testing.T) {
	offered := tunnels.Ports{First: 15500, Last: 15509}
	before, _ := tunnelGateway(t, "east", hubsAndMembers()[:2], offered)
	after, _ := tunnelGateway(t, "east", hubsAndMembers(), offered)
	if before.Version != after.Version {
		t.Error("the listener changed, so Envoy would drain its connections")
	}
}
