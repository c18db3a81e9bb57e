// Package join is first contact: one token brings a cluster into a federation.
//
// The authority keeps of each token only its id and a key derived from its secret; the secret itself never crosses the
// wire. Both sides prove that they hold it with a MAC over an exporter of their TLS session, so nothing can be relayed
// through another one. The joiner knows the authority by the root's key hash in the token and says nothing before it
// has checked it. Afterwards a member renews its intermediate and leaves over mutual TLS, never with a token.
package join

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Prefix marks a token, and its version, to people and to secret scanners.
const Prefix = "isth1."

const (
	// DefaultLife of a token.
	DefaultLife = 15 * time.Minute
	// MaxLife bounds what may be asked for.
	MaxLife  = 24 * time.Hour
	idLen    = 16
	keyLen   = 32
	maxToken = 16 << 10
	maxPins  = 4
)

// Codes of errors, for programs.
const (
	CodeMalformed = "token_malformed"
	CodeTruncated = "token_truncated"
	CodeExpired   = "token_expired"
	CodeOther     = "token_for_other_cluster"
	CodeUsed      = "token_used"
	CodeRefused   = "token_refused"
	CodeMember    = "already_member"
	CodePin       = "authority_not_pinned"
	// CodeUnreachable means that no gateway of the authority responded. The same token and key can be used again.
	CodeUnreachable = "authority_unreachable"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode writes a token as isth1.<base64url>.<crc32c>.
func Encode(t *joinpb.Token) (string, error) {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(t)
	if err != nil {
		return "", fmt.Errorf("encode token: %w", err)
	}
	return Prefix + base64.RawURLEncoding.EncodeToString(data) + "." + checksum(data), nil
}

func checksum(data []byte) string {
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, castagnoli)))
}

// Decode reads a token and says, without asking anybody, what is wrong with it. No error repeats the token.
func Decode(s string) (*joinpb.Token, error) {
	s = strings.TrimSpace(s)
	again := "copy the whole token that `isthmus cluster token create` printed, from " + Prefix + " to the end"
	rest, ok := strings.CutPrefix(s, Prefix)
	if !ok {
		return nil, fault(CodeMalformed, again, "invalid join token: it does not start with %s", Prefix)
	}
	if len(s) > maxToken {
		return nil, fault(CodeMalformed, again, "invalid join token: it has %d characters (limit %d)", len(s), maxToken)
	}
	body, sum, ok := strings.Cut(rest, ".")
	if !ok || len(sum) < 6 {
		return nil, fault(CodeTruncated, again, "the join token is truncated: its last part is missing")
	}
	data, err := base64.RawURLEncoding.Strict().DecodeString(body)
	if err != nil {
		return nil, fault(CodeMalformed, again, "the join token is damaged: it contains an invalid character")
	}
	if checksum(data) != sum {
		return nil, fault(CodeTruncated, again, "the join token is truncated or modified: its checksum does not match")
	}
	var t joinpb.Token
	if err := proto.Unmarshal(data, &t); err != nil {
		return nil, fault(CodeMalformed, again, "the join token is damaged: it cannot be decoded")
	}
	if err := validate(&t); err != nil {
		return nil, hint.Code(hint.Wrap(fmt.Errorf("the join token is damaged: %w", err), again), CodeMalformed)
	}
	return &t, nil
}

func fault(code, fix, format string, args ...any) error {
	return hint.Code(hint.Wrap(fmt.Errorf(format, args...), fix), code)
}

// validate checks the parts of a token.
func validate(t *joinpb.Token) error {
	if err := mesh.FederationName(t.Federation).Validate(); err != nil {
		return err
	}
	for _, c := range []string{t.Cluster, t.Authority} {
		if err := mesh.ClusterName(c).Validate(); err != nil {
			return err
		}
	}
	if _, err := document.ParseGateways(t.Gateways); err != nil {
		return err
	}
	if len(t.Id) != idLen || len(t.Secret) != keyLen || len(t.RootPins) == 0 || len(t.RootPins) > maxPins {
		return errors.New("its ID, secret or root CA pins are incomplete")
	}
	for _, p := range t.RootPins {
		if len(p) != sha256.Size {
			return errors.New("a root CA pin is not a SHA-256 hash")
		}
	}
	return document.CheckNamespaces(t.Namespaces)
}

// check says, without asking anybody, why t cannot be used now by this cluster. Self is the name this cluster wants;
// empty if the token decides.
func check(t *joinpb.Token, self mesh.ClusterName, now time.Time) error {
	if self != "" && self != mesh.ClusterName(t.Cluster) {
		return fault(CodeOther, fmt.Sprintf("create a token for this cluster on the authority cluster: isthmus cluster token create %s; "+
			"or, if this cluster's name is reserved, join under the name %s through the control plane's admin socket: isthmus --admin SOCKET cluster join --token T", self, t.Cluster),
			"the join token is for cluster %q, but this cluster is %q", t.Cluster, self)
	}
	if end := time.Unix(t.ExpiresUnix, 0); !now.Before(end) {
		return fault(CodeExpired, "create a new token on the authority cluster: "+createCommand(t.Cluster, t.Rejoin)+" (if the token is new, check this machine's clock)",
			"the join token for cluster %q expired %s ago, at %s", t.Cluster, now.Sub(end).Round(time.Second), end.UTC().Format(time.RFC3339))
	}
	if len(t.Gateways) == 0 {
		return fault(CodeMalformed, "give the authority cluster a gateway address with `cluster init --gateway HOST:PORT`, then create a new token",
			"the join token for cluster %q contains no gateway address of the authority", t.Cluster)
	}
	return nil
}

// createCommand makes another token like one.
func createCommand(cluster string, rejoin bool) string {
	if rejoin {
		cluster += " --rejoin"
	}
	return "isthmus cluster token create " + cluster
}

// deriveKey makes of a secret what the authority stores and both sides compute MACs with (RFC 5869). The id as salt
// binds it to one token.
func deriveKey(secret, id []byte) []byte {
	key, err := hkdf.Key(sha256.New, secret, id, "isthmus join token v1", keyLen)
	if err != nil {
		panic("hkdf: " + err.Error()) // only for absurd lengths
	}
	return key
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails (crypto/rand)
	return b
}
