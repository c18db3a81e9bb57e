package identity_test

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/identity"
)

// TestApplication: a proxy gets a certificate for the application beside it, which has its name and speaks for no proxy.
func TestApplication(t *testing.T) {
	c := newCluster(t, "unix")
	own, _ := c.first(reviews)
	key, csr := newKey(t)
	request := &workloadpb.IssueRequest{Csr: csr, Purpose: workloadpb.IssueRequest_APPLICATION}
	out, err := c.issue(request, own)
	must(t, err)
	p, err := c.verifier.VerifyDER(out.Chain, anchor.Client)
	must(t, err)
	if _, err := c.verifier.VerifyDER(out.Chain, anchor.Server); err != nil {
		t.Errorf("it is of no use to a server: %v", err)
	}
	if _, record, err := identity.RecordOf(p.Certificate); err == nil || p.ID != mesh.WorkloadID(td, "shop", "reviews") || len(p.Certificate.Subject.Names) > 0 {
		t.Errorf("issued to %s, %q, which speaks for %s", p.ID, p.Certificate.Subject, record)
	}
	if last := c.kept[len(c.kept)-1]; !last.Application || last.Record != reviews || last.Serial != p.Certificate.SerialNumber.Text(16) || c.kept[0].Application {
		t.Errorf("kept %+v", c.kept)
	}
	asked := time.Unix(out.RenewUnix, 0)
	if life := p.Certificate.NotAfter.Sub(c.now()); asked.Sub(c.now()) > life*61/100 {
		t.Errorf("renewal at %v of a life of %v", asked, life)
	}

	token, err := c.issuer.Mint(reviews)
	must(t, err)
	gateway, _ := c.first(proxy(mesh.EastWest, mesh.SystemNamespace, "gateway", "gateway"))
	application := *own
	application.Certificate, application.PrivateKey = out.Chain, key
	kept := len(c.kept)
	for _, test := range []struct {
		why  string
		do   func() error
		want codes.Code
	}{
		{"by a token, which is for a proxy", func() error {
			_, err := c.issue(&workloadpb.IssueRequest{Csr: csr, Purpose: request.Purpose, TokenId: token.Id, TokenSecret: token.Secret}, nil)
			return err
		}, codes.InvalidArgument},
		{"by an expired certificate, which proves another key", func() error {
			_, err := c.issue(&workloadpb.IssueRequest{Csr: csr, Purpose: request.Purpose, Expired: own.Certificate}, nil)
			return err
		}, codes.InvalidArgument},
		{"by nobody", func() error { _, err := c.issue(request, nil); return err }, codes.Unauthenticated},
		{"by a gateway, which has no application", func() error { _, err := c.issue(request, gateway); return err }, codes.PermissionDenied},
		{"by the application", func() error { _, err := c.issue(request, &application); return err }, codes.PermissionDenied},
		{"for a purpose of the future", func() error {
			_, err := c.issue(&workloadpb.IssueRequest{Csr: csr, Purpose: 7}, own)
			return err
		}, codes.InvalidArgument},
		{"after the end of the registration", func() error {
			c.registered.Store(false)
			_, err := c.issue(request, own)
			return err
		}, codes.PermissionDenied},
	} {
		if err := test.do(); status.Code(err) != test.want {
			t.Errorf("%s: %v, want %s", test.why, err, test.want)
		}
	}
	if len(c.kept) != kept {
		t.Errorf("%d certificates were issued all the same", len(c.kept)-kept)
	}
}

func TestApplicationCertificateDoesNotOutliveTheProxys(t *testing.T) {
	c := newCluster(t, "unix")
	own, _ := c.first(reviews)
	proxy, err := c.verifier.VerifyDER(own.Certificate, anchor.Client)
	must(t, err)
	c.clock.Store(int64(11 * time.Hour))
	_, csr := newKey(t)
	_, err = c.issue(&workloadpb.IssueRequest{Csr: csr, Purpose: workloadpb.IssueRequest_APPLICATION}, own)
	must(t, err)
	if got, want := c.kept[len(c.kept)-1].NotAfter, proxy.Certificate.NotAfter; !got.Equal(want) {
		t.Errorf("it expires at %s, want %s", got, want)
	}
}
