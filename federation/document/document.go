// Package document is the federation document: the one signed truth about who is in a federation.
//
// Documents form a chain: each carries the hash of the one before and is signed by a root that one trusted, so a
// cluster that slept catches up from any peer, whoever that is. The package is pure: it decodes and verifies foreign
// bytes, and it makes the next document out of the present one.
package document

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
)

// Bounds of a document, checked before or while it is decoded.
const (
	MaxBytes      = 1 << 20
	MaxMembers    = 1000
	maxBurnt      = 10000
	maxRoots      = 4
	maxGateways   = tunnels.MaxGateways
	maxNamespaces = 1000
	maxSignatures = 8
	maxSignature  = 256 // bytes; ECDSA on P-384 needs 104
	maxCanaries   = MaxMembers
	// WireVersion is the version of the wire formats this program speaks. A rotation of the root needs version 2 of
	// everybody, so the first one raises what documents demand from 1.
	WireVersion = 2
	// foundedWith is what the documents of a federation demand that has never rotated its root.
	foundedWith = 1
)

// Version orders documents by term, then by seq. Seq grows by one with each document, whatever the term.
type Version struct{ Term, Seq uint64 }

// Compare is -1, 0 or 1.
func (v Version) Compare(w Version) int {
	if v.Term != w.Term {
		if v.Term < w.Term {
			return -1
		}
		return 1
	}
	if v.Seq != w.Seq {
		if v.Seq < w.Seq {
			return -1
		}
		return 1
	}
	return 0
}

func (v Version) String() string { return fmt.Sprintf("%d.%d", v.Term, v.Seq) }

// RootState says what a root may do; the values are those of the wire.
type RootState = documentpb.Root_State

// Root is a root of trust.
type Root struct {
	Certificate *x509.Certificate
	ID          mesh.RootID
	State       RootState
	// Bridge is this root's name and key, certified by the root before it: as the last certificate of a chain it leads who
	// does not know this root to the one it knows. Nil but in a rotation to this root.
	Bridge *x509.Certificate
	// CrossChain is nil unless a corporate CA has certified this root; see [Root.Cross]. The pointer keeps Root comparable.
	CrossChain *crosscert.Chain
	// CrossSource names the automatic issuer that returned that certificate.
	CrossSource string
}

// Member is one cluster.
type Member struct {
	mesh.Member
	// IntermediateKey is the SHA-256 of the subject public key info of its intermediate. Zero: a forced rotation has left it none.
	IntermediateKey [32]byte
	// NextKey is the one that a forced rotation gives it; zero: none. See keys.go.
	NextKey [32]byte
	// Delegates: a SPIRE server signs for its workloads, so that its intermediate has room for one more authority below it.
	Delegates bool
}

// Burnt is a name that may not be used again before Until, when its last intermediate has ended, or before none of the
// roots is trusted any more that have signed for it.
type Burnt struct {
	Name  mesh.ClusterName
	Until time.Time
	Roots []mesh.RootID // none in documents from before there were rotations
	// Evicted is true for a cluster that did not leave by itself.
	Evicted bool
}

// Document is the content of one document. It is immutable; transitions make a new one.
type Document struct {
	Federation mesh.FederationName
	Version    Version
	PrevHash   []byte // nil for the first
	Roots      []Root
	Members    []Member // in order of admission
	Burnt      []Burnt
	Issued     time.Time
	MinVersion uint32
	// Epoch and Rotation are those of the Order.
	Epoch    uint64
	Rotation *rotation.Rotation
	// Closed is the epoch before which connections may rest on a root that was in other hands; 0: none do.
	Closed uint64
	Notes  Notes
	Links  []Link // in the order in which they were made
	// CrossRequired is set while every root is to have a certificate from a corporate CA.
	CrossRequired bool

	lostKeys []lostKey
	// termBegan distinguishes two restores that chose the same term. It is 0 in the first term.
	termBegan int64
}

