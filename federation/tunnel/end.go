package tunnel

import (
	"crypto/tls"
	"errors"
	"fmt"
)

// TrustChanged closes the connections of former members and of superseded keys. A handshake that is under way is looked at
// when it is done. For a connection with a pending reply, see [Server.ProtectReplies].
func (s *Server) TrustChanged() { s.end(s.unwelcome) }

// end closes the members' connections for which why gives a reason: it is asked with what the peer has shown.
func (s *Server) end(why func(tls.ConnectionState) error) {
	s.mu.Lock()
	var shares []*share
	for _, of := range s.of {
		shares = append(shares, of)
	}
	s.mu.Unlock()
	for _, of := range shares {
		for _, p := range of.all() {
			if err := why(p.tls.ConnectionState()); err != nil {
				s.config.Log.Info("closed a connection to another control plane", "err", err)
				p.replies.close(p.conn, s.replyGrace)
			}
		}
	}
}

// unwelcome says why a peer whose handshake is done may have no connection.
func (s *Server) unwelcome(state tls.ConnectionState) error {
	peer, ok := PeerOf(state)
	t := s.config.Trust()
	if !ok || t == nil {
		return errors.New("this cluster has not joined a federation")
	}
	if _, member := s.index.Member(t, peer); !member {
		return fmt.Errorf("cluster %q is not a member of %s, or is blocked by this cluster", peer, t.Federation)
	}
	if s.config.Verifier().Superseded(state.PeerCertificates) {
		return fmt.Errorf("cluster %q connected with an intermediate CA key that has been replaced", peer)
	}
	return nil
}

// all are the places taken, the oldest first.
func (s *share) all() []*place {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*place
	for e := s.open.Front(); e != nil; e = e.Next() {
		out = append(out, e.Value.(*place))
	}
	return out
}
