package streams

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// This file is what a cluster tells the authority of how far it has followed the roots of the federation document.
//
// A report is signed by the leaf that signs the cluster's catalogue, so that it says the same wherever it came through. It
// is about one document: what was true of an earlier one counts for nothing. The package is pure.

// domain separates signatures of reports from every other use of a key; see api/peer/cataloguepb/catalogue.proto.
const domain = "isthmus report v1\x00"

// Bounds of a report, checked before it is decoded or used.
const (
	maxBytes   = 256 << 10 // 1,000 members of 63 bytes, 20 proxies
	maxProxies = 1 << 24
	maxText    = 512 // of a message about a proxy, in bytes
)

// Report is one cluster's. It is immutable.
type Report struct {
	Cluster mesh.ClusterName
	// Document is the one that it is about.
	Document document.Version
	// Recovery is the hash of the sealed recovery file that the cluster holds; zero: none.
	Recovery [32]byte
	rotation.Report
}

// SignReport seals a report.
func SignReport(r *Report, by catalog.Signer) (*cataloguepb.SignedReport, error) {
	payload, err := proto.MarshalOptions{Deterministic: true}.Marshal(encode(r))
	if err != nil {
		return nil, fmt.Errorf("sign report: %w", err)
	}
	digest := sha256.Sum256(append([]byte(domain), payload...))
	signature, err := by.Key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		return nil, fmt.Errorf("sign report: %w", err)
	}
	return &cataloguepb.SignedReport{Payload: payload, Signature: signature, Chain: by.Chain}, nil
}

// VerifyReport reads what Sign made for the cluster from is about.
func VerifyReport(signed *cataloguepb.SignedReport, from catalog.Exporter) (*Report, error) {
	if len(signed.GetPayload()) > maxBytes {
		return nil, fmt.Errorf("report of cluster %q has %d bytes (limit %d)", from.Member.Name, len(signed.Payload), maxBytes)
	}
	key, err := from.Signer(signed.GetChain())
	if err != nil {
		return nil, fmt.Errorf("report of cluster %q: %w", from.Member.Name, err)
	}
	digest := sha256.Sum256(append([]byte(domain), signed.GetPayload()...))
	if !ecdsa.VerifyASN1(key, digest[:], signed.GetSignature()) {
		return nil, fmt.Errorf("report of cluster %q: signature does not match", from.Member.Name)
	}
	var w cataloguepb.Report
	if err := proto.Unmarshal(signed.Payload, &w); err != nil {
		return nil, fmt.Errorf("cannot decode the report of cluster %q: %w", from.Member.Name, err)
	}
	r, err := decode(&w)
	if err == nil && r.Cluster != from.Member.Name {
		err = fmt.Errorf("it belongs to cluster %.70q", w.Cluster)
	}
	if err != nil {
		return nil, fmt.Errorf("report of cluster %q: %w", from.Member.Name, err)
	}
	return r, nil
}

func encode(r *Report) *cataloguepb.Report {
	p := &r.Proxies
	w := &cataloguepb.Report{
		Cluster: string(r.Cluster), Document: &cataloguepb.DocumentVersion{Term: r.Document.Term, Seq: r.Document.Seq}, Epoch: r.Epoch, Signer: r.Signer[:],
		Total: uint32(p.Total), Acked: uint32(p.Acked), Reissued: uint32(p.Reissued), Drained: uint32(p.Drained), Nacked: uint32(p.Nacked), Away: uint32(p.Away),
		LastLeafEndsUnix: seconds(p.LastLeafEnds), WireVersion: r.WireVersion, Outdated: p.Outdated[:min(len(p.Outdated), rotation.MaxLaggards)],
	}
	if r.Recovery != [32]byte{} {
		w.Recovery = r.Recovery[:]
	}
	if r.NextKey != [32]byte{} {
		w.NextIntermediateKey = r.NextKey[:]
	}
	for _, l := range p.Laggards[:min(len(p.Laggards), rotation.MaxLaggards)] {
		w.Laggards = append(w.Laggards, &cataloguepb.Laggard{Proxy: l.Proxy, Reason: string(l.Reason), Message: l.Message[:min(len(l.Message), maxText)], UntilUnix: seconds(l.Until)})
	}
	for _, c := range r.CatalogueMissing {
		w.CatalogueMissing = append(w.CatalogueMissing, string(c))
	}
	return w
}

