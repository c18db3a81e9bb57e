//go:build integration

package authority

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// certified is an authority whose roots a test certifies, and whose rotations it advances by hand.
type certified struct {
	*cluster
	t         *testing.T
	certifier *Certifier
}

func newCertified(t *testing.T) *certified {
	t.Helper()
	c := newAuthority(t)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Membership.Run(ctx, nil) })
	t.Cleanup(func() { cancel(); running.Wait() })
	certifier := &Certifier{Membership: c.Membership, Records: c.Records, Log: slog.New(slog.DiscardHandler)}
	return &certified{cluster: c, t: t, certifier: certifier}
}

func (c *certified) document() *document.Sealed { return c.Membership.Roster().Current() }

func (c *certified) csr() []byte {
	c.t.Helper()
	csr, _, _, err := c.certifier.CSR(audit.User{}, "")
	must(c.t, err)
	return csr
}

func (c *certified) take(files ...[]byte) (*Imported, error) {
	c.t.Helper()
	certs, err := crosscert.Read(slices.Concat(files...))
	must(c.t, err)
	return c.certifier.Import(audit.User{}, certs)
}

func (c *certified) certify(by *openssltest.CA, extensions ...string) *Imported {
	c.t.Helper()
	done, err := c.take(by.Chain, by.Sign(c.csr(), "", extensions...))
	must(c.t, err)
	return done
}

func (c *certified) rotate(r rotation.Rotation) {
	c.t.Helper()
	_, err := c.Membership.Authority().Rotate(r)
	must(c.t, err)
}

// advance enters the next phase, and waits until the intermediate CA has followed.
func (c *certified) advance() {
	c.t.Helper()
	must(c.t, c.Membership.Authority().Advance(c.document(), nil))
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for range c.Membership.Renewed(ctx) {
		if c.Membership.Issuing().Root == c.document().Order().Signer() {
			return
		}
	}
	c.t.Fatal("the intermediate CA was not renewed")
}

func (c *certified) finish() {
	for c.document().Rotation != nil {
		c.advance()
	}
}

func (c *certified) waits() bool {
	gate := c.Gate(time.Now().Add(time.Hour))
	return !gate.Open && slices.ContainsFunc(gate.Waiting, func(w rotation.Waiting) bool { return w.Reason == crosscert.WaitReason })
}

// workload returns the chain of a new workload certificate, which the mesh must accept.
func (c *certified) workload() []*x509.Certificate {
	c.t.Helper()
	key, err := ca.NewKey()
	must(c.t, err)
	issuer := c.Membership.Issuer()
	leaf, err := issuer.NewLeaf(ca.Leaf{
		ID: mesh.WorkloadID("east.fed.test", "shop", "web"), Key: key.Public(), Usage: ca.UsageBoth, Life: time.Hour,
	}, time.Now())
	must(c.t, err)
	chain := append([]*x509.Certificate{leaf}, issuer.Chain...)
	_, err = c.Membership.Verifier().Verify(chain, anchor.Client)
	must(c.t, err)
	return chain
}

func (c *certified) verify(root []byte) error {
	return openssltest.Verify(c.t, root, store.CertificatesPEM(c.workload()))
}

func TestWorkloadsVerifyUnderCorporateRoot(t *testing.T) {
	c := newCertified(t)
	rsa, ecdsa := openssltest.NewRoot(t, "rsa", openssltest.RSA), openssltest.NewRoot(t, "ecdsa", openssltest.ECDSA)
	if c.verify(rsa.Certificate) == nil {
		t.Fatal("OpenSSL accepts a workload before the import")
	}
	c.certify(rsa)
	must(t, c.verify(rsa.Certificate))

	issuing := ecdsa.NewIntermediate("policy", openssltest.RSA, "nameConstraints=critical,permitted;URI:.fed.test").
		NewIntermediate("issuing", openssltest.ECDSA)
	if done := c.certify(issuing); len(done.Warnings) != 1 || !strings.Contains(done.Warnings[0], "6 certificates") {
		t.Errorf("warnings %q, want one about the length during a rotation", done.Warnings)
	}
	must(t, c.verify(ecdsa.Certificate))
	if c.verify(rsa.Certificate) == nil {
		t.Error("OpenSSL still accepts a workload under the former corporate root")
	}
	_, err := c.take(issuing.Sign(c.csr(), "-days 400")) // a renewal needs no chain
	must(t, err)

	others, err := anchor.Make(c.document().Trusted(), []mesh.TrustDomain{"west.fed.test"}, time.Now())
	must(t, err)
	v, err := anchor.NewVerifier(others, nil)
	must(t, err)
	if _, err := v.Verify(c.workload(), anchor.Client); err == nil {
		t.Error("an anchor without east accepts its workload")
	}
	if own, err := c.Membership.Certificate(mesh.PathFederation); err != nil || len(own.Certificate) != 2 {
		t.Errorf("the control plane's own chain changed (error %v)", err)
	}
	reopened, err := Open(membership.Config{Dir: c.dir, Log: c.certifier.Log})
	must(t, err)
	if n := len(reopened.Membership.WorkloadCA().Issuer.Chain); n != 4 {
		t.Errorf("after a restart, %d certificates follow a workload's, want 4", n)
	}
}

