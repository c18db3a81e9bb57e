package store

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"strings"
)

// A key in Vault or an HSM is stored as a reference: a PEM block with the public key, and the location as a header.
const (
	// referenceBlock is quoted in the error with which older releases reject the block.
	referenceBlock = "EXTERNAL KEY FOR ISTHMUS AFTER 0.3.0"
	locationHeader = "Location"
	maxLocation    = 600
)

// reference is a stored reference. It cannot sign until package trust/rootkey binds it to a key store.
type reference struct {
	public   *ecdsa.PublicKey
	location string
}

func (r *reference) Public() crypto.PublicKey { return r.public }
func (r *reference) Reference() string        { return r.location }

func (r *reference) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, fmt.Errorf("the private key is not stored here, but in %s", r.location)
}

// encodeKey returns a private key as PKCS#8, or the reference of a key that has one.
func encodeKey(key crypto.Signer) ([]byte, error) {
	external, ok := key.(interface{ Reference() string })
	if !ok {
		der, err := x509.MarshalPKCS8PrivateKey(key)
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
	}
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	block := &pem.Block{Type: referenceBlock, Headers: map[string]string{locationHeader: external.Reference()}, Bytes: der}
	if _, err := parseReference(block); err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(block), nil
}

// decodeKey reads a block that encodeKey wrote.
func decodeKey(block *pem.Block) (crypto.Signer, error) {
	if block.Type == referenceBlock {
		return parseReference(block)
	}
	key, err := parseKey(block)
	if err != nil {
		return nil, err
	}
	return key, nil
}

func parseReference(block *pem.Block) (crypto.Signer, error) {
	location := block.Headers[locationHeader]
	unprintable := strings.ContainsFunc(location, func(r rune) bool { return r <= ' ' || r > '~' })
	if unprintable || len(location) > maxLocation || !strings.Contains(location, ":") {
		return nil, fmt.Errorf("has the invalid location %.80q", location)
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	public, ok := parsed.(*ecdsa.PublicKey)
	if !ok {
		return nil, errors.New("refers to a key that is not an ECDSA key")
	}
	return &reference{public: public, location: location}, nil
}
