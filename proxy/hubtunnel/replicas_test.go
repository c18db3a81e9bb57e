package hubtunnel

import (
	"testing"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestReplicaWithoutParkedConnectionsServesThroughAnother(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	front, back := f.startReplicas("shop")
	shop := f.startMember("shop", back.address(), echo("shop"))
	front.awaitTunnel("shop", true)
	f.expectServed("shop", 20)

	// It finds the other replica again without a control plane.
	front.stop()
	front = f.startHubWith("hub", front.Config, "shop")
	front.awaitTunnel("shop", true)
	f.expectServed("shop", 1)

	shop.stop()
	front.awaitTunnel("shop", false)
}

func TestBurstIsServedWhileTheMemberParksAtBothReplicas(t *testing.T) {
	f := newFederation(t, "shop") // not in parallel: each client has a deadline, and costs up to two handshakes
	front, back := f.startReplicas("shop")
	f.startMember("shop", balancer(t, func(n int32) string { return []*agent{front, back}[n%2].address() }), echo("shop"))
	front.awaitTunnel("shop", true)
	f.expectServed("shop", 100)
}

func TestClientThatLosesTheLastParkedConnectionUsesAnotherReplica(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	front, back := f.startReplicas("shop")
	shop := f.startMember("shop", back.address(), echo("shop"))
	front.awaitTunnel("shop", true)
	if err := shop.parkOne(front.address()); err != nil {
		t.Fatal(err)
	}
	p := front.pool("shop")
	<-p.available // an earlier client is about to take the connection
	client := proxytest.Must(f.dial("shop"))(t)
	await(t, "the client to wait", func() bool { return p.waiting.Load() == 1 })
	p.release()
	if err := expect(client, "shop"); err != nil {
		t.Error(err)
	}
}

func TestMemberSurvivesTheLossOfAReplica(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	front, back := f.startReplicas("shop")
	f.startMember("shop", balancer(t, func(n int32) string {
		if n <= standing {
			return back.address()
		}
		return front.address()
	}), echo("shop"))
	back.awaitParked("shop", standing)
	front.awaitTunnel("shop", true)
	back.stop()
	f.expectServed("shop", 10)
}
