package membership

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// tailBytes of documents are sent to a joiner.
const tailBytes = 1 << 20

// Authority is this cluster's side as the holder of the root. It implements join.Admitter and join.Registrar.
type Authority struct {
	m    *Membership
	user audit.User // who its audit entries are attributed to
}

// Authority gives the authority's side; nil where this cluster is not the authority.
func (m *Membership) Authority() *Authority { return m.AuthorityAs(audit.User{}) }

// AuthorityAs is Authority. Its changes are recorded in the audit log as requested by user.
func (m *Membership) AuthorityAs(user audit.User) *Authority {
	if m.IsAuthority() {
		return &Authority{m: m, user: user}
	}
	return nil
}

// Admitter is Authority for join.ServerConfig: a nil interface where this cluster is not the authority.
func (m *Membership) Admitter() join.Admitter {
	if a := m.Authority(); a != nil {
		return a
	}
	return nil
}

// Registrar is Authority for join.MemberServiceConfig: a nil interface where this cluster is not the authority.
func (m *Membership) Registrar() join.Registrar {
	if a := m.Authority(); a != nil {
		return a
	}
	return nil
}

// CreateToken makes a token and returns it as it is printed, with its end.
func (m *Membership) CreateToken(g join.Grant) (string, time.Time, error) {
	d := m.roster.Current()
	if d == nil {
		return "", time.Time{}, Alone()
	}
	if !m.IsAuthority() {
		err := fmt.Errorf("create token for cluster %q: this cluster is not the authority of federation %q", g.Cluster, d.Federation)
		return "", time.Time{}, hint.Code(hint.Wrapf(err,
			"run the command on the authority cluster: isthmus --cluster %s cluster token create %s", d.Authority().Name, g.Cluster), "not_the_authority")
	}
	if err := m.Suspended(); err != nil {
		return "", time.Time{}, err
	}
	t, err := m.tokens.Create(d.Document, g)
	if err != nil {
		return "", time.Time{}, err
	}
	s, err := join.Encode(t)
	return s, time.Unix(t.ExpiresUnix, 0).UTC(), err
}

// key signs documents: that of the root that signs according to the present one.
func (a *Authority) key(d *document.Document) (document.Key, error) {
	if err := a.m.Suspended(); err != nil {
		return document.Key{}, err
	}
	id := d.Order().Signer()
	root, _ := d.Root(id[:])
	issuer := a.m.standing.Load().roots[id]
	if issuer == nil {
		return document.Key{}, fmt.Errorf("this cluster does not have the key of the signing root CA %s", id)
	}
	return document.Key{Root: *root, Signer: issuer.Signer}, nil
}

// Check implements join.Admitter.
func (a *Authority) Check(adm join.Admission) error {
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	if err := checkGateways(adm.Cluster, adm.Gateways, a.onOneMachine(d)); err != nil {
		return err
	}
	if known, err := isMember(d.Document, adm); known || err != nil {
		return err
	}
	if adm.Rejoin {
		return document.Rejoins(d.Document, adm.Cluster, a.m.now())
	}
	return document.Admits(d.Document, adm.Cluster, a.m.now())
}

// isMember tells whether an admission was made already: the name is a member with that very key.
func isMember(d *document.Document, adm join.Admission) (bool, error) {
	hash, err := ca.KeyHash(adm.Key)
	if err != nil {
		return false, err
	}
	member, ok := d.Member(adm.Cluster)
	return ok && member.IntermediateKey == hash && !member.Authority, nil
}

// change appends the document next makes of the present one.
func (a *Authority) change(next func(*document.Sealed, document.Key) (*document.Sealed, error)) error {
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	key, err := a.key(d.Document)
	if err != nil {
		return err
	}
	s, err := next(d.Noting(a.m.notes()), key)
	if err != nil {
		return err
	}
	if err := a.m.roster.Append(s.Wire()); err != nil {
		return err
	}
	if now := a.m.roster.Current(); now.Hash != s.Hash {
		err := fmt.Errorf("federation document %s was discarded because cluster %q became the authority", s.Version, now.Authority().Name)
		return hint.Code(hint.Wrapf(err, "retry on that cluster: isthmus --cluster %s", now.Authority().Name), "not_the_authority")
	}
	return nil
}