func TestImportRejectsUnusableCertificates(t *testing.T) {
	c := newCertified(t)
	root := openssltest.NewRoot(t, "root", openssltest.ECDSA)
	csr, before := c.csr(), c.document()
	direct := func(args string, extensions ...string) []byte {
		return slices.Concat(root.Sign(csr, args, extensions...), root.Chain)
	}
	below := func(parent *openssltest.CA, extensions ...string) []byte {
		issuing := parent.NewIntermediate("issuing", openssltest.ECDSA, extensions...)
		return slices.Concat(issuing.Sign(csr, ""), issuing.Chain)
	}
	lone := root.NewIntermediate("lone", openssltest.ECDSA)
	otherID, err := crosscert.KeyID(before.Roots[0].Certificate, crosscert.SHA256)
	must(t, err)
	noUsage := root.Sign(csr, "-copy_extensions none", "basicConstraints=critical,CA:true")
	for _, row := range []struct {
		file []byte
		want string
	}{
		{lone.Chain, "no certificate from a corporate CA has the key"},
		{store.CertificatesPEM(before.Trusted()), "no certificate from a corporate CA has the key"},
		{direct("-subj /CN=other"), `has the subject "CN=other"`},
		{direct("", "subjectKeyIdentifier="+crosscert.FormatKeyID(otherID)), "--key-id sha256"},
		{direct("", "basicConstraints=CA:false"), "is not a CA certificate"},
		{direct("", "basicConstraints=CA:true,pathlen:0"), "is 0, but must be at least 1"},
		{below(root, "basicConstraints=CA:true,pathlen:1"), "is 1, but must be at least 2"},
		{direct("", "nameConstraints=excluded;URI:west.fed.test"), "exclude spiffe://west.fed.test"},
		{below(root, "nameConstraints=excluded;URI:.test"), "exclude spiffe://east.fed.test"},
		{below(root, "nameConstraints=permitted;URI:fed.test"), "do not permit spiffe://east.fed.test"},
		{below(root, "nameConstraints=critical,permitted;dirName:names", "[names]", "O=Example"), "directory names"},
		{direct("", "extendedKeyUsage=serverAuth"), "lacks serverAuth or clientAuth"},
		{direct("", "keyUsage=digitalSignature"), "keyCertSign"},
		{slices.Concat(noUsage, root.Chain), "keyCertSign"},
		{below(root, "nameConstraints=critical,permitted;otherName:msUPN;UTF8:@example.com"), "user principal name"},
		{below(root, "certificatePolicies=2.5.29.32.0", "policyMappings=2.5.29.32.0:1.2.3"), "a trial workload does not verify"},
		{direct("-days -1"), "expired at"},
		{direct("-sha1"), "SHA-256 or stronger"},
		{slices.Concat(lone.Sign(csr, ""), root.Chain), `"CN=lone,O=Example" is missing`},
		{slices.Concat(lone.Sign(csr, ""), lone.Certificate), `"CN=root,O=Example" is missing`},
		{slices.Concat(root.Sign(csr, ""), openssltest.NewRoot(t, "root", openssltest.ECDSA).Chain), "does not verify"},
		{below(lone.NewIntermediate("third", openssltest.ECDSA)), "would have 6 certificates"},
	} {
		_, err := c.take(row.file)
		if err == nil || hint.Of(err) == "" || !strings.Contains(err.Error()+hint.Of(err), row.want) {
			t.Errorf("error %v, hint %q; want %q", err, hint.Of(err), row.want)
		}
	}
	if c.document() != before {
		t.Error("a rejected import changed the federation document")
	}

	key, err := ca.NewKey()
	must(t, err)
	_, err = c.Membership.Authority().Admit(t.Context(), join.Admission{Cluster: "spire", Key: key.Public(), Delegates: true})
	must(t, err)
	if _, err := c.take(direct("", "basicConstraints=CA:true,pathlen:1")); err == nil || !strings.Contains(err.Error(), "at least 2") {
		t.Errorf("with a SPIRE member and path length 1: %v", err)
	}
}

