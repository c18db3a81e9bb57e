package catalog

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/internal/untrusted"
)

// What a peer may send. Checked before decoding, because a decoded message takes many times its size on the wire.
const (
	// MaxBytes of a whole catalogue or delta, encoded.
	MaxBytes = 16 << 20
	// MaxServices in a catalogue.
	MaxServices = 10_000
	// MaxServiceBytes of one encoded service, producer routes included.
	MaxServiceBytes = 256 << 10
	// MaxSlots of one service.
	MaxSlots = 64
	// MaxRouteBytes of one producer object, as JSON.
	MaxRouteBytes = 64 << 10

	maxSlotIndex    = 9999 // what mesh.CheckSNI reckons with
	maxPorts        = 64
	maxIdentities   = 64
	maxConsumers    = 1000
	maxLabels       = 32
	maxLabelKey     = 317 // 253 of prefix, '/', 63 of name (Kubernetes)
	maxLabelValue   = 63
	maxZone         = 63
	maxRoutes       = 16 // of each kind
	maxPods         = 1 << 20
	maxChain        = 8
	maxCertificate  = 16 << 10
	maxSignature    = 256
	maxManifestSize = 4 << 20 // 10,000 entries of two 63-byte labels and a hash
	maxDocuments    = 1024
	maxRecovery     = 64 << 10 // store.MaxRecovery, which this package does not need to know
	maxEntries      = 32 << 10 // of the audit log, in a message
	maxEntriesSize  = 1<<20 + maxEntries*8
	maxFields       = 64 // of a message, other than its repeated ones

	// perService is what one service adds beside its own bytes at most (two labels, a hash, lengths), perCatalogue
	// what every catalogue has (certificates, a signature).
	perService, perCatalogue = 256, 64 << 10
)

// field numbers of api/peer/cataloguepb/catalogue.proto whose count is bounded.
const (
	fieldSnapshotManifest, fieldSnapshotServices = 1, 2
	fieldDeltaManifest, fieldDeltaChanged        = 2, 3
	fieldSignedChain                             = 3
	fieldManifestEntries                         = 4
	fieldResponseSnapshot, fieldResponseDelta    = 1, 2
	fieldResponseDocuments, fieldDocumentsChain  = 4, 1
	fieldRequestEvidence, fieldRequestReport     = 4, 5
	fieldResponseRecovery, fieldResponseAudit    = 5, 6
	fieldAuditEntries                            = 1
)

// CheckResponse bounds an encoded SubscribeResponse before it is decoded.
func CheckResponse(raw []byte) error {
	if len(raw) > MaxBytes {
		return fmt.Errorf("message has %d bytes (limit %d)", len(raw), MaxBytes)
	}
	return scan(raw, nil, func(field protowire.Number, value []byte) error {
		switch field {
		case fieldResponseSnapshot:
			return CheckSnapshot(value)
		case fieldResponseDelta:
			return scan(value, limits{fieldDeltaChanged: MaxServices}, signedAt(fieldDeltaManifest))
		case fieldResponseDocuments:
			return scan(value, limits{fieldDocumentsChain: maxDocuments}, nil)
		case fieldResponseRecovery:
			return sized("a recovery file", value, maxRecovery+64)
		case fieldResponseAudit:
			if err := sized("the audit log", value, maxEntriesSize); err != nil {
				return err
			}
			return scan(value, limits{fieldAuditEntries: maxEntries}, nil)
		}
		return nil
	})
}

func sized(what string, value []byte, most int) error {
	if len(value) > most {
		return fmt.Errorf("%s has %d bytes in a message (limit %d)", what, len(value), most)
	}
	return nil
}

// CheckRequest bounds an encoded SubscribeRequest before it is decoded.
func CheckRequest(raw []byte) error {
	if len(raw) > maxManifestSize {
		return fmt.Errorf("message has %d bytes (limit %d)", len(raw), maxManifestSize)
	}
	return scan(raw, nil, signedAt(fieldRequestEvidence, fieldRequestReport))
}

