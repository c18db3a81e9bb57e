package membership

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// FoundRequest founds a federation.
type FoundRequest struct {
	Cluster    mesh.ClusterName
	Federation mesh.FederationName
	Region     string
	Gateways   []string // host:port
	// Passphrase encrypts the recovery file; empty: one is made.
	Passphrase string
	// Delegates gives the cluster an intermediate with room for one more authority below it. Its key is then that of NextKey.
	Delegates bool
	// Unattended means that no user will see the passphrase; see [Authority.BackupWithPassphrase].
	Unattended bool
}

// Founded is what a person has to keep.
type Founded struct {
	RecoveryFile string
	Passphrase   string // set if it was made here
	Phases       []join.Phase
}

// stopwatch collects phases.
type stopwatch struct {
	last   time.Time
	phases []join.Phase
}

func (w *stopwatch) lap(name string) {
	now := time.Now()
	w.phases = append(w.phases, join.Phase{Name: name, Took: now.Sub(w.last)})
	w.last = now
}

// Found makes this cluster the authority of a new federation: root, own intermediate, recovery file, first document. An
// attempt that fails leaves the cluster alone and may be repeated.
func (m *Membership) Found(r FoundRequest) (*Founded, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.refuseMember(); err != nil {
		return nil, err
	}
	member, err := checkFound(r)
	if err != nil {
		return nil, err
	}
	watch := stopwatch{last: time.Now()}
	now := m.now()
	key, err := m.foundingKey(r.Delegates)
	if err != nil {
		return nil, err
	}
	s, root, err := m.makeAuthority(r, key, now)
	if err != nil {
		return nil, err
	}
	member.IntermediateKey, err = ca.KeyHash(s.issuer.Signer.Public())
	if err != nil {
		return nil, err
	}
	first, err := document.Found(r.Federation, *root, *member, now)
	if err != nil {
		return nil, err
	}
	watch.lap("keys")
	out := &Founded{RecoveryFile: m.secrets.Path(RecoveryFile)}
	p := store.Passphrase{Text: r.Passphrase}
	if p.Text == "" {
		p = store.NewPassphrase()
		out.Passphrase = p.Text
	}
	if err := m.writeRecovery(r.Federation, s.roots[root.Root.ID], p); err != nil {
		return nil, err
	}
	if err := m.markUnclaimed(r.Unattended); err != nil {
		return nil, err
	}
	watch.lap("recovery")
	if err := m.writeRootKey(rootKeyFile, root.Signer); err != nil {
		return nil, err
	}
	if err := m.writeIntermediate(s.issuer); err != nil {
		return nil, err
	}
	if err := m.enter(s, []*document.Sealed{first}); err != nil {
		return nil, err
	}
	m.entered()
	watch.lap("store")
	out.Phases = watch.phases
	m.log.Info("federation created", "federation", r.Federation, "cluster", r.Cluster)
	return out, nil
}

// enter takes over a standing and its documents. The standing comes first: whoever the documents wake has to find it.
func (m *Membership) enter(s *standing, chain []*document.Sealed) error {
	m.standing.Store(s)
	if err := m.roster.Start(chain); err != nil {
		m.standing.Store(nil)
		return err
	}
	return nil
}

func checkFound(r FoundRequest) (*document.Member, error) {
	if err := r.Cluster.Validate(); err != nil {
		return nil, hint.Wrap(err, "choose a lower-case DNS label, for example east")
	}
	if err := r.Federation.Validate(); err != nil {
		return nil, hint.Wrap(err, "choose a DNS name that you own, for example mesh.example.com")
	}
	if err := document.CheckRegion(r.Region); err != nil {
		return nil, err
	}
	gateways, err := document.ParseGateways(r.Gateways)
	if err != nil {
		return nil, err
	}
	if err := checkGateways(r.Cluster, gateways, true); err != nil {
		return nil, err
	}
	return &document.Member{Member: mesh.Member{Name: r.Cluster, Region: r.Region, Gateways: gateways}, Delegates: r.Delegates}, nil
}

// makeAuthority makes the root of a new federation, and the intermediate of its authority on key.
func (m *Membership) makeAuthority(r FoundRequest, key crypto.Signer, now time.Time) (*standing, *document.Key, error) {
	issuer, root, err := m.makeRoot(r.Federation, nil, now)
	if err != nil {
		return nil, nil, err
	}
	if err := setKeyID(issuer, root, nil, m.rootKeys.KeyID()); err != nil {
		return nil, nil, err
	}
	cert, err := newIntermediate(issuer, r.Delegates, mesh.TrustDomainOf(r.Cluster, r.Federation), key.Public(), now)
	if err != nil {
		return nil, nil, err
	}
	s := &standing{self: r.Cluster, issuer: &ca.Issuer{Certificate: cert, Signer: key}, roots: map[mesh.RootID]*ca.Issuer{root.Root.ID: issuer}}
	return s, root, nil
}

// newRoot makes a root for key.
func newRoot(f mesh.FederationName, key crypto.Signer, now time.Time) (*ca.Issuer, *document.Key, error) {
	issuer, err := ca.NewRoot(f, key, now)
	if err != nil {
		return nil, nil, err
	}
	root, err := document.NewRoot(issuer.Certificate, documentpb.Root_ACTIVE)
	return issuer, &document.Key{Root: root, Signer: key}, err
}

func (m *Membership) writeIntermediate(i *ca.Issuer) error {
	if err := m.secrets.WriteKey(intermediateKeyFile, i.Signer); err != nil {
		return err
	}
	return m.secrets.WriteCertificates(intermediateFile, []*x509.Certificate{i.Certificate})
}

