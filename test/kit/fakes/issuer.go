package fakes

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
)

// This file signs JSON Web Tokens, for tests of who verifies them.

// Issuer has one key.
type Issuer struct {
	t   testing.TB
	key *ecdsa.PrivateKey
	id  string
}

// NewIssuer makes an issuer whose key has a name.
func NewIssuer(t testing.TB, id string) *Issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &Issuer{t: t, key: key, id: id}
}

// IssuerKeys is the JSON Web Key Set of issuers.
func IssuerKeys(all ...*Issuer) string {
	var keys []map[string]string
	for _, i := range all {
		point, err := i.key.PublicKey.Bytes()
		if err != nil {
			i.t.Fatal(err)
		}
		keys = append(keys, map[string]string{"kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig", "kid": i.id, "x": encode(point[1:33]), "y": encode(point[33:])})
	}
	out, _ := json.Marshal(map[string]any{"keys": keys})
	return string(out)
}

// Token signs claims.
func (i *Issuer) Token(claims map[string]any) string {
	i.t.Helper()
	payload, err := json.Marshal(claims)
	if err != nil {
		i.t.Fatal(err)
	}
	text := encode(fmt.Appendf(nil, `{"alg":"ES256","typ":"JWT","kid":%q}`, i.id)) + "." + encode(payload)
	hash := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, i.key, hash[:crypto.SHA256.Size()])
	if err != nil {
		i.t.Fatal(err)
	}
	return text + "." + encode(slices.Concat(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))))
}

func encode(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }
