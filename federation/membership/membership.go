// Package membership is this cluster's standing in a federation: alone, member or authority.
//
// It owns the cluster's keys (through trust/store) and ties the pure parts together: founding a federation, joining and
// leaving one, and, where this cluster holds the root, admitting others. What it gives to others (Trust, Verifier,
// Certificate) is always that of the present document; who wants to hear of changes watches the roster.
package membership

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/roster"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

// Files of the trust folder. The documents are written last: without them the rest is the leftover of an attempt.
const (
	intermediateKeyFile = "intermediate.key"
	intermediateFile    = "intermediate.pem"
	// joiningKeyFile is the key of a join that has not been answered yet: a second attempt uses it again.
	joiningKeyFile = "joining.key"
	tokensFolder   = "tokens"
	// RecoveryFile is the encrypted root, written by Found.
	RecoveryFile = "recovery.age"
)

// Config of a Membership.
type Config struct {
	// Dir is the control plane's data folder; "trust" and "federation" are made in it.
	Dir string
	// Keeper has what is in these folders where it outlives the disk; nil: nobody does.
	Keeper store.Keeper
	Now    func() time.Time // nil: time.Now
	Log    *slog.Logger     // nil: none
	// Journal is where the authority writes down what it is about to do; nil: nowhere.
	Journal Journal
	// OnLoopback reports whether this cluster's gateway name resolves to a loopback address. As the authority it then
	// admits members with loopback gateways. Nil means false.
	OnLoopback func() bool
	// RootKeys creates root CA keys and reaches those in external stores. Nil keeps every key in Dir.
	RootKeys *rootkey.Keys
}

// Journal is the audit log (audit.Log). An entry is on disk when a method returns; after an error nothing is done.
type Journal interface {
	Append(context.Context, audit.Entry) (uint64, error)
	Restored(ctx context.Context, known audit.Head, e audit.Entry) (uint64, error)
	Head() audit.Head
}

// Membership is the owner of this cluster's standing. Its methods may be called from several goroutines.
type Membership struct {
	now     func() time.Time
	log     *slog.Logger
	secrets *store.Dir
	roster  *roster.Roster
	tokens  *join.Tokens
	// onLoopback is Config.OnLoopback.
	onLoopback func() bool
	rootKeys   *rootkey.Keys

	// standing is nil while the cluster is alone; replaced as a whole.
	standing atomic.Pointer[standing]
	// derived is what the present document comes to; made when asked for.
	derived  atomic.Pointer[derived]
	deriveMu sync.Mutex
	renewed  bell.Bell // rung when the intermediate is another
	journal  Journal   // nil: none
	// unconfirmed is true while unconfirmedFile exists; see restored.go.
	unconfirmed atomic.Bool
	transfers   transfers
	retired     retiredKeys

	// sealed is the recovery file held, nil if there is none; backup what the newest backup has.
	sealed  atomic.Pointer[sealedFile]
	backup  atomic.Pointer[backupRecord]
	guarded bell.Bell // rung when either is another

	mu sync.Mutex // serialises changes of standing and of the document; guards what follows
	// sealing is a recovery file that no document names yet, offered a backup that is not in its place yet.
	sealing *sealedFile
	offered *Backup

	ownMu sync.Mutex // serialises the making of own anchors
	soon  bell.Bell  // rung when a renewal is to be tried at once

	leafMu sync.Mutex // guards leaves
	leaves map[string]*tls.Certificate
}

// standing is what the cluster holds as a member. It is immutable.
type standing struct {
	self mesh.ClusterName
	// issuer is the intermediate. What is above it in a chain is the document's to say (derived), unless the document does not
	// have the root that signed it, because another authority has made it: then it is the bridge that came with it.
	issuer *ca.Issuer
	bridge *x509.Certificate // nil: none came
	// spare are the keys of the intermediate beside the one in use, by hash: none but in a forced rotation. See rekey.go.
	spare map[[32]byte]crypto.Signer
	// roots are those whose keys this cluster has: none unless it is, or was, the authority.
	roots map[mesh.RootID]*ca.Issuer
}