// Order is what the document says of roots.
func (d *Document) Order() rotation.Order {
	o := rotation.Order{Epoch: d.Epoch, Rotation: d.Rotation}
	for _, r := range d.Roots {
		o.Roots = append(o.Roots, rotation.Root{ID: r.ID, State: states[r.State]})
	}
	return o
}

// states are what the wire calls them.
var states = map[RootState]rotation.State{
	documentpb.Root_ACTIVE: rotation.Signs, documentpb.Root_PUBLISHED: rotation.Trusted, documentpb.Root_TAINTED: rotation.Tainted,
}

// Member gives the member of that name.
func (d *Document) Member(c mesh.ClusterName) (*Member, bool) {
	for i := range d.Members {
		if d.Members[i].Name == c {
			return &d.Members[i], true
		}
	}
	return nil, false
}

// Authority gives the member that holds the root.
func (d *Document) Authority() *Member {
	for i := range d.Members {
		if d.Members[i].Authority {
			return &d.Members[i]
		}
	}
	return nil // not in a checked document
}

// Hosts are the trust domains of the members, in document order: what an anchor permits.
func (d *Document) Hosts() []mesh.TrustDomain {
	var out []mesh.TrustDomain
	for _, m := range d.Members {
		out = append(out, mesh.TrustDomainOf(m.Name, d.Federation))
	}
	return out
}

// Trusted are the certificates of the roots that proxies verify by: a tainted one, too, for what it signed is in use until
// it is retired.
func (d *Document) Trusted() []*x509.Certificate {
	var out []*x509.Certificate
	for _, r := range d.Roots {
		out = append(out, r.Certificate)
	}
	return out
}

// Above is what leads from an intermediate by root id to the roots that others may know: the bridge, where there is one.
// It stays when the old root signs again, until every intermediate is renewed.
func (d *Document) Above(id mesh.RootID) []*x509.Certificate {
	if r, ok := d.Root(id[:]); ok && r.Bridge != nil {
		return []*x509.Certificate{r.Bridge}
	}
	return nil
}

// Root gives the root of that key hash.
func (d *Document) Root(id []byte) (*Root, bool) {
	for i := range d.Roots {
		if bytes.Equal(d.Roots[i].ID[:], id) {
			return &d.Roots[i], true
		}
	}
	return nil, false
}

// Trust is the document as the snapshot has it. The anchors are made elsewhere.
func (d *Document) Trust(self mesh.ClusterName, anchorPEM []byte) *mesh.Trust {
	t := &mesh.Trust{Federation: d.Federation, Self: self, Term: d.Version.Term, Seq: d.Version.Seq, AnchorPEM: anchorPEM, Closed: d.Closed}
	for _, m := range d.Members {
		t.Members = append(t.Members, m.Member)
	}
	for _, r := range d.Roots {
		t.Roots, t.RootCertificates = append(t.Roots, r.ID), append(t.RootCertificates, r.Certificate.Raw)
	}
	for _, b := range d.Burnt {
		if b.Evicted {
			t.Refused = append(t.Refused, b.Name)
		}
	}
	d.addLostKeys(t)
	return t
}