// writeRecovery writes the first recovery file: the root, for whoever has the passphrase.
func (m *Membership) writeRecovery(f mesh.FederationName, root *ca.Issuer, p store.Passphrase) error {
	secret, err := store.NewRecoverySecret(p)
	if err != nil {
		return err
	}
	file, err := secret.Seal(&store.Recovery{Federation: f, Term: 1, Seq: 1, Roots: []*ca.Issuer{root}})
	if err != nil {
		return err
	}
	m.sealed.Store(newSealedFile(file))
	return m.secrets.Write(RecoveryFile, file)
}

// JoinRequest joins a federation.
type JoinRequest struct {
	Token string
	// Cluster is the name this cluster wants; empty: the token's.
	Cluster  mesh.ClusterName
	Region   string
	Gateways []string // host:port, as others reach this cluster
	// Dial opens a plain connection to a gateway of the authority; nil: TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Delegates is as in FoundRequest.
	Delegates bool
	// Once is join.Config.Once.
	Once bool
	// NodeRegions is join.Config.NodeRegions.
	NodeRegions []string
}

// CheckFound returns the errors of Found that waiting cannot fix. It changes nothing.
func (m *Membership) CheckFound(r FoundRequest) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.refuseMember(); err != nil {
		return err
	}
	_, err := checkFound(r)
	return err
}

// CheckJoin returns the errors of Join that can be found without contacting the authority. It changes nothing.
func (m *Membership) CheckJoin(r JoinRequest) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.mayJoin(r.Token); err != nil {
		return err
	}
	return join.Config{Token: r.Token, Self: r.Cluster, Region: r.Region, Gateways: r.Gateways}.Check(m.now())
}

// Join redeems a token. A cluster that is in a federation is refused and nothing changes, unless the token is for it to join
// again; an attempt that fails leaves it as it was. With a rejoin token, a cluster in no federation takes that member's place.
func (m *Membership) Join(ctx context.Context, r JoinRequest) (*join.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	again, err := m.mayJoin(r.Token)
	if err != nil {
		return nil, err
	}
	var key crypto.Signer
	rebuilt := again && m.roster.Current() == nil
	result, err := join.Join(ctx, join.Config{
		Token: r.Token, Self: r.Cluster, Region: r.Region, Gateways: r.Gateways, Dial: r.Dial, Now: m.now, Delegates: r.Delegates, Once: r.Once,
		WithoutState: rebuilt, NodeRegions: r.NodeRegions,
		Key: func() (_ crypto.Signer, err error) {
			key, err = m.joiningKey()
			return key, err
		},
	})
	if err != nil {
		return nil, err
	}
	watch := stopwatch{last: time.Now()}
	issuer := &ca.Issuer{Certificate: result.Chain[0], Signer: key}
	result.Rejoined = again
	if again && !rebuilt {
		err = m.reenter(issuer, result.Documents)
	} else {
		err = m.enterWith(&standing{self: result.Cluster, issuer: issuer}, result.Documents)
	}
	if err != nil {
		return nil, err
	}
	watch.lap("store")
	result.Phases = append(result.Phases, watch.phases...)
	m.log.Info("federation joined", "federation", result.Federation, "cluster", result.Cluster)
	return result, nil
}

// enterWith is enter for a standing whose keys are not on disk yet.
func (m *Membership) enterWith(s *standing, chain []*document.Sealed) error {
	if err := m.writeIntermediate(s.issuer); err != nil {
		return err
	}
	if err := m.enter(s, chain); err != nil {
		return err
	}
	m.entered()
	return nil
}

// joiningKey is the key of the intermediate to be, on disk before anybody hears of it: after a crash the same key may
// redeem the token again.
func (m *Membership) joiningKey() (crypto.Signer, error) {
	key, err := m.secrets.ReadKey(joiningKeyFile)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	made, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	return made, m.secrets.WriteKey(joiningKeyFile, made)
}

// BurntIfLeft is when this cluster's name could be used again if it left now, by its own clock; zero if it cannot leave.
func (m *Membership) BurntIfLeft() time.Time {
	if m.standing.Load() == nil || m.IsAuthority() {
		return time.Time{}
	}
	return burntUntil(m.now())
}

// Leave ends the membership: the authority first (goodbye calls its Membership.Leave, and gives until when it says that the
// name is burnt, zero if it does not), then this side. If the authority cannot be reached nothing changes; unless local, which
// ends this side all the same. The time is zero then: the cluster is a member to the others until it is evicted.
func (m *Membership) Leave(ctx context.Context, goodbye func(context.Context) (time.Time, error), local bool) (until time.Time, err error) {
	s := m.standing.Load()
	if s == nil {
		return time.Time{}, Alone()
	}
	if m.IsAuthority() {
		err := fmt.Errorf("cluster %q is the authority of the federation and cannot leave it", s.self)
		return time.Time{}, hint.Wrap(err, "move the role first: isthmus trust authority transfer NAME; if this is the last member, delete its data")
	}
	until, err = goodbye(ctx)
	switch {
	case err != nil && local:
		m.log.Warn("leaving the federation without notifying the authority", "err", err)
	case err != nil:
		err := fmt.Errorf("notify the authority that cluster %q is leaving: %w", s.self, err)
		return time.Time{}, hint.Wrapf(err, "retry when the authority is reachable, or leave without notifying the authority: isthmus --cluster %s cluster leave --local", s.self)
	case until.IsZero():
		until = burntUntil(m.now())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.forget(); err != nil {
		return time.Time{}, err
	}
	m.log.Info("federation left", "cluster", s.self)
	return until, nil
}
