package rootkey

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"math/big"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

const (
	// probeValid is how long a signature shows that a key is available. Cloud KMS charges for each one.
	probeValid = 15 * time.Second
	// minPause is the shortest time for which a failure is repeated without asking the store.
	minPause = time.Second
	// healthWait limits how long a status request waits for a store.
	healthWait = 2 * time.Second
)

// Key is a crypto.Signer whose private key is in a Store.
type Key struct {
	location, kind, id string
	public             crypto.PublicKey
	store              Store // nil if this control plane has none of that kind
	timeout            time.Duration
	bound              time.Time

	mu sync.Mutex // guards what follows; never held during a request
	// failure is the result of the last request, and until is when that result expires.
	failure error
	until   time.Time
	// probed is closed when the probe that Health started has ended; nil if none is running.
	probed chan struct{}
}

// Public implements crypto.Signer.
func (k *Key) Public() crypto.PublicKey { return k.public }

// Reference returns the key's location.
func (k *Key) Reference() string { return k.location }

// Sign implements crypto.Signer. It verifies the signature against the stored public key.
//
// After a failure it fails at once for twice as long as that request took. Callers that queue for one lock therefore
// wait for one timeout together, and not for one each.
func (k *Key) Sign(_ io.Reader, digest []byte, options crypto.SignerOpts) ([]byte, error) {
	if options.HashFunc() != crypto.SHA256 || len(digest) != sha256.Size {
		return nil, fmt.Errorf("root CA key %s signs only SHA-256 digests", k.location)
	}
	if _, err := k.recent(); err != nil {
		return nil, err
	}
	began := time.Now()
	signature, err := k.request(digest)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		k.failure = unavailable(fmt.Errorf("root CA key %s cannot sign: %w", k.location, err))
		k.until = time.Now().Add(max(minPause, 2*time.Since(began)))
		return nil, k.failure
	}
	k.failure, k.until = nil, time.Now().Add(probeValid)
	return signature, nil
}

// recent returns the result of the last request, unless it has expired.
func (k *Key) recent() (known bool, failure error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Now().Before(k.until) {
		return true, k.failure
	}
	return false, nil
}

func (k *Key) request(digest []byte) ([]byte, error) {
	if k.store == nil {
		return nil, notConfigured(k.kind)
	}
	if err := errors.Join(CheckID(k.id), checkPublic(k.public)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	signature, err := k.store.Sign(ctx, k.id, digest)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no response within %s", k.timeout)
	} else if err != nil {
		return nil, err
	}
	public := k.public.(*ecdsa.PublicKey)
	if ecdsa.VerifyASN1(public, digest, signature) {
		return signature, nil
	}
	if len(signature) == 64 { // the form of PKCS#11
		r, s := new(big.Int).SetBytes(signature[:32]), new(big.Int).SetBytes(signature[32:])
		if ecdsa.Verify(public, digest, r, s) {
			return asn1.Marshal(struct{ R, S *big.Int }{r, s})
		}
	}
	return nil, hint.Wrap(errors.New("the signature does not match the root CA's public key"),
		"check that this is the store that created the key, that the key was not replaced, and that the digest is not hashed again")
}

func notConfigured(kind string) error {
	fix := "upgrade the control plane to the release that created the key"
	switch kind {
	case Vault:
		fix = "set --vault-address and --vault-transit-key (Helm: vault.address, vault.transitKeys) on this cluster's control plane"
	case Command:
		fix = "set --root-key-command (Helm: rootCA.signerCommand) on this cluster's control plane"
	}
	return hint.Wrap(hint.Code(fmt.Errorf("this control plane has no key store of kind %q", kind), CodeNotConfigured), fix)
}

// Probe returns why key cannot sign, or nil. It makes a test signature, unless the key is local or was used recently.
func Probe(key crypto.Signer) error {
	if Location(key) == Local {
		return nil
	}
	if k, ok := key.(*Key); ok {
		if known, failure := k.recent(); known {
			return failure
		}
	}
	digest := sha256.Sum256([]byte("isthmus root key probe\x00" + rand.Text()))
	_, err := key.Sign(rand.Reader, digest[:], crypto.SHA256)
	return err
}

// Health is Probe for status requests: they share one test signature, and wait at most 2 s for it.
func Health(key crypto.Signer) error {
	k, ok := key.(*Key)
	if !ok {
		return Probe(key)
	}
	k.mu.Lock()
	if k.probed == nil {
		k.probed = make(chan struct{})
		go func() { // ends within the key's timeout
			_ = Probe(k) // the result is in k.failure
			k.mu.Lock()
			defer k.mu.Unlock()
			close(k.probed)
			k.probed = nil
		}()
	}
	probed := k.probed
	k.mu.Unlock()
	select {
	case <-probed:
	case <-time.After(healthWait):
		return unavailable(fmt.Errorf("root CA key %s is slow or unreachable: no response within %s", k.location, healthWait))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failure
}