// Admit implements join.Admitter: the document first, then the certificate. Without the document nobody would accept
// the certificate; without the certificate the joiner asks again.
func (a *Authority) Admit(_ context.Context, adm join.Admission) (*join.Admitted, error) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return nil, Alone()
	}
	if err := checkGateways(adm.Cluster, adm.Gateways, a.onOneMachine(d)); err != nil {
		return nil, err
	}
	known, err := isMember(d.Document, adm)
	if err != nil {
		return nil, err
	}
	if adm.Rejoin && !known {
		if err := a.rejoin(adm); err != nil {
			return nil, err
		}
		known = true
	}
	if !known {
		hash, err := ca.KeyHash(adm.Key)
		if err != nil {
			return nil, err
		}
		member := document.Member{IntermediateKey: hash, Delegates: adm.Delegates, Member: mesh.Member{
			Name: adm.Cluster, Region: adm.Region, Gateways: adm.Gateways, Namespaces: adm.Namespaces, Via: adm.Via,
		}}
		entry := audit.Entry{Action: audit.Joined, Object: string(adm.Cluster), Actor: string(adm.Cluster)}
		err = a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
			return document.Admit(prev, key, member, a.m.now())
		})
		if err != nil {
			return nil, err
		}
	}
	chain, err := a.certify(adm.Cluster, adm.Key)
	if err != nil {
		return nil, err
	}
	return &join.Admitted{Chain: chain, Documents: a.m.roster.Tail(tailBytes)}, nil
}

// certify makes an intermediate under the root that signs for the cluster now: intermediate, then root.
func (a *Authority) certify(c mesh.ClusterName, key crypto.PublicKey) ([]*x509.Certificate, error) {
	if err := a.m.Suspended(); err != nil {
		return nil, err
	}
	d := a.m.roster.Current()
	id, _ := d.Order().Issuer(c)
	root := a.m.standing.Load().roots[id]
	if root == nil {
		return nil, fmt.Errorf("issue intermediate CA for cluster %q: this cluster does not have the key of root CA %s", c, id)
	}
	member, ok := d.Member(c)
	cert, err := newIntermediate(root, ok && member.Delegates, mesh.TrustDomainOf(c, d.Federation), key, a.m.now())
	if err != nil {
		return nil, err
	}
	return []*x509.Certificate{cert, root.Certificate}, nil
}

// Epoch implements join.Registrar.
func (a *Authority) Epoch(c mesh.ClusterName) uint64 {
	if d := a.m.roster.Current(); d != nil {
		_, epoch := d.Order().Issuer(c)
		return epoch
	}
	return 0
}

// Renew implements join.Registrar. It certifies the key that the document names (of two the next one, as soon as the new root
// signs), and no other: the request then proves that the member holds the key of its intermediate, which lives 90 days, and not
// only that of a leaf; nobody's anchors or documents change, so a member can neither push out the documents that others need to
// catch up nor have two intermediates. A new key is for a new membership, or a forced rotation.
func (a *Authority) Renew(_ context.Context, c mesh.ClusterName, key crypto.PublicKey) ([]*x509.Certificate, error) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return nil, Alone()
	}
	member, ok := d.Member(c)
	if !ok {
		return nil, fmt.Errorf("renew intermediate CA of cluster %q: %w", c, document.ErrUnknown)
	}
	hash, err := ca.KeyHash(key)
	if err != nil {
		return nil, err
	}
	if d.Certified(member) != hash {
		err := fmt.Errorf("renew intermediate CA of cluster %q: federation document %s lists a different key for it", c, d.Version)
		return nil, hint.Code(hint.Wrapf(err, "a cluster that was offline during a forced rotation must rejoin: isthmus cluster token create %s --rejoin", c), "other_key")
	}
	return a.certify(c, key)
}

// Move implements join.Registrar. Nothing is written where nothing has changed.
func (a *Authority) Move(_ context.Context, c mesh.ClusterName, gateways []mesh.Gateway) error {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	if m, ok := d.Member(c); ok && slices.Equal(m.Gateways, gateways) {
		return nil
	}
	if err := checkGateways(c, gateways, a.onOneMachine(d)); err != nil {
		return err
	}
	// Members could not reach an authority whose move was delayed, and it can write any document anyway.
	if c != d.Authority().Name {
		if err := a.checkMoveBudget(c); err != nil {
			return err
		}
	}
	var to []string
	for _, g := range gateways {
		to = append(to, g.String())
	}
	entry := audit.Entry{Action: audit.Moved, Object: string(c), Actor: string(c), Detail: map[string]string{"gateways": strings.Join(to, ",")}}
	return a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.Move(prev, key, c, gateways, a.m.now())
	})
}

// burntUntil is when the name of a cluster that leaves at now may be used again: it is burnt for as long as an
// intermediate made for it just now would live, and no earlier one lives longer.
func burntUntil(now time.Time) time.Time {
	return now.Add(ca.IntermediateLife).UTC().Truncate(time.Second)
}

// Leave implements join.Registrar.
func (a *Authority) Leave(_ context.Context, c mesh.ClusterName) (until time.Time, err error) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	now := a.m.now()
	until = burntUntil(now)
	entry := audit.Entry{Action: audit.Left, Object: string(c), Actor: string(c)}
	return until, a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.Leave(prev, key, c, until, now)
	})
}
