package tunnel

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// An offer is a connection for catching up that the other side has opened, because the member that is behind does not know
// its address. That member is the TLS server and the gRPC client. As on any such connection it proves who it is, and trusts
// only the documents' signatures.

const (
	alpnOffer = "isthmus-offer/1"
	// maxOffers at a time; the oldest makes room for the newest.
	maxOffers = 4
	// offerBytes is what an offer may send. It has room for the largest response of package catchup.
	offerBytes = 16 << 20
)

// Offers returns the connections over which unauthenticated peers offer federation documents; see [Config].Adrift.
func (s *Server) Offers() net.Listener { return s.offers }

// Offer dials a member whose certificate [Config].Late accepts, and hands the connection to [Server.CatchUp].
func (s *Server) Offer(ctx context.Context, d *Dialer, member mesh.ClusterName) error {
	conn, err := d.reach(ctx, member, func(f mesh.FederationName) *tls.Config {
		c := anchor.Base()
		c.ServerName, c.NextProtos = mesh.FederationSNI(member, f), []string{alpnOffer}
		c.InsecureSkipVerify = true // verified below
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if peer, _ := PeerOf(state); peer != member {
				return fmt.Errorf("the certificate is not that of the control plane of cluster %q", member)
			}
			return s.config.Late(state.PeerCertificates)
		}
		return c
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.HandshakeTimeout)
	defer cancel()
	if secured, ok := conn.(*tls.Conn); !ok || !s.handLate(ctx, &established{Conn: secured, place: &place{conn: conn}}) {
		return conn.Close()
	}
	return nil
}

func (s *Server) offerConfig() *tls.Config {
	c := anchor.Base()
	c.NextProtos = []string{alpnOffer}
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.config.Certificate() }
	return c
}

func (s *Server) handOffer(ctx context.Context, c *established) {
	c.place.enter(&s.offered)
	c.rest, c.end = offerBytes, time.AfterFunc(lateLife, func() { _ = c.place.conn.Close() })
	s.offers.give(ctx, c)
}