// encode makes the bytes that are signed.
func (d *Document) encode() ([]byte, error) {
	out := &documentpb.Document{
		Federation: string(d.Federation), Term: d.Version.Term, Seq: d.Version.Seq, PrevHash: d.PrevHash,
		IssuedUnix: d.Issued.Unix(), MinVersion: d.MinVersion, Epoch: d.Epoch, Rotation: encodeRotation(d.Rotation), ClosedEpoch: d.Closed,
		CertificationRequired: d.CrossRequired, TermBeganUnixNano: d.termBegan,
	}
	for _, r := range d.Roots {
		w := &documentpb.Root{Certificate: r.Certificate.Raw, State: r.State, CrossChain: crosscert.DER(r.Cross()), CrossSource: r.CrossSource}
		if r.Bridge != nil {
			w.Bridge = r.Bridge.Raw
		}
		out.Roots = append(out.Roots, w)
	}
	for _, m := range d.Members {
		w := &documentpb.Member{
			Name: string(m.Name), Region: m.Region, Incarnation: m.Incarnation, IntermediateKey: m.IntermediateKey[:],
			Namespaces: m.Namespaces, Authority: m.Authority, Delegates: m.Delegates, AdmittedUnix: m.Admitted,
		}
		if m.NextKey != [32]byte{} {
			w.NextIntermediateKey = m.NextKey[:]
		}
		for _, g := range m.Gateways {
			w.Gateways = append(w.Gateways, &documentpb.Gateway{Address: g.String()})
		}
		w.Via = encodeVia(m.Via)
		out.Members = append(out.Members, w)
	}
	for _, b := range d.Burnt {
		w := &documentpb.BurntName{Name: string(b.Name), UntilUnix: b.Until.Unix(), Evicted: b.Evicted}
		for _, r := range b.Roots {
			w.Roots = append(w.Roots, r[:])
		}
		out.Burnt = append(out.Burnt, w)
	}
	d.Notes.encode(out)
	out.LostKeys = d.encodeLostKeys()
	for _, l := range d.Links {
		out.Links = append(out.Links, l.encode())
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(out)
	if err != nil {
		return nil, fmt.Errorf("encode federation document: %w", err)
	}
	return data, nil
}

// decode reads payload and checks everything a document promises on its own. Fields this program does not know are
// skipped: a newer authority raises min_version when an older member must not do so.
func decode(payload []byte) (*Document, error) {
	if len(payload) > MaxBytes {
		return nil, fmt.Errorf("federation document has %d bytes (limit %d)", len(payload), MaxBytes)
	}
	var in documentpb.Document
	if err := proto.Unmarshal(payload, &in); err != nil {
		return nil, fmt.Errorf("cannot decode the federation document: %w", err)
	}
	d := &Document{
		Federation: mesh.FederationName(in.Federation), Version: Version{in.Term, in.Seq}, PrevHash: in.PrevHash,
		Issued: time.Unix(in.IssuedUnix, 0).UTC(), MinVersion: in.MinVersion, Epoch: in.Epoch, Closed: in.ClosedEpoch,
		CrossRequired: in.CertificationRequired, termBegan: in.TermBeganUnixNano,
	}
	if in.MinVersion > WireVersion {
		err := fmt.Errorf("federation document %s requires wire version %d, but this release supports %d", d.Version, in.MinVersion, WireVersion)
		return nil, hint.Wrap(err, "upgrade this cluster's control plane")
	}
	if err := checkCounts(len(in.Roots), len(in.Members), len(in.Burnt)); err != nil {
		return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
	}
	for _, r := range in.Roots {
		root, err := decodeRoot(r)
		if err != nil {
			return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
		}
		d.Roots = append(d.Roots, root)
	}
	for _, m := range in.Members {
		member, err := decodeMember(m)
		if err != nil {
			return nil, fmt.Errorf("federation document %s: member %q: %w", d.Version, m.GetName(), err)
		}
		d.Members = append(d.Members, member)
	}
	for _, b := range in.Burnt {
		burnt, err := decodeBurnt(b)
		if err != nil {
			return nil, fmt.Errorf("federation document %s: reserved name %q: %w", d.Version, b.GetName(), err)
		}
		d.Burnt = append(d.Burnt, burnt)
	}
	var err error
	if d.Notes, err = decodeNotes(&in); err != nil {
		return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
	}
	if d.lostKeys, err = decodeLostKeys(in.LostKeys); err != nil {
		return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
	}
	if d.Links, err = decodeLinks(in.Links); err != nil {
		return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
	}
	if d.Rotation, err = decodeRotation(in.Rotation); err != nil {
		return nil, fmt.Errorf("federation document %s: rotation: %w", d.Version, err)
	}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("federation document %s: %w", d.Version, err)
	}
	d.followHubs()
	return d, nil
}

