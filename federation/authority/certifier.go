package authority

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
)

// Certifier has a corporate CA certify the root CAs, through a user or an automatic issuer. It is safe for concurrent use.
type Certifier struct {
	Membership *membership.Membership
	// Issuer is nil if users import the certificates.
	Issuer crosscert.Issuer
	// Lifetime is the validity that is requested from the issuer; 0 means a year.
	Lifetime time.Duration
	Records  *Records
	Log      *slog.Logger
	// IstioRoots asks some other members, and this cluster.
	IstioRoots func(ctx context.Context, others []mesh.ClusterName) IstioRoots

	failure atomic.Pointer[error] // written by Run
	retried bell.Bell
}

// Needs returns what the federation requires of a root's cross-certificate.
func Needs(d *document.Document, root *document.Root) crosscert.Needs {
	n := crosscert.Needs{Root: root.Certificate, Federation: string(d.Federation), Levels: 1}
	for _, td := range d.Hosts() {
		n.TrustDomains = append(n.TrustDomains, string(td))
	}
	if slices.ContainsFunc(d.Members, func(m document.Member) bool { return m.Delegates }) {
		n.Levels++
	}
	return n
}

// lasting returns the root that remains when the current rotation, if any, is over.
func lasting(d *document.Sealed) *document.Root {
	id := d.Order().Signer()
	if d.Order().Unsigned() {
		id = d.Rotation.To
	}
	root, _ := d.Root(id[:])
	return root
}

// CSR returns the request for a root's cross-certificate. An empty name selects the new root during a rotation, and
// otherwise the active one.
func (c *Certifier) CSR(user audit.User, name string) (csr []byte, id mesh.RootID, needs crosscert.Needs, err error) {
	a, err := Require(c.Membership, user, "trust root csr")
	if err != nil {
		return nil, id, needs, err
	}
	d := c.Membership.Roster().Current()
	root := lasting(d)
	if name != "" {
		i := slices.IndexFunc(d.Roots, func(r document.Root) bool { return r.ID.String() == name })
		if i < 0 {
			return nil, id, needs, hint.Wrap(fmt.Errorf("the federation has no root CA %.40q", name), "isthmus trust status lists the root CAs")
		}
		root = &d.Roots[i]
	}
	csr, err = a.RootCSR(root.ID)
	return csr, root.ID, Needs(d.Document, root), err
}

// Imported is the result of an import.
type Imported struct {
	Root     mesh.RootID
	Chain    crosscert.Chain
	Warnings []string
}

// Import verifies and publishes the cross-certificate among certs. An error changes nothing.
func (c *Certifier) Import(user audit.User, certs []*x509.Certificate) (*Imported, error) {
	a, err := Require(c.Membership, user, "trust root import")
	if err != nil {
		return nil, err
	}
	d := c.Membership.Roster().Current()
	root, chain, err := verifyImport(d, certs, time.Now())
	if err != nil {
		return nil, hint.Code(fmt.Errorf("import the root CA's certificate: %w", err), "invalid_certificate")
	}
	out := &Imported{Root: root.ID, Chain: chain, Warnings: chain.Caveats(Needs(d.Document, root))}
	if open := chain.Unconstrained(string(d.Federation)); open != "" {
		out.Warnings = append(out.Warnings, open+"; have the CA copy the request's name constraints and extended key usage")
	}
	if c.Issuer != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s will replace this certificate as soon as it can", c.Issuer))
	}
	if slices.EqualFunc(root.Cross(), chain, (*x509.Certificate).Equal) {
		return out, nil
	}
	return out, a.CrossCertify(root.ID, chain, "")
}

// verifyImport finds the root that certs certify, and requires a chain up to the corporate root.
func verifyImport(d *document.Sealed, certs []*x509.Certificate, now time.Time) (*document.Root, crosscert.Chain, error) {
	root := lasting(d)
	for i := range d.Roots {
		if crosscert.Of(root.Certificate, certs) == nil && crosscert.Of(d.Roots[i].Certificate, certs) != nil {
			root = &d.Roots[i]
		}
	}
	chain, err := verifyChain(d, root, certs, now)
	if err == nil && !chain.Complete() {
		err = hint.Wrap(fmt.Errorf("the chain is incomplete: the certificate of %q is missing", chain.Top()),
			"include every intermediate CA and the corporate root; -f can be repeated")
	}
	return root, chain, err
}

// verifyChain builds root's chain from certs and the CA certificates that the document already has.
func verifyChain(d *document.Sealed, root *document.Root, certs []*x509.Certificate, now time.Time) (crosscert.Chain, error) {
	cross := crosscert.Of(root.Certificate, certs)
	if cross == nil {
		return nil, hint.Wrap(fmt.Errorf("no certificate from a corporate CA has the key of root CA %s", root.ID),
			"have the CA sign the request that isthmus trust root csr prints now")
	}
	for _, r := range d.Roots {
		certs = slices.Concat(certs, r.Cross())
	}
	chain, err := crosscert.Build(cross, certs, now)
	if err != nil {
		return nil, err
	}
	return chain, checkChain(chain, Needs(d.Document, root), now)
}

// Remove removes all cross-certificates.
func (c *Certifier) Remove(user audit.User) error {
	a, err := Require(c.Membership, user, "trust root remove")
	if err != nil {
		return err
	}
	if c.Issuer != nil {
		return hint.Wrap(fmt.Errorf("%s would certify the root CA again", c.Issuer),
			"first remove the issuer from the control plane's flags or Helm values")
	}
	if !c.Membership.Roster().Current().CrossRequired {
		return nil
	}
	return a.RemoveCross()
}

// Automatic returns the name of the automatic issuer and its last error. Both are empty except on the authority.
func (c *Certifier) Automatic() (issuer string, failure error) {
	if c.Issuer == nil || !c.Membership.IsAuthority() {
		return "", nil
	}
	return c.Issuer.String(), *cmp.Or(c.failure.Load(), new(error))
}

// awaitCross keeps a planned rotation from switching to a root without a cross-certificate. A deadline does not open the
// gate, because clients outside the mesh would then reject every workload. A forced rotation is too urgent to wait.
func awaitCross(d *document.Sealed, gate rotation.Gate, now time.Time) rotation.Gate {
	if !d.CrossRequired || !d.Order().Unsigned() || d.Rotation.Forced || lasting(d).Cross().Valid(now) {
		return gate
	}
	needs := rotation.Laggard{Reason: crosscert.WaitReason, Message: fmt.Sprintf(
		"root CA %s needs a certificate from the corporate CA: run isthmus trust root csr, then isthmus trust root import -f FILE",
		d.Rotation.To)}
	waiting := append([]rotation.Waiting{{Cluster: d.Authority().Name, Laggard: needs}}, gate.Waiting...)
	return rotation.Gate{Name: gate.Name, Waiting: waiting}
}
