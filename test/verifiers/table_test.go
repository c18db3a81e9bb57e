//go:build long

package verifiers_test

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

const (
	federationName = "mesh.example.com"
	east           = "east." + federationName
)

// kind is a corporate CA and its profile.
type kind struct {
	name       string
	issuing    *openssltest.CA // nil: clients trust the federation's root CA
	args       string
	extensions []string
	// unconstrained: the root CA's key can certify any name. notJava: the documented case in which Java rejects every chain.
	unconstrained, notJava bool
}

func kinds(root *openssltest.CA) []kind {
	policy := root.NewIntermediate("policy", openssltest.RSA)
	limited := func(names string) *openssltest.CA {
		return root.NewIntermediate("limited", openssltest.ECDSA, "nameConstraints=critical,"+names, "extendedKeyUsage=serverAuth,clientAuth")
	}
	return []kind{
		{name: "no corporate CA", unconstrained: true},
		{name: "one tier", issuing: root},
		{name: "two tiers", issuing: policy},
		{name: "three tiers", issuing: policy.NewIntermediate("issuing", openssltest.ECDSA)},
		{name: "path length 1", issuing: policy, extensions: []string{"basicConstraints=critical,CA:true,pathlen:1"}},
		{name: "limited to URIs", issuing: limited("permitted;URI:.example.com")},
		{name: "limited to DNS", issuing: limited("permitted;DNS:example.com"), notJava: true},
		{name: "copies nothing", issuing: policy, args: "-copy_extensions none", unconstrained: true, extensions: []string{
			"basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign", "subjectKeyIdentifier=hash",
		}},
	}
}

// federation has one member, whose rotations the test advances.
type federation struct {
	*membership.Membership
	t   *testing.T
	dir string
	key crypto.Signer // of every leaf
}

func found(t *testing.T) federation {
	f := federation{t: t, dir: t.TempDir(), key: must(ca.NewKey())(t)}
	f.Membership = must(membership.Open(membership.Config{Dir: f.dir}))(t)
	must(f.Found(membership.FoundRequest{Cluster: "east", Federation: federationName, Gateways: []string{"127.0.0.1:1"}}))(t)
	var running sync.WaitGroup
	running.Go(func() { _ = f.Run(t.Context(), nil) })
	t.Cleanup(running.Wait)
	return f
}

func (f federation) order() rotation.Order { return f.Roster().Current().Order() }

func (f federation) root(id mesh.RootID) *x509.Certificate {
	root, _ := f.Roster().Current().Root(id[:])
	return root.Certificate
}

func (f federation) certify(k kind, id mesh.RootID) {
	if k.issuing == nil {
		return
	}
	t := f.t
	issued := k.issuing.Sign(must(f.Authority().RootCSR(id))(t), k.args, k.extensions...)
	certs := must(crosscert.Read(slices.Concat(issued, k.issuing.Chain)))(t)
	chain := must(crosscert.Build(certs[0], certs, time.Now()))(t)
	needs := crosscert.Needs{Root: f.root(id), Federation: federationName, TrustDomains: []string{east}, Levels: 1}
	check(t, chain.Check(needs, time.Now()))
	warnsOfJava := strings.Contains(strings.Join(chain.Caveats(needs), " "), "Java")
	if open := chain.Unconstrained(federationName); (open != "") != k.unconstrained || warnsOfJava != k.notJava {
		t.Errorf("%s: the import warns of %q and %q", k.name, open, chain.Caveats(needs))
	}
	check(t, f.Authority().CrossCertify(id, chain, ""))
}

// advance enters the next phase, and waits until the intermediate CA has followed.
func (f federation) advance() {
	check(f.t, f.Authority().Advance(f.Roster().Current(), nil))
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for range f.Renewed(ctx) {
		if f.Issuing().Root == f.order().Signer() {
			return
		}
	}
	f.t.Fatal("the intermediate CA was not renewed")
}

// sidecar returns the chain of the proxy of a workload named vault.
func (f federation) sidecar(request func(crypto.Signer) ([]byte, error)) []*x509.Certificate {
	issuer := identity.New(identity.Config{CA: f.Issuer, Trust: f.Trust, Keep: func(context.Context, identity.Issued) error { return nil }})
	record := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "lab", Instance: "vault"}, Account: "web"}
	token := must(issuer.Mint(record))(f.t)
	q := &workloadpb.IssueRequest{TokenId: token.Id, TokenSecret: token.Secret, Csr: must(request(f.key))(f.t)}
	return must(anchor.ParseChain(must(issuer.Issue(f.t.Context(), q))(f.t).Chain))(f.t)
}

func (f federation) application() []*x509.Certificate {
	leaf := ca.Leaf{ID: mesh.WorkloadID(east, "lab", "web"), Key: f.key.Public(), Usage: ca.UsageBoth, Life: time.Hour}
	return append([]*x509.Certificate{must(f.Issuer().NewLeaf(leaf, time.Now()))(f.t)}, f.Issuer().Chain...)
}