func checkCounts(roots, members, burnt int) error {
	if roots > maxRoots || members > MaxMembers || burnt > maxBurnt {
		return fmt.Errorf("%d roots, %d members and %d reserved names (limits %d, %d and %d)", roots, members, burnt, maxRoots, MaxMembers, maxBurnt)
	}
	return nil
}

func decodeRoot(r *documentpb.Root) (Root, error) {
	cert, err := x509.ParseCertificate(r.GetCertificate())
	if err != nil {
		return Root{}, fmt.Errorf("root: %w", err)
	}
	root, err := NewRoot(cert, r.GetState())
	if err == nil {
		root.decodeCross(r)
	}
	if err == nil && len(r.GetBridge()) > 0 {
		if root.Bridge, err = x509.ParseCertificate(r.Bridge); err != nil {
			err = fmt.Errorf("bridge to root %s: %w", root.ID, err)
		}
	}
	return root, err
}

// NewRoot makes a root of a document.
func NewRoot(cert *x509.Certificate, state RootState) (Root, error) {
	if _, ok := cert.PublicKey.(*ecdsa.PublicKey); !ok || !cert.IsCA || !bytes.Equal(cert.RawIssuer, cert.RawSubject) {
		return Root{}, fmt.Errorf("root %q is not a self-signed CA with an ECDSA key", cert.Subject)
	}
	return Root{Certificate: cert, ID: sha256.Sum256(cert.RawSubjectPublicKeyInfo), State: state}, nil
}

func decodeMember(m *documentpb.Member) (Member, error) {
	out := Member{Member: mesh.Member{
		Name: mesh.ClusterName(m.GetName()), Region: m.GetRegion(), Incarnation: m.GetIncarnation(),
		Namespaces: m.GetNamespaces(), Authority: m.GetAuthority(), Admitted: m.GetAdmittedUnix(),
	}, Delegates: m.GetDelegates()}
	if copy(out.IntermediateKey[:], m.GetIntermediateKey()) != 32 || len(m.GetIntermediateKey()) != 32 {
		return Member{}, errors.New("the hash of its intermediate CA key is not a SHA-256 hash")
	}
	if copy(out.NextKey[:], m.GetNextIntermediateKey()); len(m.GetNextIntermediateKey()) != 0 && len(m.GetNextIntermediateKey()) != 32 {
		return Member{}, errors.New("the hash of its next intermediate CA key is not a SHA-256 hash")
	}
	addresses := make([]string, 0, len(m.GetGateways()))
	for _, g := range m.GetGateways() {
		addresses = append(addresses, g.GetAddress())
	}
	var err error
	if out.Via, err = decodeVia(m.GetVia()); err != nil {
		return Member{}, err
	}
	out.Gateways, err = ParseGateways(addresses)
	return out, err
}

// ParseGateways parses gateway addresses, "host:port" each, as other clusters reach them.
func ParseGateways(addresses []string) ([]mesh.Gateway, error) {
	if len(addresses) > maxGateways {
		return nil, fmt.Errorf("%d gateways (limit %d)", len(addresses), maxGateways)
	}
	var out []mesh.Gateway
	for _, s := range addresses {
		g, ok := parseGateway(s)
		if !ok || g.Address.Port() == 0 || g.String() != s {
			err := fmt.Errorf("gateway %q is not a host and port that other clusters can reach", s)
			return nil, hint.Wrap(err, "use HOST:PORT, for example 192.0.2.10:15443 or west.example.com:15443")
		}
		if slices.Contains(out, g) {
			return nil, fmt.Errorf("gateway %s is listed twice", s)
		}
		out = append(out, g)
	}
	return out, nil
}

