package membership

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"errors"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
)

// record writes down what is about to be done; after an error it is not done. Who asked may be gone by then: what is begun is
// ended.
func (m *Membership) record(e audit.Entry) error {
	if err := m.Suspended(); err != nil || m.journal == nil {
		return err
	}
	if self, ok := m.Self(); ok && e.Actor == "" {
		e.Actor = string(self)
	}
	_, err := m.journal.Append(context.Background(), e)
	return err
}

// recorded is change with an entry in the audit log before it. What cannot be done is not written down.
func (a *Authority) recorded(e audit.Entry, next func(*document.Sealed, document.Key) (*document.Sealed, error)) error {
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	key, err := a.key(d.Document)
	if err != nil {
		return err
	}
	if _, err := next(d, key); err != nil {
		return err
	}
	if err := a.m.record(e.By(a.user)); err != nil {
		return err
	}
	return a.change(next)
}

// recordToken writes down what is about to be done with a token.
func (m *Membership) recordToken(what audit.Action, t join.Info) error {
	e := audit.Entry{Action: what, Object: string(t.Cluster), Detail: map[string]string{"token": t.ID}}
	if t.Region != "" {
		e.Detail["region"] = t.Region
	}
	if what == audit.TokenUsed {
		e.Actor = string(t.Cluster)
	}
	return m.record(e.By(t.By))
}

// Vouch signs a digest with the root that signs; it waits for nobody.
func (m *Membership) Vouch(digest [32]byte) ([]byte, error) {
	d, s := m.roster.Current(), m.standing.Load()
	if d == nil || s == nil || s.roots[d.Order().Signer()] == nil {
		return nil, errors.New("this cluster is not the authority")
	}
	return s.roots[d.Order().Signer()].Signer.Sign(rand.Reader, digest[:], crypto.SHA256)
}

// Vouched verifies what Vouch of any authority has made, under a root of now or of earlier documents.
func (m *Membership) Vouched(digest [32]byte, signature []byte) error {
	for _, r := range m.roster.Roots() {
		if key, ok := r.Certificate.PublicKey.(*ecdsa.PublicKey); ok && ecdsa.VerifyASN1(key, digest[:], signature) {
			return nil
		}
	}
	return errors.New("it is not signed by any current or former root CA")
}
