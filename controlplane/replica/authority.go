package replica

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/proxies/proxyserver"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

// authorityData is what a follower needs to authenticate proxies and issue certificates. It never has a root CA's key.
type authorityData struct {
	// Federation is where east-west gateways forward other control planes.
	Federation string
	Machines   machines.Copy
	// Trust is nil outside a federation, and the following are then empty.
	Trust *mesh.Trust
	// Chain starts with the intermediate CA. Chain is DER, Key is PKCS #8, and Anchors is PEM.
	Chain        [][]byte
	Key, Anchors []byte
	Basis        identity.Basis
	// Delegated is set if a SPIRE server signs, which only the leader can reach.
	Delegated bool
}

// encodeAuthority returns the leader's current authorityData as JSON.
func encodeAuthority(l *proxyserver.Leader) (_ []byte, err error) {
	data := authorityData{Federation: l.FederationAddress()}
	if data.Machines, err = l.Machines.Copy(); err != nil {
		return nil, err
	}
	if w := l.Membership.WorkloadCA(); w != nil {
		data.Trust, data.Anchors, data.Basis = w.Trust, w.Anchors, identity.Basis(w.Issuing)
		if data.Key, err = x509.MarshalPKCS8PrivateKey(w.Issuer.Signer); err != nil {
			return nil, fmt.Errorf("encode the intermediate CA's key: %w", err)
		}
		for _, c := range w.Issuer.Chain {
			data.Chain = append(data.Chain, c.Raw)
		}
		if data.Delegated = l.Delegate() != nil; data.Delegated {
			data.Basis = l.Basis()
		}
	}
	return json.Marshal(data)
}

// authority implements proxyserver.Authority on a follower. The zero value is in no federation.
type authority struct {
	data     authorityData
	issuer   *ca.Issuer
	verifier *anchor.Verifier

	mu   sync.Mutex // guards leaf
	leaf *tls.Certificate
}

func decodeAuthority(encoded []byte) (*authority, error) {
	a := &authority{}
	if err := json.Unmarshal(encoded, &a.data); err != nil || a.data.Trust == nil {
		return a, err
	}
	parsed, err := x509.ParsePKCS8PrivateKey(a.data.Key)
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, errors.Join(errors.New("the intermediate CA's key cannot sign"), err)
	}
	chain, err := anchor.ParseChain(a.data.Chain)
	if err != nil {
		return nil, err
	}
	a.issuer = &ca.Issuer{Certificate: chain[0], Chain: chain, Signer: key}
	a.verifier, err = anchor.NewVerifier(a.data.Anchors, time.Now)
	return a, err
}

func (a *authority) goal() *goal {
	if a.data.Trust == nil {
		return &goal{}
	}
	return &goal{Roots: a.data.Trust.Roots, Basis: a.data.Basis}
}

func (a *authority) Trust() *mesh.Trust        { return a.data.Trust }
func (a *authority) Issuer() *ca.Issuer        { return a.issuer }
func (a *authority) Proxies() *anchor.Verifier { return a.verifier }

// Outage returns 0, because only the leader knows it. A follower relays the renewals that may depend on it.
func (a *authority) Outage() time.Duration { return 0 }

// Certificate returns this replica's own certificate, and replaces it at half of its life. The path never changes.
func (a *authority) Certificate(path string) (*tls.Certificate, error) {
	if a.issuer == nil {
		return nil, membership.Alone()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.leaf != nil && time.Until(a.leaf.Leaf.NotAfter) > time.Since(a.leaf.Leaf.NotBefore) {
		return a.leaf, nil
	}
	key, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	request, err := ca.SystemLeaf(mesh.TrustDomainOf(a.data.Trust.Self, a.data.Trust.Federation), path, key.Public())
	if err != nil {
		return nil, err
	}
	leaf, err := a.issuer.NewLeaf(request, time.Now())
	if err != nil {
		return nil, err
	}
	a.leaf = &tls.Certificate{Certificate: append([][]byte{leaf.Raw}, a.data.Chain...), PrivateKey: key, Leaf: leaf}
	return a.leaf, nil
}