// derived belongs to one document, one standing and those that are blocked.
type derived struct {
	document *document.Sealed
	standing *standing
	blocked  []mesh.ClusterName
	held     bool // see distrust.go
	trust    *mesh.Trust
	verifier *anchor.Verifier
	issuer   *ca.Issuer // the intermediate with its chain
	issuing  Issuing
	proxies  *anchor.Verifier
	own      []byte // the anchors of proxies
}

// Issuing says what certificates of this cluster rest on now.
type Issuing struct {
	// Root is the one above them; zero if the document does not have it, because this cluster slept through its end.
	Root mesh.RootID
	// Epoch is that in which the root signed, or still does.
	Epoch uint64
}

// Open reads the standing from disk. A cluster without documents is alone.
func Open(c Config) (*Membership, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	secrets, err := store.OpenKept(filepath.Join(c.Dir, "trust"), c.Keeper)
	if err != nil {
		return nil, err
	}
	folder, err := secrets.Sub(tokensFolder)
	if err != nil {
		return nil, err
	}
	tokens, err := join.OpenTokens(folder, c.Now)
	if err != nil {
		return nil, err
	}
	r, err := roster.Open(filepath.Join(c.Dir, "federation"), c.Keeper, c.Now)
	if err != nil {
		return nil, err
	}
	m := &Membership{now: c.Now, log: c.Log, secrets: secrets, roster: r, tokens: tokens, journal: c.Journal, leaves: map[string]*tls.Certificate{}}
	m.onLoopback = c.OnLoopback
	m.rootKeys = cmp.Or(c.RootKeys, rootkey.New(rootkey.Config{}))
	tokens.Record = m.recordToken
	if err := errors.Join(m.loadUnconfirmed(), m.loadTransfer(), m.loadRetired()); err != nil {
		return nil, err
	}
	if err := m.loadDistrust(); err != nil {
		return nil, err
	}
	if d := r.Current(); d != nil {
		if err := finishRejoin(secrets, d.Document); err != nil {
			return nil, err
		}
		s, err := load(secrets, d, m.Unconfirmed())
		if err != nil && hint.Of(err) == "" {
			err = hint.Wrapf(err, "restore %s from a backup of this cluster's data", secrets.Path(""))
		}
		if err != nil {
			return nil, err
		}
		if err := m.bindRoots(s.roots); err != nil {
			return nil, err
		}
		m.standing.Store(s)
		m.standDown()
		// What a crash left between a document and the end of a key.
		if err := m.destroyRoots(); err != nil {
			return nil, err
		}
	}
	if err := m.loadRecovery(); err != nil {
		return nil, err
	}
	return m, nil
}

// load reads the keys of a member. An unconfirmed one may have learnt of a root CA that is newer than its backup.
func load(secrets *store.Dir, d *document.Sealed, unconfirmed bool) (*standing, error) {
	issuer, spare, err := loadIntermediate(secrets)
	if err != nil {
		return nil, err
	}
	hosts := issuer.Certificate.PermittedURIDomains
	if len(hosts) != 1 {
		return nil, fmt.Errorf("%s is not an intermediate CA for exactly one cluster", secrets.Path(intermediateFile))
	}
	self, ok := strings.CutSuffix(hosts[0], "."+string(d.Federation))
	if !ok {
		return nil, fmt.Errorf("%s belongs to %s, but the federation documents belong to %s", secrets.Path(intermediateFile), hosts[0], d.Federation)
	}
	s := &standing{self: mesh.ClusterName(self), issuer: issuer, spare: spare}
	if len(issuer.Chain) > 0 {
		s.bridge, issuer.Chain = issuer.Chain[0], nil
	}
	if s.roots, err = loadRoots(secrets, d); err != nil {
		return nil, err
	}
	if me, ok := d.Member(s.self); ok && me.Authority && !unconfirmed && s.roots[d.Order().Signer()] == nil {
		return nil, fmt.Errorf("this cluster is the authority of %s, but %s does not contain the key of the signing root CA %s", d.Federation, secrets.Path(""), d.Order().Signer())
	}
	return s, nil
}

// ErrAlone is a question only a member can answer.
var ErrAlone = errors.New("this cluster has not joined a federation")

// Alone is ErrAlone with what to do.
func Alone() error {
	return hint.Code(hint.Wrap(ErrAlone,
		"create a federation: isthmus cluster init NAME --federation F; or join one: isthmus cluster join --token T"), "not_a_member")
}

