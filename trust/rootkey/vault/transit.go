package vault

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rootkey"
)

// Transit implements rootkey.Store. Each root CA is one version of a Transit key, with the ID MOUNT/NAME:VERSION.
type Transit struct{ *Client }

// transitKey is the part of Vault's description of a key that is used here.
type transitKey struct {
	Type   string `json:"type"`
	Latest int    `json:"latest_version"`
	// Versions hold objects only for asymmetric keys.
	Versions map[string]json.RawMessage `json:"keys"`
}

// Create adds a version to the first configured key. The operator creates the key itself, and so decides its settings.
func (t Transit) Create(ctx context.Context) (string, crypto.PublicKey, error) {
	key := t.options.TransitKeys[0]
	at := path.Dir(key) + "/keys/" + path.Base(key)
	described, err := t.rotate(ctx, at)
	if err != nil {
		return "", nil, err
	}
	var version struct {
		PublicKey string `json:"public_key"`
	}
	err = json.Unmarshal(described.Versions[strconv.Itoa(described.Latest)], &version)
	block, _ := pem.Decode([]byte(version.PublicKey))
	if err != nil || block == nil {
		return "", nil, fmt.Errorf("the response of Vault to %s lacks the public key of version %d", at, described.Latest)
	}
	public, err := x509.ParsePKIXPublicKey(block.Bytes)
	return fmt.Sprintf("%s:%d", key, described.Latest), public, err
}

// rotate returns the key with its new version. A read that follows the rotation may be stale on a standby node.
func (t Transit) rotate(ctx context.Context, at string) (*transitKey, error) {
	before, err := t.describe(ctx, at) // never rotate a key that serves another purpose
	if err != nil {
		return nil, err
	}
	data, err := t.write(ctx, at+"/rotate", nil)
	if err != nil {
		return nil, err
	}
	key := new(transitKey)
	if err := decode(data, key); err != nil {
		return nil, fmt.Errorf("decode the response of Vault to %s/rotate: %w", at, err)
	}
	// Older servers respond to a rotation without data.
	for attempt, pause := 0, lagPauses(); key.Latest <= before.Latest; attempt++ {
		if attempt > lagRetries || !pause.Wait(ctx) {
			return nil, hint.Wrap(fmt.Errorf("the key %s still has version %d after its rotation", at, before.Latest),
				"repeat the command, or set --vault-address to the active node")
		}
		if key, err = t.describe(ctx, at); err != nil {
			return nil, err
		}
	}
	return key, nil
}

func (t Transit) describe(ctx context.Context, at string) (*transitKey, error) {
	data, err := t.read(ctx, at)
	if err != nil {
		return nil, err
	}
	if data == nil {
		return nil, hint.Wrapf(fmt.Errorf("the key %s does not exist in Vault", at), "create it: vault write %s type=ecdsa-p256", at)
	}
	var key transitKey
	if err := decode(data, &key); err != nil {
		return nil, fmt.Errorf("decode the response of Vault to %s: %w", at, err)
	}
	if key.Type != "ecdsa-p256" {
		return nil, hint.Wrap(fmt.Errorf("the key %s has the type %.40q", at, key.Type), "use a Transit key of type ecdsa-p256")
	}
	return &key, nil
}

// Sign signs with exactly the version that id names, and only with a configured key.
func (t Transit) Sign(ctx context.Context, id string, digest []byte) ([]byte, error) {
	key, text, _ := strings.Cut(id, ":")
	version, err := strconv.Atoi(text)
	if err != nil || version < 1 { // to Vault, 0 means the latest version
		return nil, fmt.Errorf("the reference has the key version %q, expected a positive number", text)
	}
	if !slices.Contains(t.options.TransitKeys, key) {
		err := hint.Code(fmt.Errorf("this control plane is not configured to use the Transit key %s", key), rootkey.CodeNotConfigured)
		return nil, hint.Wrapf(err, "add %s to --vault-transit-key (Helm: vault.transitKeys) on this cluster's control plane", key)
	}
	at := path.Dir(key) + "/sign/" + path.Base(key)
	data, err := t.write(ctx, at, map[string]any{
		"input": base64.StdEncoding.EncodeToString(digest), "prehashed": true, "hash_algorithm": "sha2-256",
		"key_version": version, "marshaling_algorithm": "asn1",
	})
	if err != nil {
		return nil, err
	}
	signature, _ := data["signature"].(string)
	encoded, ok := strings.CutPrefix(signature, fmt.Sprintf("vault:v%d:", version))
	if !ok {
		return nil, fmt.Errorf("the response of Vault to %s contains no signature of key version %d", at, version)
	}
	return base64.StdEncoding.DecodeString(encoded)
}

// decode converts the data of a response into a struct with JSON tags.
func decode(data map[string]any, into any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}
