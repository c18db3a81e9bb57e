package catalog

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/mesh"
)

// Signer is the leaf of path [mesh.PathCatalog].
type Signer struct {
	Key crypto.Signer // ECDSA P-256
	// Chain is DER, leaf first, up to and without the root.
	Chain [][]byte
}

// Draft says of whom and when a catalogue speaks.
type Draft struct {
	Cluster    mesh.ClusterName
	Federation mesh.FederationName
	Version    mesh.CatalogueVersion
	IssuedUnix int64
}

// Sign makes the signed catalogue of an export.
func Sign(d Draft, e Exports, by Signer) (*Holding, error) { return sign(d, e.entries, e.drained, by) }

// Resign gives the same services a new version, or a new signer.
func Resign(h *Holding, d Draft, by Signer) (*Holding, error) {
	return sign(d, h.entries, h.drained, by)
}

func sign(d Draft, entries []*entry, drained bool, by Signer) (*Holding, error) {
	m := &cataloguepb.Manifest{
		Cluster: string(d.Cluster), Federation: string(d.Federation), Version: VersionToWire(d.Version), IssuedUnix: d.IssuedUnix,
		Entries: make([]*cataloguepb.Entry, len(entries)), Drained: drained, StandIns: true, // until: 10, StandIns for importers of 0.8.0
	}
	services := make([][]byte, len(entries))
	for i, e := range entries {
		m.Entries[i] = &cataloguepb.Entry{Namespace: e.name.Namespace, Name: e.name.Name, Hash: e.hash[:]}
		services[i] = e.encoded
	}
	if err := checkServices(services); err != nil {
		return nil, fmt.Errorf("sign catalogue: %w", err)
	}
	payload, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("sign catalogue: %w", err)
	}
	signature, err := by.Key.Sign(rand.Reader, EditionDigest(payload), crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign catalogue: %w", err)
	}
	h := &Holding{
		Manifest:   &cataloguepb.SignedManifest{Payload: payload, Signature: signature, Chain: by.Chain},
		IssuedUnix: d.IssuedUnix, Work: Work{Signed: 1}, version: d.Version, entries: entries, digest: sha256.Sum256(payload),
		drained: drained,
	}
	if size := proto.Size(h.Wire()); size > MaxBytes-maxFields {
		return nil, fmt.Errorf("sign catalogue: it has %d bytes (limit %d)", size, MaxBytes-maxFields)
	}
	return h, nil
}
