package document_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

// foreign makes a root as SPIRE does; every server's has the same name.
func foreign(t testing.TB, name pkix.Name, keyID []byte, more ...pkix.Extension) *x509.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: name, SubjectKeyId: keyID, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, ExtraExtensions: more,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	c, err := x509.ParseCertificate(der)
	must(t, err)
	return c
}

var spire = pkix.Name{Country: []string{"US"}, Organization: []string{"SPIFFE"}}

func link(t testing.TB) document.Link {
	return document.Link{
		Name: "partner", Bundle: bundle.Bundle{TrustDomain: "partner.example.org", Roots: []*x509.Certificate{foreign(t, spire, nil)}},
		Endpoint: "https://spire.partner.example.org:8443", Profile: documentpb.Link_HTTPS_SPIFFE, EndpointID: "spiffe://partner.example.org/spire/server",
		Namespaces: []string{"shop"},
	}
}

// TestLink: made, given other roots, and ended; each time others take the document.
func TestLink(t *testing.T) {
	key, l := newKey(t), link(t)
	first := found(t, key)
	second, err := document.Connect(first, key, l, now)
	must(t, err)
	b := bundle.Bundle{Roots: []*x509.Certificate{l.Bundle.Roots[0], foreign(t, spire, nil)}, Sequence: 4, Refresh: time.Minute}
	third, err := document.Refresh(second, key, "partner", b, now.Add(time.Second))
	must(t, err)
	fourth, err := document.Disconnect(third, key, "partner", now)
	must(t, err)
	prev := first
	for i, s := range []*document.Sealed{second, third, fourth} {
		got, err := document.Next(prev, s.Wire())
		if err != nil {
			t.Fatalf("document %s: %v", s.Version, err)
		}
		want := []string{"link partner to partner.example.org was created", "the root CAs of link partner were updated from its bundle endpoint", "link partner to partner.example.org was removed"}[i]
		if change := document.Change(prev.Document, got.Document); change != want {
			t.Errorf("document %s: change %q, want %q", s.Version, change, want)
		}
		if diff := cmp.Diff(s.Links, got.Links, cmp.Comparer(func(a, b *x509.Certificate) bool { return a.Equal(b) })); diff != "" {
			t.Errorf("document %s: links as made and as read:\n%s", s.Version, diff)
		}
		prev = got
	}
	if l, _ := third.Link("partner"); l.Bundle.TrustDomain != "partner.example.org" || l.Confirmed != now.Add(time.Second) || len(l.Bundle.Roots) != 2 {
		t.Errorf("after a refresh the link is %+v", l)
	}
	if l, _ := second.Link("partner"); !l.Confirmed.IsZero() || len(l.Bundle.Roots) != 1 {
		t.Error("a transition changed the document it started from")
	}
	if _, still := third.Still(&l); !still {
		t.Error("with other roots it is another link")
	}
	elsewhere := l
	elsewhere.Endpoint = "https://elsewhere.test"
	if _, still := third.Still(&elsewhere); still {
		t.Error("with another endpoint it is the same link")
	}
	if _, still := fourth.Still(&l); still {
		t.Error("a link that is gone is still there")
	}
	if _, err := document.Admit(second, key, member("partner"), now); hint.Of(err) == "" {
		t.Errorf("a cluster takes the name of a link: got %v", err)
	}
	for what, err := range map[string]error{
		"remove":  failure(document.Disconnect(first, key, "partner", now)),
		"refresh": failure(document.Refresh(first, key, "partner", b, now)),
	} {
		if hint.CodeOf(err) != document.CodeNoLink || hint.Of(err) == "" {
			t.Errorf("%s a link that there is not: got %v with code %q", what, err, hint.CodeOf(err))
		}
	}
}

func failure(_ *document.Sealed, err error) error { return err }

