// Package rootkey signs with root CA keys that are kept outside the control plane, in Vault or behind a signer command.
//
// The control plane stores only a reference to such a key: its public key and its location, "KIND:ID". A reference can
// arrive in a backup or from a peer, so it selects only among the stores of the local configuration. It never supplies
// an address or a program.
package rootkey

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// The kinds of location. Local is the location of a private key that the control plane stores itself.
const (
	Local   = "local"
	Vault   = "vault"
	Command = "command"
)

// Error codes. CodeUnavailable may pass without a change to this control plane; CodeNotConfigured does not.
const (
	CodeUnavailable   = "root_key_unavailable"
	CodeNotConfigured = "root_key_not_configured"
)

const (
	// signTimeout limits one signature. Callers hold the membership lock, and a join needs three signatures.
	signTimeout = 5 * time.Second
	// createFactor is how many times longer creating a key may take.
	createFactor = 4
	// reuseFor limits how long Create returns an unused key again, because the store may have lost it.
	reuseFor = time.Hour
)

// Store holds private keys. Its methods must return when ctx ends.
type Store interface {
	// Create makes a new ECDSA P-256 key. The ID must refer to that key for ever.
	Create(ctx context.Context) (id string, public crypto.PublicKey, err error)
	// Sign signs a SHA-256 digest. The signature is ASN.1 DER, or r and s in 32 bytes each.
	Sign(ctx context.Context, id string, digest []byte) ([]byte, error)
}

// Config configures Keys. The zero value keeps every key in the control plane.
type Config struct {
	// Stores are the configured stores, by kind.
	Stores map[string]Store
	// Target is how the location of every new key begins, such as "command:". Empty means Local.
	Target string
	// BeforeReference runs before a reference is stored, to raise the data format. It may be nil.
	BeforeReference func() error
	// KeyID is Options.KeyID.
	KeyID string
	// Timeout limits one signature; 0 means 5 s.
	Timeout time.Duration
}

// Keys creates root CA keys and connects references to their stores. It is safe for concurrent use.
type Keys struct {
	config Config

	mu sync.Mutex // guards unused
	// unused was created but never stored. Create returns it again, so that retries do not fill the store with keys.
	unused *Key
}

// New returns Keys. It contacts no store.
func New(c Config) *Keys {
	c.Target, c.Timeout = cmp.Or(c.Target, Local), cmp.Or(c.Timeout, signTimeout)
	return &Keys{config: c}
}

// KeyID returns how the key identifier of a new federation's root CA is computed, or "" for the default.
func (k *Keys) KeyID() string { return k.config.KeyID }

// referenced is a key of which only the location is known here. Package trust/store reads and writes such keys.
type referenced interface{ Reference() string }

// Location returns Local for a private key, and "KIND:ID" for a reference.
func Location(key crypto.Signer) string {
	if r, ok := key.(referenced); ok {
		return r.Reference()
	}
	return Local
}

// Target describes where new keys are created.
func (k *Keys) Target() string { return strings.TrimSuffix(k.config.Target, ":") }

// AtTarget reports whether key is where new keys are created.
func (k *Keys) AtTarget(key crypto.Signer) bool {
	return strings.HasPrefix(Location(key), k.config.Target)
}

// Create returns a key for a new root CA.
func (k *Keys) Create() (crypto.Signer, error) {
	if k.config.Target == Local {
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	k.mu.Lock()
	unused := k.unused
	k.mu.Unlock()
	if unused != nil && time.Since(unused.bound) < reuseFor {
		return unused, nil
	}
	kind, _, _ := strings.Cut(k.config.Target, ":")
	ctx, cancel := context.WithTimeout(context.Background(), createFactor*k.config.Timeout)
	defer cancel()
	id, public, err := k.config.Stores[kind].Create(ctx)
	if err == nil {
		err = errors.Join(CheckID(id), checkPublic(public))
	}
	if err != nil {
		return nil, unavailable(fmt.Errorf("cannot create a root CA key in %s: %w", k.Target(), err))
	}
	key := k.key(kind+":"+id, public)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unused = key
	return key, nil
}

// Keep must be called before key is stored, and for each key that is found stored. Create does not return it again.
func (k *Keys) Keep(key crypto.Signer) error {
	if Location(key) == Local {
		return nil
	}
	k.mu.Lock()
	if k.unused != nil && k.unused.location == Location(key) {
		k.unused = nil
	}
	k.mu.Unlock()
	if k.config.BeforeReference == nil {
		return nil
	}
	return k.config.BeforeReference()
}

// Bind returns a signer for a reference, or key itself if it is a private key. It contacts no store, and it succeeds
// even if the store is not configured: the control plane must start without it.
func (k *Keys) Bind(key crypto.Signer) crypto.Signer {
	if Location(key) == Local {
		return key
	}
	return k.key(Location(key), key.Public())
}

func (k *Keys) key(location string, public crypto.PublicKey) *Key {
	kind, id, _ := strings.Cut(location, ":")
	return &Key{
		location: location, kind: kind, id: id, public: public, store: k.config.Stores[kind], timeout: k.config.Timeout, bound: time.Now(),
	}
}

// validID accepts ARNs, resource names and labels. An ID can be neither an option nor shell syntax.
var validID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:/@=+-]{0,511}$`)

// CheckID returns an error if id is not a valid ID of a key in a Store.
func CheckID(id string) error {
	if !validID.MatchString(id) || strings.Contains(id, "..") {
		return fmt.Errorf("invalid key ID %.80q: expected a letter or digit, then up to 511 letters, digits or ._:/@=+-, without \"..\"", id)
	}
	return nil
}

func checkPublic(public crypto.PublicKey) error {
	if key, ok := public.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return errors.New("the key is not an ECDSA P-256 key")
	}
	return nil
}

// unavailable gives err a code and a hint, unless the store has supplied them.
func unavailable(err error) error {
	return hint.Wrap(hint.Code(err, cmp.Or(hint.CodeOf(err), CodeUnavailable)),
		cmp.Or(hint.Of(err), "check that the key store is running and that this control plane may use the key"))
}
