// Package crosscert handles cross-certificates: the name and key of a federation's root CA, certified by a corporate CA.
//
// Workloads present the cross-certificate and its chain, so that programs outside the mesh can verify them under the
// corporate root. The mesh itself verifies by local trust anchors and never depends on a cross-certificate.
package crosscert

import (
	"context"
	"time"
)

// Issuer obtains cross-certificates without a user.
type Issuer interface {
	// Issue returns the certificate and the CAs above it, as PEM in any order, with the corporate root if it is known.
	// The caller verifies the result, limits the call through ctx, and retries after any error but a Rejection.
	Issue(ctx context.Context, r Request) ([]byte, error)
	// String names the issuer for users, in at most 256 bytes and without secrets. The federation document stores it,
	// and the root CAs are certified again when it changes.
	String() string
}

// Rejection is an error that repeating the request would not change.
type Rejection struct{ Err error }

func (r Rejection) Error() string { return r.Err.Error() }
func (r Rejection) Unwrap() error { return r.Err }

// Request asks for the cross-certificate of one root CA.
type Request struct {
	// CSR is a PKCS#10 request in PEM, with the subject, the CA extensions and the key identifier.
	CSR []byte
	// CommonName is the whole subject, and KeyID the subject key identifier. The certificate must have exactly these.
	CommonName string
	KeyID      []byte
	// Lifetime is the wanted validity. The issuer may shorten it.
	Lifetime time.Duration
}

// WaitReason is the reason that a rotation reports while it waits for the new root's cross-certificate.
const WaitReason = "certificate"