// Self is this cluster's name; false while it is alone.
func (m *Membership) Self() (mesh.ClusterName, bool) {
	s := m.standing.Load()
	if s == nil {
		return "", false
	}
	return s.self, true
}

// IsAuthority tells whether this cluster signs for the federation.
func (m *Membership) IsAuthority() bool {
	s, d := m.standing.Load(), m.roster.Current()
	return s != nil && d != nil && d.Authority().Name == s.self
}

// Roster gives the documents, and their changes.
func (m *Membership) Roster() *roster.Roster { return m.roster }

// Tokens gives the authority's tokens. On other clusters there are none.
func (m *Membership) Tokens() *join.Tokens { return m.tokens }

// Issuer is this cluster's intermediate, with the chain that workloads present; nil while it is alone.
func (m *Membership) Issuer() *ca.Issuer {
	if d := m.look(); d != nil {
		return d.workloadIssuer()
	}
	return nil
}

// Issuing says what the certificates rest on that Issuer makes; zero while this cluster is alone.
func (m *Membership) Issuing() Issuing {
	if d := m.look(); d != nil {
		return d.issuing
	}
	return Issuing{}
}

// Renewed gives a value at the start and whenever the intermediate is another, until ctx ends.
func (m *Membership) Renewed(ctx context.Context) <-chan struct{} { return m.renewed.Watch(ctx) }

// derive does the work of present. Callers hold m.deriveMu.
func (m *Membership) derive() (*derived, error) {
	s, doc, blocked := m.standing.Load(), m.roster.Current(), m.roster.Blocked()
	if s == nil || doc == nil {
		return nil, nil
	}
	held := m.roster.OnHold()
	trust, err := m.roster.Trust(s.self)
	if err != nil || trust == nil {
		return nil, err
	}
	v, err := anchor.NewVerifier(trust.AnchorPEM, m.now)
	if err != nil {
		return nil, fmt.Errorf("verify with the trust anchors of document %d.%d: %w", trust.Term, trust.Seq, err)
	}
	d := &derived{document: doc, standing: s, blocked: blocked, held: held, trust: trust, verifier: v.Believing(doc.Keys())}
	d.issuing = issuingOf(doc.Document, s.issuer.Certificate)
	above := append([]*x509.Certificate{s.issuer.Certificate}, doc.Above(d.issuing.Root)...)
	if d.issuing.Root == (mesh.RootID{}) && s.bridge != nil {
		above = append(above, s.bridge)
	}
	d.issuer = &ca.Issuer{Certificate: s.issuer.Certificate, Chain: above, Signer: s.issuer.Signer}
	if err := m.addOwn(d); err != nil {
		return nil, fmt.Errorf("create trust anchors for this cluster's intermediate CA: %w", err)
	}
	if held && doc.Authority().Name == s.self { // its root CA may have been replaced since the backup
		trust.AnchorPEM = d.own
	}
	if trust.Term == doc.Version.Term && trust.Seq == doc.Version.Seq { // else a newer one came in between
		m.derived.Store(d)
	}
	return d, nil
}

// issuingOf finds the root above an intermediate.
func issuingOf(d *document.Document, intermediate *x509.Certificate) Issuing {
	for _, r := range d.Roots {
		if intermediate.CheckSignatureFrom(r.Certificate) != nil {
			continue
		}
		switch o := d.Order(); {
		case r.ID == o.Signer():
			return Issuing{Root: r.ID, Epoch: d.Epoch}
		case o.Unsigned():
			return Issuing{Root: r.ID, Epoch: d.Epoch + 1} // it signs already, in a document that is still to come
		}
		return Issuing{Root: r.ID, Epoch: d.Epoch - 1} // it signed before
	}
	return Issuing{}
}

// look is present, or nil where that fails.
func (m *Membership) look() *derived {
	d, err := m.present()
	if err != nil {
		m.log.Error("cannot create the local trust anchors", "err", err)
	}
	return d
}

// Trust is the trust section of the snapshot; nil while alone.
func (m *Membership) Trust() *mesh.Trust {
	if d := m.look(); d != nil {
		return d.trust
	}
	return nil
}

// Verifier verifies members; nil while alone.
func (m *Membership) Verifier() *anchor.Verifier {
	if d := m.look(); d != nil {
		return d.verifier
	}
	return nil
}