func TestRotationMovesToAnotherCorporateCA(t *testing.T) {
	c := newCertified(t)
	first, second := openssltest.NewRoot(t, "first", openssltest.RSA), openssltest.NewRoot(t, "second", openssltest.ECDSA)
	c.certify(first.NewIntermediate("issuing", openssltest.ECDSA))
	old := store.CertificatesPEM(c.document().Trusted())

	c.rotate(rotation.Rotation{KeyID: crosscert.SHA256, Deadline: time.Now().Add(time.Minute)})
	if !c.waits() {
		t.Fatal("the rotation does not wait for the new root's certificate")
	}
	c.certify(second.NewIntermediate("issuing", openssltest.ECDSA))
	if c.waits() {
		t.Fatal("the rotation still waits after the import")
	}
	for c.document().Order().Phase() != rotation.Retire {
		must(t, c.verify(first.Certificate))
		must(t, c.verify(old)) // as a cluster that missed the rotation does
		c.advance()
	}
	must(t, c.verify(second.Certificate))
	c.finish()

	c.rotate(rotation.Rotation{})
	if method := crosscert.KeyIDMethod(lasting(c.document()).Certificate); method != crosscert.SHA256 || !c.waits() {
		t.Errorf("the next root has a key identifier by %q and waits %v, want sha256 and true", method, c.waits())
	}
	must(t, c.certifier.Remove(audit.User{}))
	if n := len(c.workload()); n != 2 || c.waits() {
		t.Errorf("after the removal, a chain has %d certificates and the rotation waits %v", n, c.waits())
	}
}

func TestChainsBelowSPIREStayWithinFiveCertificates(t *testing.T) {
	c, root := newCertified(t), openssltest.NewRoot(t, "root", openssltest.ECDSA)
	issuing, a := root.NewIntermediate("issuing", openssltest.ECDSA), c.Membership.Authority()
	key, err := ca.NewKey()
	must(t, err)
	_, err = a.Admit(t.Context(), join.Admission{Cluster: "spire", Key: key.Public(), Delegates: true})
	must(t, err)
	chain := func() []*x509.Certificate {
		t.Helper()
		issued, err := a.Renew(t.Context(), "spire", key.Public())
		must(t, err)
		serverKey, err := ca.NewKey()
		must(t, err)
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
			Subject: pkix.Name{CommonName: "server"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
			PermittedURIDomains: []string{"spire.fed.test"}, NotBefore: issued[0].NotBefore, NotAfter: issued[0].NotAfter,
		}, issued[0], serverKey.Public(), key)
		must(t, err)
		server, err := x509.ParseCertificate(der)
		must(t, err)
		leaf, err := (&ca.Issuer{Certificate: server, Signer: serverKey}).NewLeaf(ca.Leaf{
			ID: mesh.WorkloadID("spire.fed.test", "shop", "web"), Key: key.Public(), Usage: ca.UsageBoth, Life: time.Hour,
		}, time.Now())
		must(t, err)
		_, above := c.Membership.Under(issued[0])
		all := append([]*x509.Certificate{leaf, server, issued[0]}, above...)
		_, err = c.Membership.Verifier().Verify(all, anchor.Client)
		must(t, err)
		return all
	}
	c.certify(issuing)
	must(t, openssltest.Verify(t, root.Certificate, store.CertificatesPEM(chain())))
	c.rotate(rotation.Rotation{})
	c.certify(issuing)
	c.advance()
	must(t, openssltest.Verify(t, root.Certificate, store.CertificatesPEM(chain()))) // without the bridge certificate
	c.finish()
	must(t, openssltest.Verify(t, root.Certificate, store.CertificatesPEM(chain())))
}

func TestForcedRotationDoesNotWaitForCorporateCA(t *testing.T) {
	c := newCertified(t)
	root := openssltest.NewRoot(t, "root", openssltest.ECDSA)
	c.certify(root)
	c.rotate(rotation.Rotation{Forced: true, Deadline: time.Now().Add(time.Minute)})
	if c.waits() {
		t.Error("a forced rotation waits")
	}
	c.finish()
	if !c.document().CrossRequired {
		t.Error("the federation no longer requires a certificate")
	}
	c.certify(root)
	must(t, c.verify(root.Certificate))
}
