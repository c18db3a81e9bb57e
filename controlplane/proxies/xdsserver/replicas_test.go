package xdsserver

import (
	"maps"
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func TestLeaderListsTheProxiesOfOtherReplicas(t *testing.T) {
	follower, leader := newPlane(t, nil), newPlane(t, nil)
	follower.publish(1)
	id := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "one"}
	expect := func(why string, connected bool, counts map[string]int) {
		t.Helper()
		all, standing := leader.server.Status(), leader.server.Standings().At(id)
		if len(all) != 1 || all[0].Connected != connected || standing.Connected != connected || !maps.Equal(leader.server.Connected(), counts) {
			t.Errorf("%s: got %+v, %+v and counts %v", why, all, standing, leader.server.Connected())
		}
	}
	client, leave := follower.open("one")
	leader.server.Import("a", follower.server.Changes(true))
	expect("on the follower", true, map[string]int{"a": 1})

	follower.say(client, anchor())
	follower.say(client, xds.Request{TypeURL: xds.SecretType, Nonce: follower.hear(client, 1).Nonce})
	follower.eventually("acknowledged", func(all []ProxyStatus) bool { return all[0].Type(xds.SecretType).Synced })
	leader.server.Import("a", follower.server.Changes(false))
	if got := leader.server.Status()[0]; !got.Type(xds.SecretType).Synced || len(follower.server.Changes(false)) > 0 {
		t.Errorf("got %+v, want the acknowledgement, once", got)
	}

	leader.server.Import("b", []Change{{Status: ProxyStatus{ID: id, Connected: true}}})
	leave()
	follower.eventually("gone", func(all []ProxyStatus) bool { return !all[0].Connected })
	leader.server.Import("a", follower.server.Changes(false))
	expect("the old replica reports the move last", true, map[string]int{"b": 1})
	leader.server.Drop("b")
	expect("its replica is silent", false, map[string]int{})
}

func TestNewSidecarInheritsHostsFromOtherReplicas(t *testing.T) {
	follower, leader := newPlane(t, nil).server, newPlane(t, nil).server
	id, used := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "one"}, []mesh.Host{"a.example"}
	leader.Import("other", []Change{{Status: ProxyStatus{ID: id, Connected: true, OnDemand: true, Hosts: used}, HasHosts: true, Used: used}})
	leader.Import("other", []Change{{Status: ProxyStatus{ID: id, Connected: true, OnDemand: true}}})
	if leader.Lacks(id, "a.example") || !leader.Lacks(id, "b.example") {
		t.Errorf("got hosts %v, want %v", leader.Status()[0].Hosts, used)
	}
	follower.SetSiblings(leader.Siblings(), true)
	if got := follower.inherit(&proxy{replicaSet: follower.replicaSet(id)}); !slices.Equal(got, used) {
		t.Errorf("inherited %v, want %v", got, used)
	}
}

func TestGatewaysForwardToTheNewLeader(t *testing.T) {
	gateway := mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}
	start := func(address string) *plane {
		p := newPlane(t, func(c *Config) { c.Options = translate.Options{Federation: address} })
		trust := &mesh.Trust{Self: "east", Federation: "fed.test", Members: []mesh.Member{{Name: "east"}}}
		p.snapshot.Store(&world.Snapshot{Ready: true, Trust: trust, Identity: trust})
		p.changed.Ring()
		p.eventually("a plan", func([]ProxyStatus) bool { return p.server.Plan().Serves() })
		return p
	}
	clusters := func(p *plane) map[string]string {
		versions := map[string]string{}
		state, _ := p.server.Plan().For(gateway, build.Own{})
		for r := range state.All(xds.ClusterType) {
			versions[r.Name] = r.Version
		}
		return versions
	}
	follower, leader := start("192.0.2.1:15013"), start("192.0.2.2:15013")
	if maps.Equal(clusters(follower), clusters(leader)) {
		t.Fatal("the address is not in the gateway's clusters")
	}
	follower.server.SetFederation("192.0.2.2:15013")
	follower.eventually("the leader's clusters", func([]ProxyStatus) bool { return maps.Equal(clusters(follower), clusters(leader)) })
}