func decode(w *cataloguepb.Report) (*Report, error) {
	if slices.ContainsFunc([]uint32{w.Total, w.Acked, w.Reissued, w.Drained, w.Nacked, w.Away}, func(n uint32) bool { return n > maxProxies }) {
		return nil, fmt.Errorf("it reports more than %d proxies", maxProxies)
	}
	if slices.ContainsFunc(w.Outdated, func(proxy string) bool { return len(proxy) > maxText }) || len(w.Outdated) > rotation.MaxLaggards {
		return nil, fmt.Errorf("limits exceeded: %d outdated proxies, or a name longer than %d bytes", len(w.Outdated), maxText)
	}
	if len(w.Laggards) > rotation.MaxLaggards || len(w.CatalogueMissing) > document.MaxMembers || len(w.Signer) != len(mesh.RootID{}) {
		return nil, fmt.Errorf("limits exceeded: %d proxies, %d members, root ID of %d bytes", len(w.Laggards), len(w.CatalogueMissing), len(w.Signer))
	}
	r := &Report{
		Cluster: mesh.ClusterName(w.Cluster), Document: document.Version{Term: w.Document.GetTerm(), Seq: w.Document.GetSeq()},
		Report: rotation.Report{Signer: mesh.RootID(w.Signer), Epoch: w.Epoch, WireVersion: w.WireVersion, Proxies: rotation.Proxies{
			Total: int(w.Total), Acked: int(w.Acked), Reissued: int(w.Reissued), Drained: int(w.Drained), Nacked: int(w.Nacked), Away: int(w.Away),
			LastLeafEnds: moment(w.LastLeafEndsUnix), Outdated: w.Outdated,
		}},
	}
	if len(w.Recovery) != 0 && len(w.Recovery) != len(r.Recovery) {
		return nil, fmt.Errorf("its recovery file hash has invalid length %d", len(w.Recovery))
	}
	copy(r.Recovery[:], w.Recovery)
	if len(w.NextIntermediateKey) != 0 && len(w.NextIntermediateKey) != len(r.NextKey) {
		return nil, fmt.Errorf("its next intermediate CA key hash has invalid length %d", len(w.NextIntermediateKey))
	}
	copy(r.NextKey[:], w.NextIntermediateKey)
	for _, l := range w.Laggards {
		if len(l.Proxy) > maxText || len(l.Message) > maxText || !known(rotation.Reason(l.Reason)) {
			return nil, fmt.Errorf("invalid proxy entry: reason %.20q, %d bytes", l.Reason, len(l.Proxy)+len(l.Message))
		}
		r.Proxies.Laggards = append(r.Proxies.Laggards, rotation.Laggard{Proxy: l.Proxy, Reason: rotation.Reason(l.Reason), Message: l.Message, Until: moment(l.UntilUnix)})
	}
	for _, c := range w.CatalogueMissing {
		if err := mesh.ClusterName(c).Validate(); err != nil {
			return nil, err
		}
		r.CatalogueMissing = append(r.CatalogueMissing, mesh.ClusterName(c))
	}
	return r, nil
}

func known(r rotation.Reason) bool {
	return slices.Contains([]rotation.Reason{rotation.Absent, rotation.NotAcked, rotation.Nack, rotation.Draining, rotation.OldLeaf, rotation.Client}, r)
}

func seconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

func moment(unix int64) time.Time {
	if unix == 0 {
		return time.Time{}
	}
	return time.Unix(unix, 0).UTC()
}