// rootIssuer returns the signing root CA, as the thief of its key has it.
func (f federation) rootIssuer() *ca.Issuer {
	dir, id := must(store.Open(filepath.Join(f.dir, "trust")))(f.t), f.order().Signer()
	for _, file := range must(filepath.Glob(dir.Path("root*.key")))(f.t) {
		if key := must(dir.ReadKey(filepath.Base(file)))(f.t); must(ca.KeyHash(key.Public()))(f.t) == id {
			return &ca.Issuer{Certificate: f.root(id), Signer: key, Chain: f.Issuer().Chain[1:]}
		}
	}
	f.t.Fatalf("no key of root CA %s", id)
	return nil
}

// forge signs a workload's certificate for a trust domain, with the other names of template.
func (f federation) forge(by *ca.Issuer, trustDomain string, template x509.Certificate) []*x509.Certificate {
	template.Subject = pkix.Name{Organization: []string{"forger"}}
	template.URIs = []*url.URL{{Scheme: "spiffe", Host: trustDomain, Path: "/x"}}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	template.KeyUsage, template.ExtKeyUsage = x509.KeyUsageDigitalSignature, ca.UsageBoth
	der := must(x509.CreateCertificate(rand.Reader, &template, by.Certificate, f.key.Public(), by.Signer))(f.t)
	return append([]*x509.Certificate{must(x509.ParseCertificate(der))(f.t)}, by.Chain...)
}

// row is a chain, and the verifiers that must accept it. All others must reject it.
type row struct {
	name     string
	chain    []*x509.Certificate
	host     string
	accepted []string
}

func (f federation) rows(k kind) []row {
	all := []string{"OpenSSL", "Go", "go-spiffe", "Node", "Python", "Java"}
	if k.notJava {
		all = all[:5]
	}
	sidecar, unnamed := f.sidecar(identity.Request), f.sidecar(ca.RequestFor)
	rows := []row{
		{"application", f.application(), "", all},
		{"sidecar", sidecar, "", all},
		{"sidecar as the host vault", sidecar, "vault", nil},
		{"sidecar that requests no name, as the host vault", unnamed, "vault", nil},
	}
	for thief, by := range map[string]*ca.Issuer{"member's key": f.Issuer(), "root's key": f.rootIssuer()} {
		var foreign []string
		if k.unconstrained && thief == "root's key" {
			foreign = all
		}
		rows = append(rows,
			row{thief + " for its own ID", f.forge(by, east, x509.Certificate{}), "", all},
			row{thief + " for a foreign ID", f.forge(by, "bank.example.com", x509.Certificate{}), "", foreign},
			row{thief + " for a site", f.forge(by, east, x509.Certificate{DNSNames: []string{"login.example.com"}}), "", foreign},
			row{thief + " for mail", f.forge(by, east, x509.Certificate{EmailAddresses: []string{"finance@example.com"}}), "", foreign},
			row{thief + " for IPv4", f.forge(by, east, x509.Certificate{IPAddresses: []net.IP{{10, 0, 0, 1}}}), "", foreign},
			row{thief + " for IPv6", f.forge(by, east, x509.Certificate{IPAddresses: []net.IP{net.ParseIP("fd00::1")}}), "", foreign},
		)
	}
	return rows
}

// TestVerifiersAcceptOnlyWorkloads rotates the root CA under each kind of corporate CA. In each phase, it shows every
// row to every verifier, which trusts only the corporate root.
func TestVerifiersAcceptOnlyWorkloads(t *testing.T) {
	f, corporate, dir := found(t), openssltest.NewRoot(t, "root", openssltest.ECDSA), t.TempDir()
	var rows []row
	var probes []probe
	for _, k := range kinds(corporate) {
		sample := func() {
			trusted := corporate.Certificate
			if k.issuing == nil {
				trusted = store.CertificatesPEM([]*x509.Certificate{f.root(f.order().Roots[0].ID)}) // the old one, until it is retired
			}
			file := filepath.Join(dir, fmt.Sprint(len(rows)))
			check(t, os.WriteFile(file, trusted, 0o600))
			for _, r := range f.rows(k) {
				r.name = fmt.Sprintf("%s, phase %s: %s", k.name, f.order().Phase(), r.name)
				rows, probes = append(rows, r), append(probes, probe{r.chain, f.key, file, r.host, serve(t, r.chain, f.key)})
			}
		}
		f.certify(k, f.order().Signer())
		sample()
		f.certify(k, must(f.Authority().Rotate(rotation.Rotation{}))(t).To)
		for ; f.order().Rotation != nil; f.advance() {
			sample()
		}
	}
	for _, v := range verifiers() {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			verdicts, accepted := v.verify(t, probes), 0
			if len(verdicts) != len(rows) {
				t.Fatalf("%d verdicts for %d chains: %q", len(verdicts), len(rows), verdicts)
			}
			for i, r := range rows {
				if want := slices.Contains(r.accepted, v.name); (verdicts[i] == ok) != want {
					t.Errorf("%s: %s; want accepted: %v", r.name, verdicts[i], want)
				} else if want {
					accepted++
				}
			}
			t.Logf("%d chains, of which %d were rightly accepted", len(rows), accepted)
		})
	}
}
