package machines

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// Copy is what a replica that does not lead knows of the Store.
type Copy struct {
	// UIDs are those of the enrollments, sorted.
	UIDs []string
	// Key is the key for machines, PKCS #8; empty before the first token.
	Key []byte
}

// Copy returns the current state.
func (s *Store) Copy() (Copy, error) {
	c := Copy{UIDs: slices.Sorted(maps.Keys(s.current.Load().uids))}
	key, err := s.dir.ReadKey(keyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	} else if err == nil {
		c.Key, err = x509.MarshalPKCS8PrivateKey(key)
	}
	return c, err
}

// Watch signals at once, and then whenever Copy may have changed, until ctx ends.
func (s *Store) Watch(ctx context.Context) <-chan struct{} { return s.changed.Watch(ctx) }

// Revoked is Store.Revoked.
func (c Copy) Revoked(uid string) bool {
	_, enrolled := slices.BinarySearch(c.UIDs, uid)
	return strings.HasPrefix(uid, uidPrefix) && !enrolled
}

// ServerTLS is Store.ServerTLS, except that it creates no key.
func (c Copy) ServerTLS() (*tls.Config, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(c.Key)
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the leader has sent no key for machines: %w", err)
	}
	return serverTLS(key)
}
