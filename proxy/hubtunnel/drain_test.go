package hubtunnel

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/proxy/proxytest"
)

// startDrain drains a hub. The returned function checks that the drain has waited for a client, closes that, and awaits the end.
func startDrain(t *testing.T, hub *agent) func(client net.Conn) {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	ended := make(chan error, 1)
	go func() {
		hub.Drain(ctx)
		ended <- ctx.Err()
	}()
	return func(client net.Conn) {
		t.Helper()
		if err := roundTrip(client); err != nil || len(ended) > 0 {
			t.Errorf("the open connection: error %v, drain ended %t; want it served during the drain", err, len(ended) > 0)
		}
		_ = client.Close()
		if err := <-ended; err != nil {
			t.Errorf("the drain did not end with its last client: %v", err)
		}
	}
}

// setOtherHub changes whether the hub's first member has another hub. The member factory shows when the hub has followed.
func (f *federation) setOtherHub(hub *agent, other bool) {
	carried := hub.settings.Carried
	carried[0].OtherHub = other
	hub.settings.Carried = carried[:1]
	hub.apply()
	await(f.t, "the removal of factory", func() bool { return hub.pool("factory") == nil })
	hub.settings.Carried = carried
	hub.apply()
	await(f.t, "the return of factory", func() bool { return hub.pool("factory") != nil })
}

func TestOnlyHubServesUntilTheEndOfItsDrain(t *testing.T) {
	t.Parallel()
	f, hub, shop := startShop(t, echo("shop"))
	client := proxytest.Must(f.connect("shop"))(t)
	finish := startDrain(t, hub)
	<-hub.member.draining.Done()
	f.expectServed("shop", 3*standing)
	finish(client)
	if n := shop.Report().GetReconnects(); n != 0 {
		t.Errorf("the member asked its clients to reconnect %d times, want 0", n)
	}
}

func TestDrainingHubLeavesAMemberToItsOtherHub(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop", "factory")
	hub := f.startHub("shop", "factory")
	shop := f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("shop", true)
	client := proxytest.Must(f.connect("shop"))(t)
	f.setOtherHub(hub, true) // the member keeps its port

	finish := startDrain(t, hub)
	await(t, "the request to reconnect", func() bool { return shop.Report().GetReconnects() > 0 })
	shop.awaitTunnel("hub", false)
	if _, err := f.dial("shop"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: got %v, want it refused", err)
	}
	finish(client)
}

func TestDrainingReplicaHandsTheMemberToAnother(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	front, back := f.startReplicas("shop")
	var target atomic.Pointer[agent]
	target.Store(front)
	shop := f.startMember("shop", balancer(t, func(int32) string { return target.Load().address() }), echo("shop"))
	front.awaitTunnel("shop", true)
	client := proxytest.Must(f.connect("shop"))(t)
	front.awaitParked("shop", standing)

	target.Store(back)
	finish := startDrain(t, front)
	await(t, "the request to reconnect", func() bool { return shop.Report().GetReconnects() > 0 })
	front.awaitParked("shop", 0)
	f.expectServed("shop", 10) // a load balancer may still send clients here
	finish(client)
}

func TestDrainingMemberGatewayKeepsItsClientsAndGetsNoNewOnes(t *testing.T) {
	t.Parallel()
	f, hub, old := startShop(t, echo("old"))
	client := proxytest.Must(f.dial("shop"))(t)
	if err := expect(client, "old"); err != nil {
		t.Fatal(err)
	}
	f.startMember("shop", hub.address(), echo("shop")).awaitTunnel("hub", true)
	old.Drain(t.Context())
	old.awaitTunnel("hub", false)
	f.expectServed("shop", 3*standing)
	if err := roundTrip(client); err != nil {
		t.Errorf("the open connection: %v", err)
	}
}