// CheckSnapshot bounds an encoded Snapshot before it is decoded.
func CheckSnapshot(raw []byte) error {
	if len(raw) > MaxBytes {
		return fmt.Errorf("catalogue has %d bytes (limit %d)", len(raw), MaxBytes)
	}
	return scan(raw, limits{fieldSnapshotServices: MaxServices}, signedAt(fieldSnapshotManifest))
}

// signedAt bounds the signed manifest, or report, in each of the given fields.
func signedAt(at ...protowire.Number) func(protowire.Number, []byte) error {
	return func(field protowire.Number, value []byte) error {
		if !slices.Contains(at, field) {
			return nil
		}
		return scan(value, limits{fieldSignedChain: maxChain}, nil)
	}
}

// limits says how often a field may occur.
type limits map[protowire.Number]int

// scan walks the top level of an encoded message without decoding it: a field occurs at most as often as its limit
// says, all others together at most maxFields times. Inside, if not nil, sees each length-delimited value.
func scan(raw []byte, most limits, inside func(field protowire.Number, value []byte) error) error {
	seen, others := make(map[protowire.Number]int, len(most)), 0
	r := untrusted.New("message", raw)
	for r.Left() > 0 {
		tag := r.Uvarint("tag")
		field, kind := protowire.DecodeTag(tag)
		if field < protowire.MinValidNumber {
			r.Fail("invalid field number %d", tag>>3)
		}
		value := fieldValue(r, kind)
		if err := r.Err(); err != nil {
			return err
		}
		if limit, bounded := most[field]; bounded {
			if seen[field]++; seen[field] > limit {
				return fmt.Errorf("message has more than %d occurrences of field %d", limit, field)
			}
		} else if others++; others > maxFields {
			return fmt.Errorf("message has more than %d fields", maxFields)
		}
		if kind == protowire.BytesType && inside != nil {
			if err := inside(field, value); err != nil {
				return err
			}
		}
	}
	return r.Err()
}

// fieldValue takes the value of a field; of a length-delimited one it gives the contents. Groups are not used here.
func fieldValue(r *untrusted.Reader, kind protowire.Type) []byte {
	switch kind {
	case protowire.VarintType:
		r.Uvarint("number")
	case protowire.Fixed32Type:
		r.Uint32("number")
	case protowire.Fixed64Type:
		r.Uint64("number")
	case protowire.BytesType:
		return r.Bytes("field", int(min(r.Uvarint("length of a field"), math.MaxInt32)), MaxBytes)
	default:
		r.Fail("unsupported wire type %d", kind)
	}
	return nil
}

// checkSigned bounds a decoded signed manifest, and the payload before it is decoded.
func checkSigned(m *cataloguepb.SignedManifest) error {
	switch {
	case m == nil:
		return errors.New("catalogue has no manifest")
	case len(m.Payload) > maxManifestSize:
		return fmt.Errorf("manifest has %d bytes (limit %d)", len(m.Payload), maxManifestSize)
	case len(m.Signature) > maxSignature:
		return fmt.Errorf("signature has %d bytes (limit %d)", len(m.Signature), maxSignature)
	case len(m.Chain) == 0 || len(m.Chain) > maxChain:
		return fmt.Errorf("manifest carries %d certificates, expected 1 to %d", len(m.Chain), maxChain)
	}
	for _, der := range m.Chain {
		if len(der) > maxCertificate {
			return fmt.Errorf("certificate has %d bytes (limit %d)", len(der), maxCertificate)
		}
	}
	return scan(m.Payload, limits{fieldManifestEntries: MaxServices}, nil)
}

// checkServices bounds encoded services.
func checkServices(services [][]byte) error {
	if len(services) > MaxServices {
		return fmt.Errorf("catalogue has %d services (limit %d)", len(services), MaxServices)
	}
	total := 0
	for _, s := range services {
		if len(s) > MaxServiceBytes {
			return fmt.Errorf("a service has %d bytes (limit %d)", len(s), MaxServiceBytes)
		}
		total += len(s)
	}
	if total > MaxBytes {
		return fmt.Errorf("services have %d bytes (limit %d)", total, MaxBytes)
	}
	return nil
}