// Certificate is the present leaf of one of mesh's Path constants with its chain, without the root. Its key lives in
// memory only. It is made when first asked for and again at half its life or under a new intermediate; what is above the
// intermediate is always that of the present document.
func (m *Membership) Certificate(path string) (*tls.Certificate, error) {
	d := m.look()
	if d == nil {
		return nil, Alone()
	}
	issuer := d.issuer
	m.leafMu.Lock()
	defer m.leafMu.Unlock()
	now := m.now()
	c := m.leaves[path]
	if c == nil || string(c.Certificate[1]) != string(issuer.Certificate.Raw) || !now.Before(c.Leaf.NotBefore.Add(c.Leaf.NotAfter.Sub(c.Leaf.NotBefore)/2)) {
		leaf, key, err := makeLeaf(provingIssuer(issuer, path, now), path, now)
		if err != nil {
			return nil, err
		}
		c = &tls.Certificate{PrivateKey: key, Leaf: leaf}
	}
	if len(c.Certificate) != 1+len(issuer.Chain) {
		with := *c // a handshake may be reading c
		with.Certificate = [][]byte{c.Leaf.Raw}
		for _, above := range issuer.Chain {
			with.Certificate = append(with.Certificate, above.Raw)
		}
		c = &with
	}
	m.leaves[path] = c
	return c, nil
}

func makeLeaf(issuer *ca.Issuer, path string, now time.Time) (*x509.Certificate, crypto.Signer, error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, nil, err
	}
	request, err := ca.SystemLeaf(mesh.TrustDomain(issuer.Certificate.PermittedURIDomains[0]), path, key.Public())
	if err != nil {
		return nil, nil, err
	}
	leaf, err := issuer.NewLeaf(request, now)
	return leaf, key, err
}

// JoinCertificate is the federation leaf with a root at its end: a joiner pins one and has to see it. While a new root
// replaces another it is the old one, so that tokens from before are good; not if that is tainted.
func (m *Membership) JoinCertificate() (*tls.Certificate, error) {
	d := m.look()
	if d == nil || !m.IsAuthority() {
		return nil, errors.New("this cluster is not the authority")
	}
	c, err := m.Certificate(mesh.PathFederation)
	if err != nil {
		return nil, err
	}
	root, ok := d.document.Root(d.issuing.Root[:])
	if !ok {
		return nil, errors.New("this cluster's intermediate CA is signed by a root CA that is no longer trusted")
	}
	if r := d.document.Rotation; r != nil && len(d.issuer.Chain) > 1 && !r.Forced {
		root, _ = d.document.Root(r.From[:])
	}
	with := *c
	with.Certificate = append(append([][]byte{}, c.Certificate...), root.Certificate.Raw)
	return &with, nil
}

// refuseMember says that a cluster that is in a federation cannot enter one. Callers hold m.mu.
func (m *Membership) refuseMember() error {
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil {
		return nil
	}
	err := fmt.Errorf("this cluster is %q of federation %q: %w", s.self, d.Federation, roster.ErrMember)
	fix := "leave that federation first: isthmus cluster leave"
	if authority := d.Authority().Name; authority != s.self {
		fix += fmt.Sprintf("; if the cluster only needs a new certificate, create a rejoin token: isthmus --cluster %s cluster token create %s --rejoin", authority, s.self)
	}
	return hint.Code(hint.Wrap(err, fix), join.CodeMember)
}

// forget ends the membership on this side: documents first, then keys. Callers hold m.mu.
func (m *Membership) forget() error {
	if err := m.roster.Forget(); err != nil {
		return err
	}
	m.standing.Store(nil)
	m.derived.Store(nil)
	if err := errors.Join(m.forgetOwn(), m.clearUnconfirmed(), m.Reviewed()); err != nil {
		return err
	}
	m.leafMu.Lock()
	m.leaves = map[string]*tls.Certificate{}
	m.leafMu.Unlock()
	m.sealed.Store(nil)
	for _, name := range []string{intermediateFile, joiningKeyFile, RecoveryFile} {
		if err := m.secrets.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return eachKey(m.secrets, intermediatePrefix, func(name string, _ [32]byte, _ crypto.Signer) error { return m.secrets.Remove(name) })
}
