package members

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// acceptWithin limits the wait for a member's first byte, which shows that it has accepted a certificate.
const acceptWithin = 3 * time.Second

// skew is the result of CompareClocks. ahead is 0 if the clocks are not at fault.
type skew struct {
	ahead time.Duration
	at    time.Time
}

// Offset describes the member's clock, for example "7s behind this one's".
func (c *Contact) Offset() string {
	bound, direction := "", "ahead of"
	if c.Skewed {
		bound = "at least "
	}
	if c.Ahead < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("%s%s %s this one's", bound, c.Ahead.Abs().Round(time.Second), direction)
}

// CompareClocks finds out whether the clocks explain that certificates fail between this cluster and a member, so that no
// heartbeat can report the time. rejected is set if the member has just rejected this cluster for [mesh.ALPNCatchUp].
func (s *Set) CompareClocks(ctx context.Context, member mesh.ClusterName, rejected bool) {
	var ahead time.Duration
	if conn, err := s.config.Dialer.DialAnyone(ctx, member); err == nil {
		// The certificate cannot be verified before it is valid, so the result is only ever displayed.
		if early := time.Until(conn.(*tls.Conn).ConnectionState().PeerCertificates[0].NotBefore); early > 0 {
			ahead = early + ca.Backdate
		}
		_ = conn.Close() // the handshake is the result
	}
	if own, err := s.config.Dialer.Certificate(); err == nil && ahead == 0 && rejected && s.acceptsBackdated(ctx, member, own) {
		ahead = -max(time.Since(own.Leaf.NotBefore), ca.Backdate)
	}
	s.skews.Store(member, skew{ahead, time.Now()})
}

// acceptsBackdated reports whether a member accepts a certificate that differs from own only by starting as early as it can.
// A TLS alert does not say why a certificate was rejected.
func (s *Set) acceptsBackdated(ctx context.Context, member mesh.ClusterName, own *tls.Certificate) bool {
	id, err := mesh.ParseSPIFFEID(own.Leaf.URIs[0].String())
	issuer := s.config.Issuer()
	if err != nil || issuer == nil {
		return false
	}
	start := issuer.Certificate.NotBefore
	leaf, err := issuer.NewLeaf(ca.Leaf{ID: id, Key: own.Leaf.PublicKey, Usage: ca.UsageBoth, Life: own.Leaf.NotAfter.Sub(start)}, start)
	if err != nil {
		return false
	}
	dialer := *s.config.Dialer
	dialer.Certificate = func() (*tls.Certificate, error) {
		return &tls.Certificate{PrivateKey: own.PrivateKey, Certificate: append([][]byte{leaf.Raw}, own.Certificate[1:]...)}, nil
	}
	conn, err := dialer.DialAnyone(ctx, member)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(time.Now().Add(acceptWithin)) // it fails only if Read does
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}
