package xdsproxy

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// ownSecret is the name of the SDS secret that has the proxy's own certificate and key.
const ownSecret = "default"

// secretIDs name what a publication has for TLS.
type secretIDs struct {
	anchors string // SHA-256 of their PEM; empty: it has none
	serial  string // of the proxy's own certificate
}

// uptake is what Envoy shows and verifies by: what it has acknowledged, however long ago, never what it was sent. It is pure.
//
// One that stands still, or is away, keeps what it had. One that has taken its clusters and listeners and never asked for
// secrets verifies nobody, and gets the newest should it ever ask: it is not behind.
type uptake struct {
	taken   secretIDs // of the newest publication whose secrets Envoy has accepted
	refused string    // why it refused those that came last
	back    bool      // they were taken back since: that it has accepted what was before does not make up for it
	since   uint64    // the first publication that has these: a verdict on an earlier one is not about them
	asked   int64     // the latest process that has asked for secrets
}

// given notes the first publication that has what the control plane sent last.
func (u *uptake) given(sequence uint64) { u.since, u.refused, u.back = sequence, "", false }

// report takes a report about Envoy's stream.
func (u *uptake) report(r envoyReport) {
	s, asks := r.status(xds.SecretType)
	switch {
	case r.gone:
	case !asks && r.process == u.asked: // it has connected again, and asks for other types first
	case !asks:
		clusters, _ := r.status(xds.ClusterType)
		if listeners, _ := r.status(xds.ListenerType); clusters.Settled && listeners.Settled {
			u.taken = r.secretIDs
		}
	case len(s.Refused) > 0:
		u.asked = r.process
		if r.sequence >= u.since {
			u.refused = s.Nack
		}
	default:
		u.asked = r.process
		if !s.Settled {
			return
		}
		if u.taken = r.secretIDs; !u.back {
			u.refused = ""
		}
	}
}

// message is how the control plane is told.
func (u *uptake) message() *workloadpb.Secrets {
	return &workloadpb.Secrets{Anchors: []byte(u.taken.anchors), Serial: u.taken.serial, Nack: u.refused}
}

// anchorsOf gives the anchors of a configuration, PEM; nothing if it has none.
func anchorsOf(state xds.State) ([]byte, error) {
	r, ok := state.Get(xds.SecretType, xdsname.AnchorSecret)
	if !ok {
		return nil, nil
	}
	var secret tlsv3.Secret
	if err := r.Body.UnmarshalTo(&secret); err != nil {
		return nil, fmt.Errorf("secret %s: %w", xdsname.AnchorSecret, err)
	}
	return secret.GetValidationContext().GetTrustedCa().GetInlineBytes(), nil
}

// hashOf is how anchors are named to the control plane.
func hashOf(anchorPEM []byte) string {
	if len(anchorPEM) == 0 {
		return ""
	}
	sum := sha256.Sum256(anchorPEM)
	return string(sum[:])
}

// secretOf is the identity as Envoy takes it. It exists in this process, in Envoy and in the state folder, nowhere else.
func secretOf(id *identity.Identity) (xds.Resource, error) {
	der, err := x509.MarshalPKCS8PrivateKey(id.Key)
	if err != nil {
		return xds.Resource{}, fmt.Errorf("encode the proxy's key: %w", err)
	}
	return xds.New(ownSecret, &tlsv3.Secret{Name: ownSecret, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: &tlsv3.TlsCertificate{
		CertificateChain: inlineBytes(store.CertificatesPEM(id.Chain)),
		PrivateKey:       inlineBytes(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	}}})
}
