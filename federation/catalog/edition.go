package catalog

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

// This file derives what each subscriber gets from one signed catalogue: only the services that it may call, and
// only the changes since its last version.
//
// A subscriber from which services are withheld gets a manifest without their entries. That manifest has the same version
// and a signature of its own, so every release verifies it like any other. Subscribers that may call the same services
// share one signature and one delta.
//
// The package is pure, and edits encoded manifests without decoding them, so that both ends arrive at the signed bytes.

// domain separates the signatures of catalogues from every other use of the key.
const domain = "isthmus catalogue v1"

// EditionDigest returns the hash that is signed for the payload of a manifest.
func EditionDigest(payload []byte) []byte {
	h := sha256.New()
	h.Write([]byte(domain))
	h.Write([]byte{0})
	h.Write(payload)
	return h.Sum(nil)
}

// Edition is one version of this cluster's catalogue. It is safe for concurrent use. Callers must not modify its results.
type Edition struct {
	version  *cataloguepb.Version
	signed   *cataloguepb.SignedManifest
	manifest manifest
	services [][]byte // in the order of the manifest's entries
	key      crypto.Signer
	limited  []int                      // positions of the services that list their consumers
	listed   map[mesh.ClusterName][]int // those of limited that list the cluster

	mu         sync.Mutex
	signatures map[audience][]byte
	deltas     map[step]*cataloguepb.Delta
}

// audience identifies the limited services that a subscriber may call.
type audience string

// step identifies a delta to an Edition.
type step struct {
	from          *cataloguepb.Version
	before, after audience
}

// NewEdition returns the edition of a whole catalogue that key has signed.
func NewEdition(whole *cataloguepb.Snapshot, version *cataloguepb.Version, key crypto.Signer) (*Edition, error) {
	m, err := split(whole.GetManifest().GetPayload())
	if err != nil {
		return nil, err
	}
	if len(m.entries) != len(whole.GetServices()) {
		return nil, fmt.Errorf("the manifest lists %d services, but the catalogue has %d", len(m.entries), len(whole.GetServices()))
	}
	e := &Edition{
		version: version, signed: whole.GetManifest(), manifest: m, services: whole.GetServices(), key: key,
		listed: map[mesh.ClusterName][]int{}, signatures: map[audience][]byte{}, deltas: map[step]*cataloguepb.Delta{},
	}
	for i, service := range e.services {
		err := walk(service, func(number protowire.Number, _, value []byte) {
			if number != fieldServiceTo {
				return
			}
			if n := len(e.limited); n == 0 || e.limited[n-1] != i {
				e.limited = append(e.limited, i)
			}
			e.listed[mesh.ClusterName(value)] = append(e.listed[mesh.ClusterName(value)], i)
		})
		if err != nil {
			return nil, fmt.Errorf("read an exported service: %w", err)
		}
	}
	return e, nil
}

func (e *Edition) audience(peer mesh.ClusterName) audience {
	var key []byte
	for _, i := range e.listed[peer] {
		key = binary.AppendUvarint(key, uint64(i))
	}
	return audience(key)
}

// view returns the manifest and the services that peer may call.
func (e *Edition) view(peer mesh.ClusterName) (manifest, [][]byte) {
	listed := e.listed[peer]
	if len(listed) == len(e.limited) {
		return e.manifest, e.services
	}
	m := manifest{head: e.manifest.head, tail: e.manifest.tail}
	var services [][]byte
	for i, service := range e.services {
		if _, limited := slices.BinarySearch(e.limited, i); limited {
			if _, admitted := slices.BinarySearch(listed, i); !admitted {
				continue
			}
		}
		m.entries, services = append(m.entries, e.manifest.entries[i]), append(services, service)
	}
	return m, services
}

// sign returns the signed form of m, which is the view of peer. It needs mu.
func (e *Edition) sign(m manifest, peer mesh.ClusterName) (*cataloguepb.SignedManifest, error) {
	if len(m.entries) == len(e.manifest.entries) {
		return e.signed, nil
	}
	payload, who := m.join(), e.audience(peer)
	if e.signatures[who] == nil {
		signature, err := e.key.Sign(rand.Reader, EditionDigest(payload), crypto.SHA256)
		if err != nil {
			return nil, fmt.Errorf("sign the catalogue for cluster %q: %w", peer, err)
		}
		e.signatures[who] = signature
	}
	return &cataloguepb.SignedManifest{Payload: payload, Signature: e.signatures[who], Chain: e.signed.GetChain()}, nil
}

// Snapshot returns the catalogue of the services that peer may call.
func (e *Edition) Snapshot(peer mesh.ClusterName) (*cataloguepb.Snapshot, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m, services := e.view(peer)
	signed, err := e.sign(m, peer)
	if err != nil {
		return nil, err
	}
	return &cataloguepb.Snapshot{Manifest: signed, Services: services}, nil
}

// Delta returns the changes that lead peer from an earlier edition to e. The delta omits what is unchanged in the
// manifest too; the subscriber restores that with [CompleteManifest].
func (e *Edition) Delta(from *Edition, peer mesh.ClusterName) (*cataloguepb.Delta, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	key := step{from.version, from.audience(peer), e.audience(peer)}
	if d := e.deltas[key]; d != nil {
		return d, nil
	}
	before, _ := from.view(peer)
	after, services := e.view(peer)
	signed, err := e.sign(after, peer)
	if err != nil {
		return nil, err
	}
	changes, changed := after.since(before)
	d := &cataloguepb.Delta{From: from.version}
	for _, i := range changed {
		d.Changed = append(d.Changed, services[i])
	}
	d.WholeHash = wholeHash(signed)
	d.Manifest = &cataloguepb.SignedManifest{Payload: changes.join(), Signature: signed.GetSignature()}
	if !slices.EqualFunc(from.signed.GetChain(), signed.GetChain(), bytes.Equal) {
		d.Manifest.Chain = signed.GetChain()
	}
	e.deltas[key] = d
	return d, nil
}
