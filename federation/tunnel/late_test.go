package tunnel

import (
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// late lets members of another root than the present one catch up.
func late(old *federationtest.CA) func(*Config) {
	v := old.Verifier(west)
	return func(c *Config) {
		c.MaxHandshakes, c.HandshakeTimeout = 8, time.Hour
		c.Late = func(chain []*x509.Certificate) error {
			_, err := v.Verify(chain, anchor.Client)
			return err
		}
	}
}

// TestCatchUp: a certificate that is refused everywhere else leads to those who help members to catch up, and to nobody else.
func TestCatchUp(t *testing.T) {
	old := federationtest.New(t)
	f := newFixture(t, late(old))
	sleeper := f.dialAs(old.Leaf(west, mesh.PathFederation))
	sleeper.Verifier = func() *anchor.Verifier { return old.Verifier(east, west) }
	if _, err := sleeper.Dial(t.Context(), east, mesh.ALPNSync); !errors.Is(err, ErrDistrusted) {
		t.Errorf("it takes the certificate of today: %v", err)
	}
	conn, err := sleeper.DialAnyone(t.Context(), east)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := f.server.CatchUp().Accept()
	if err != nil {
		t.Fatal(err)
	}
	if peer, ok := PeerOf(accepted.(*established).ConnectionState()); !ok || peer != west {
		t.Errorf("it is %q", peer)
	}
	go conn.Write(make([]byte, 2*lateBytes))
	if n, err := io.Copy(io.Discard, accepted); n != lateBytes || err != nil {
		t.Errorf("%d bytes of it were read, %v; want %d", n, err, lateBytes)
	}

	// Half the way: it knows the new root, and is refused.
	sleeper.Verifier = f.verifier(east, west)
	told := make(chan struct{})
	conn, err = sleeper.Dial(t.Context(), east, mesh.ALPNSync)
	if err != nil {
		t.Fatal(err)
	}
	watched := Watch(conn, func() { close(told) })
	if !closedByServer(watched) || !watched.Refused() {
		t.Error("its old certificate is good for a stream, or the refusal is not noticed")
	}
	<-told

	stranger := f.dialAs(federationtest.New(t).Leaf(west, mesh.PathFederation))
	if conn, err := stranger.DialAnyone(t.Context(), east); err == nil && !closedByServer(conn) {
		t.Error("a stranger catches up")
	}
}

// TestNobodyCatchesUp where the server is not told whom to let in.
func TestNobodyCatchesUp(t *testing.T) {
	f := newFixture(t, nil)
	if _, err := f.dialer.DialAnyone(t.Context(), east); err == nil {
		t.Error("let in")
	}
}

// TestLateIsApart: neither handshakes nor connections for catching up take a place that a member needs.
func TestLateIsApart(t *testing.T) {
	old := federationtest.New(t)
	f := newFixture(t, late(old))
	f.halfOpen(t, 1, 1, hello(t, mesh.FederationSNI(east, federationtest.Federation), mesh.ALPNSync), true)
	f.halfOpen(t, 40, 8, hello(t, mesh.FederationSNI(east, federationtest.Federation), mesh.ALPNCatchUp), true)
	if sleepers, members := f.server.sleepers.size(), f.server.members.size(); sleepers != 8 || members != 1 {
		t.Errorf("%d handshakes to catch up and %d of members are under way, want 8 and 1", sleepers, members)
	}
	sleeper := f.dialAs(old.Leaf(west, mesh.PathFederation))
	var first net.Conn
	for i := range maxLate + 1 {
		conn, err := sleeper.DialAnyone(t.Context(), east)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i == 0 {
			first = conn
		}
		if _, err := f.server.CatchUp().Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if !closedByServer(first) {
		t.Error("the oldest one did not make room")
	}
	if got := f.server.shareOf(west).size(); got != 0 {
		t.Errorf("%d places of the member are taken", got)
	}
}
