package tunnel

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// TestTrustChanged: who is a member no more loses what it has open, and what it was about to open; others lose nothing.
func TestTrustChanged(t *testing.T) {
	const north mesh.ClusterName = "north"
	all := &mesh.Trust{Federation: federationtest.Federation, Self: east, Members: []mesh.Member{
		{Name: east, Gateways: []mesh.Gateway{{Address: good}}}, {Name: west}, {Name: north},
	}}
	without := *all
	without.Members = all.Members[:2]
	now := make(chan *mesh.Trust, 1)
	now <- all
	trust := func() *mesh.Trust { t := <-now; now <- t; return t }
	accepted := make(chan net.Conn, 3)
	var verifier atomic.Pointer[anchor.Verifier] // stays as before the change: a handshake that began then has it
	f := newFixture(t, func(c *Config) {
		c.Trust, c.Verifier = trust, verifier.Load
		c.Gossip = func(_ mesh.ClusterName, conn net.Conn) { accepted <- conn }
	})
	verifier.Store(f.verifier(east, west, north)())
	f.trust = all
	dial := func(c mesh.ClusterName) net.Conn {
		t.Helper()
		d := f.dialAs(f.ca.Leaf(c, mesh.PathFederation))
		d.Verifier = verifier.Load
		conn, err := d.Dial(t.Context(), east, mesh.ALPNGossip)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	take := func() net.Conn {
		t.Helper()
		select {
		case c := <-accepted:
			t.Cleanup(func() { c.Close() })
			return c
		case <-ctx.Done():
			t.Fatal("no connection")
			return nil
		}
	}
	stays, goes := dial(west), dial(north)
	first, second := take(), take()
	<-now
	now <- &without
	f.server.TrustChanged()
	if !closedByServer(goes) {
		t.Error("north is no member and keeps its connection")
	}
	if late := dial(north); !closedByServer(late) {
		t.Error("north was verified before it ceased to be a member, and got a connection after that")
	}
	for _, c := range []net.Conn{first, second} {
		go func() { _, _ = c.Write([]byte("x")) }() // one of them is closed
	}
	if _, err := io.ReadFull(stays, make([]byte, 1)); err != nil {
		t.Errorf("west is a member and lost its connection: %v", err)
	}
}