// TestLinkRefused is what neither the authority makes nor a member takes.
func TestLinkRefused(t *testing.T) {
	key := newKey(t)
	first, err := document.Connect(found(t, key), key, link(t), now)
	must(t, err)
	ours := key.Root.Certificate
	shout := ours.Subject
	shout.CommonName = " " + strings.ToUpper(strings.ReplaceAll(shout.CommonName, " ", "  "))
	roots := func(c ...*x509.Certificate) func(*document.Link) {
		return func(l *document.Link) { l.Bundle.Roots = c }
	}
	for _, test := range []struct {
		why    string
		change func(*document.Link)
		want   string // empty: taken
	}{
		{"a second SPIRE server, whose root has the same name and another key ID", func(*document.Link) {}, ""},
		{"a domain that ours is below", func(l *document.Link) { l.Bundle.TrustDomain, l.EndpointID = "test", "spiffe://test/a" }, ""},
		{"a web server", func(l *document.Link) { l.Profile, l.EndpointID = documentpb.Link_HTTPS_WEB, "" }, ""},
		{"the federation itself", func(l *document.Link) { l.Bundle.TrustDomain = "fed.test" }, "belongs to this federation"},
		{"a member", func(l *document.Link) { l.Bundle.TrustDomain = "east.fed.test" }, "belongs to this federation"},
		{"below a member", func(l *document.Link) { l.Bundle.TrustDomain = "a.b.fed.test" }, "belongs to this federation"},
		{"a domain in other case, which constraints do not tell apart", func(l *document.Link) { l.Bundle.TrustDomain = "EAST.fed.test" }, "lower-case DNS name"},
		{"an address", func(l *document.Link) { l.Bundle.TrustDomain = "192.0.2.1" }, "lower-case DNS name"},
		{"an underscore, which Envoy refuses", func(l *document.Link) { l.Bundle.TrustDomain = "a_b.org" }, "lower-case DNS name"},
		{"a linked domain", func(l *document.Link) {
			l.Bundle.TrustDomain, l.EndpointID = "partner.example.org", "spiffe://partner.example.org/a"
		}, "a link to"},
		{"a member's name", func(l *document.Link) { l.Name = "east" }, "used by a cluster"},
		{"a link's name", func(l *document.Link) { l.Name = "partner" }, "or another link"},
		{"a reserved name", func(l *document.Link) { l.Name = "join" }, "reserved"},
		{"no root", roots(), "no X.509 root CA"},
		{"our root", roots(ours), "a root CA of this federation"},
		{"a root named as ours, with its key ID", roots(foreign(t, ours.Subject, ours.SubjectKeyId)), "is indistinguishable"},
		{"as ours to Envoy, which compares names without case and spaces", roots(foreign(t, shout, ours.SubjectKeyId)), "is indistinguishable"},
		{"named as a member's intermediate", roots(foreign(t, pkix.Name{CommonName: "ISTHMUS  intermediate 01020304"}, nil)), "members' intermediate CAs"},
		{"the root of another link, as clusters of one federation have it", roots(first.Links[0].Bundle.Roots[0]), ""},
		{"no https", func(l *document.Link) { l.Endpoint = "http://partner.example.org" }, "https URL"},
		{"no host", func(l *document.Link) { l.Endpoint = "https:///bundle" }, "https URL"},
		{"a password in the URL, which everybody would read", func(l *document.Link) { l.Endpoint = "https://a:b@partner.example.org" }, "https URL"},
		{"an endless URL", func(l *document.Link) { l.Endpoint += "/" + strings.Repeat("x", 3000) }, "https URL"},
		{"an endpoint of another domain, whose roots nobody knows", func(l *document.Link) { l.EndpointID = "spiffe://third.org/spire/server" }, "not in trust domain"},
		{"no endpoint ID", func(l *document.Link) { l.EndpointID = "" }, "not in trust domain"},
		{"a web server with an ID", func(l *document.Link) { l.Profile = documentpb.Link_HTTPS_WEB }, "does not use a SPIFFE ID"},
		{"no profile", func(l *document.Link) { l.Profile = 0 }, "unknown profile"},
		{"a bad namespace", func(l *document.Link) { l.Namespaces = []string{"Shop"} }, "DNS-1123"},
	} {
		l := link(t)
		l.Name, l.Bundle.TrustDomain, l.EndpointID = "other", "other.org", "spiffe://other.org/spire/server"
		test.change(&l)
		s, err := document.Connect(first, key, l, now)
		if test.want == "" {
			if err == nil {
				_, err = document.Next(first, s.Wire())
			}
			if err != nil {
				t.Errorf("%s: %v", test.why, err)
			}
		} else if err == nil || !strings.Contains(err.Error(), test.want) || hint.Of(err) == "" {
			t.Errorf("%s: got %v with hint %q, want an error with %q and a hint", test.why, err, hint.Of(err), test.want)
		}
		// A hostile authority signs what it likes.
		wire := resigned(t, first, key, func(d *documentpb.Document) {
			d.Links = append(d.Links, &documentpb.Link{
				Name: string(l.Name), TrustDomain: string(l.Bundle.TrustDomain), Endpoint: l.Endpoint, Profile: l.Profile, EndpointId: l.EndpointID, Namespaces: l.Namespaces,
			})
			for _, c := range l.Bundle.Roots {
				d.Links[1].Roots = append(d.Links[1].Roots, c.Raw)
			}
		})
		if _, err := document.Stored(wire); (err == nil) != (test.want == "") {
			t.Errorf("%s: a member says %v", test.why, err)
		}
	}
}

// TestMostLinks: one more is refused, and all with the largest roots fit into a document.
func TestMostLinks(t *testing.T) {
	key := newKey(t)
	s := found(t, key)
	long := pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 1}, Value: make([]byte, 7700)}
	for i := range 17 {
		l, domain := link(t), fmt.Sprintf("d%d.org", i)
		l.Name, l.Bundle.TrustDomain, l.EndpointID = mesh.ClusterName(fmt.Sprintf("l%d", i)), mesh.TrustDomain(domain), "spiffe://"+domain+"/spire/server"
		l.Bundle.Roots = nil
		for range bundle.MaxRoots {
			l.Bundle.Roots = append(l.Bundle.Roots, foreign(t, spire, nil, long))
		}
		next, err := document.Connect(s, key, l, now)
		if i == 16 {
			if err == nil || hint.Of(err) == "" {
				t.Errorf("link 17 is taken: %v", err)
			}
			break
		}
		must(t, err)
		s = next
	}
	if _, err := document.Stored(s.Wire()); err != nil {
		t.Error(err)
	}
}
