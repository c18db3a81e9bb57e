package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net/url"
	"slices"
	"strings"
)

// Bounds of a set of keys.
const (
	MaxKeySet   = 64 << 10 // bytes, as its issuer gives it
	maxKeys     = 32       // that are used
	minModulus  = 2048     // bits (RFC 7518 §3.3)
	maxModulus  = 8192
	maxExponent = 33 // bits, as BoringSSL has it
)

// Discovery is how the address ends at which an issuer describes itself, and says where its keys are (OpenID Connect Discovery 1.0 §4).
const Discovery = "/.well-known/openid-configuration"

// KeysAddress says what is wrong with an address to fetch keys from; empty: nothing.
func KeysAddress(address string) (problem string) {
	u, err := url.Parse(address)
	switch {
	case err != nil || len(address) > 2048 || !printable(address) || u.Hostname() == "" || u.Opaque != "":
		return "it is not a URL with a host"
	case u.Scheme != "https":
		return "it does not start with https://, so an attacker on the network could replace the keys"
	case u.User != nil:
		return "it contains a user name or password"
	}
	return ""
}

// key is a public key of a set (RFC 7517), in the members that a proxy reads.
type key struct {
	Type  string `json:"kty"`
	ID    string `json:"kid,omitempty"`
	Alg   string `json:"alg,omitempty"`
	N     string `json:"n,omitempty"`
	E     string `json:"e,omitempty"`
	Curve string `json:"crv,omitempty"`
	X     string `json:"x,omitempty"`
	Y     string `json:"y,omitempty"`
}

// KeySet reads a JSON Web Key Set and gives the keys in it that can verify a signature: Envoy refuses all the configuration of a
// proxy for a set without any. What is read is quoted nowhere.
func KeySet(text []byte) (keys, problem string) {
	if len(text) > MaxKeySet {
		return "", "it is larger than 64 KiB"
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(text, &set) != nil || set.Keys == nil {
		return "", `it is not a JSON Web Key Set, {"keys": [...]}`
	}
	var good []key
	for _, raw := range set.Keys {
		var k struct {
			key
			Use string `json:"use"`
		}
		if json.Unmarshal(raw, &k) == nil && (k.Use == "" || k.Use == "sig") && k.verifies() {
			good = append(good, k.key)
		}
	}
	switch {
	case len(good) == 0:
		return "", "it has no supported signing key: RSA of 2048 bits or more, P-256, P-384, P-521 or Ed25519"
	case len(good) > maxKeys:
		return "", "it has more than 32 keys"
	}
	out, err := json.Marshal(map[string][]key{"keys": good})
	if err != nil {
		return "", "it cannot be re-encoded"
	}
	return string(out), ""
}

// curves are those of keys, each with its only algorithm.
var curves = map[string]struct {
	curve elliptic.Curve
	alg   string
}{"P-256": {elliptic.P256(), "ES256"}, "P-384": {elliptic.P384(), "ES384"}, "P-521": {elliptic.P521(), "ES512"}}

// verifies tells whether it is a public key that signatures can be verified by. Members of other types of keys are left out.
func (k *key) verifies() bool {
	number := func(s string) *big.Int {
		raw, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(s, "="))
		if err != nil {
			return new(big.Int)
		}
		return new(big.Int).SetBytes(raw)
	}
	switch k.Type {
	case "RSA":
		k.Curve, k.X, k.Y = "", "", ""
		n, e := number(k.N), number(k.E)
		return n.BitLen() >= minModulus && n.BitLen() <= maxModulus && n.Bit(0) == 1 && e.BitLen() > 1 && e.BitLen() <= maxExponent && e.Bit(0) == 1 &&
			slices.Contains([]string{"", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}, k.Alg)
	case "EC":
		k.N, k.E = "", ""
		c, ok := curves[k.Curve]
		if !ok || k.Alg != "" && k.Alg != c.alg {
			return false
		}
		size := (c.curve.Params().BitSize + 7) / 8
		x, y := number(k.X), number(k.Y)
		if x.BitLen() > 8*size || y.BitLen() > 8*size {
			return false
		}
		_, err := ecdsa.ParseUncompressedPublicKey(c.curve, slices.Concat([]byte{4}, x.FillBytes(make([]byte, size)), y.FillBytes(make([]byte, size))))
		return err == nil
	case "OKP":
		k.N, k.E, k.Y = "", "", ""
		raw, err := base64.RawURLEncoding.DecodeString(k.X)
		return err == nil && len(raw) == 32 && k.Curve == "Ed25519" && (k.Alg == "" || k.Alg == "EdDSA")
	}
	return false
}
