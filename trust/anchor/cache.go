package anchor

import (
	"crypto/sha256"
	"crypto/x509"
	"sync"
	"time"
)

// maxCachedChains limits a chainCache to about 2 MB.
const maxCachedChains = 1 << 14

// chainCache remembers the chains that one Verifier has accepted. A proxy presents the same chain in each handshake and each
// call, and checking its signatures is the largest cost of both.
type chainCache struct {
	mu    sync.Mutex // guards valid
	valid map[chainKey]period
}

type chainKey struct {
	hash  [sha256.Size]byte
	usage Usage
}

// period is when every certificate of a path to an anchor is valid. It includes both ends.
type period struct{ from, until time.Time }

func keyOf(chain []*x509.Certificate, usage Usage) chainKey {
	h := sha256.New()
	for _, c := range chain {
		h.Write(c.Raw) // DER has its own length, so different chains have different bytes
	}
	key := chainKey{usage: usage}
	h.Sum(key.hash[:0])
	return key
}

func (c *chainCache) has(key chainKey, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.valid[key]
	return ok && !now.Before(p.from) && !now.After(p.until)
}

// add records the verified path of a chain, from its leaf to its anchor.
func (c *chainCache) add(key chainKey, path []*x509.Certificate) {
	p := period{path[0].NotBefore, path[0].NotAfter}
	for _, certificate := range path[1:] {
		if certificate.NotBefore.After(p.from) {
			p.from = certificate.NotBefore
		}
		if certificate.NotAfter.Before(p.until) {
			p.until = certificate.NotAfter
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.valid == nil || len(c.valid) >= maxCachedChains {
		c.valid = map[chainKey]period{}
	}
	c.valid[key] = p
}