// parseGateway takes a name of two labels or more, for a short one means something else in each cluster. The last one is no number: that is a
// mistyped address (RFC 1123 §2.1).
func parseGateway(s string) (mesh.Gateway, bool) {
	if a, err := netip.ParseAddrPort(s); err == nil {
		return mesh.Gateway{Address: a}, mesh.IsGatewayAddress(a.Addr())
	}
	name, number, _ := strings.Cut(s, ":")
	port, err := strconv.ParseUint(number, 10, 16)
	dot := strings.LastIndexByte(name, '.')
	return mesh.Gateway{Name: name, Address: netip.AddrPortFrom(netip.Addr{}, uint16(port))}, err == nil && mesh.IsSubdomain(name) && dot > 0 && name[dot+1] > '9'
}

// check tells what a document breaks of its promises. Transitions pass through it as well, so nothing is signed that
// peers would refuse.
func (d *Document) check() error {
	if err := d.Federation.Validate(); err != nil {
		return err
	}
	if d.Version.Term == 0 || d.Version.Seq == 0 {
		return errors.New("term and seq start at 1")
	}
	if first := d.Version.Seq == 1; first != (len(d.PrevHash) == 0) || !first && len(d.PrevHash) != sha256.Size {
		return errors.New("every document except the first must have a previous hash, and the first must not")
	}
	if err := checkCounts(len(d.Roots), len(d.Members), len(d.Burnt)); err != nil {
		return err
	}
	if err := d.checkRoots(); err != nil {
		return err
	}
	if err := d.checkKeys(); err != nil {
		return err
	}
	if err := d.checkTunnels(); err != nil {
		return err
	}
	return d.checkNames()
}

func (d *Document) checkNames() error {
	seen := map[mesh.ClusterName]bool{}
	authorities := 0
	for i := range d.Members {
		m := &d.Members[i]
		if err := checkMember(m); err != nil {
			return fmt.Errorf("member %q: %w", m.Name, err)
		}
		if seen[m.Name] {
			return fmt.Errorf("name %q is used twice", m.Name)
		}
		seen[m.Name] = true
		if m.Authority {
			authorities++
		}
	}
	if authorities != 1 {
		return fmt.Errorf("%d members are marked as the authority, expected exactly one", authorities)
	}
	for _, b := range d.Burnt {
		if err := b.Name.Validate(); err != nil {
			return err
		}
		if seen[b.Name] {
			return fmt.Errorf("name %q is listed twice, or is both in use and reserved", b.Name)
		}
		seen[b.Name] = true
	}
	return d.checkLinks(seen)
}

func checkMember(m *Member) error {
	if err := m.Name.Validate(); err != nil {
		return err
	}
	if err := CheckRegion(m.Region); err != nil {
		return err
	}
	if m.Incarnation == 0 {
		return errors.New("its incarnation number must be at least 1")
	}
	return CheckNamespaces(m.Namespaces)
}

// CheckRegion says why s cannot name a region: a DNS-1123 subdomain of 63 characters at most, or nothing.
func CheckRegion(s string) error {
	if s != "" && (len(s) > 63 || !mesh.IsSubdomain(s)) {
		return hint.Wrap(fmt.Errorf("region %q is not a lower-case name of at most 63 characters", s),
			"use a-z, 0-9, '-' and '.', for example eu-west-1")
	}
	return nil
}

// CheckNamespaces says why namespaces cannot be granted: DNS-1123 labels, or "*" for all.
func CheckNamespaces(namespaces []string) error {
	if len(namespaces) > maxNamespaces {
		return fmt.Errorf("%d namespaces (limit %d)", len(namespaces), maxNamespaces)
	}
	for i, n := range namespaces {
		if n != "*" && !mesh.IsLabel(n) {
			return fmt.Errorf("namespace %q is not a DNS-1123 label or \"*\"", n)
		}
		if slices.Contains(namespaces[:i], n) {
			return fmt.Errorf("namespace %q is granted twice", n)
		}
	}
	return nil
}
