package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/identity/spiffe"
	"isthmus.dev/isthmus/trust/anchor"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// applicationFile has the application's certificate with its chain and key, PEM.
const applicationFile = "application.pem"

// Application gives the program beside the proxy an identity of its own, by the SPIFFE Workload API: the proxy's SPIFFE ID,
// but another key, and nothing that says which proxy it is. Its certificate goes with the proxy's: each new one of that
// brings a new one of this.
type Application struct {
	proxy *Source
	api   *spiffe.Server

	// beside is the proxy's identity that the application's certificate goes with; nil: none. Owned by renew, after Load.
	beside *Identity
	// trusted is the version of the bundles in use. Owned by the caller of SetBundles.
	trusted string
}

// NewApplication returns the Workload API for processes of the given user, who may be spiffe.Anybody.
func NewApplication(proxy *Source, user int) *Application {
	return &Application{proxy: proxy, api: spiffe.New(user, proxy.cfg.Log)}
}

// Run serves the Workload API on l and renews the application's certificate until ctx ends.
func (p *Application) Run(ctx context.Context, l net.Listener) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return p.api.Run(ctx, l) })
	group.Go(func() error { return p.renew(ctx) })
	return group.Wait()
}

// InUse returns the serial numbers of the certificates and the versions of the bundles that clients have.
func (p *Application) InUse() (serials, bundles []string) { return p.api.InUse() }

// Load goes on with the certificate on disk. Clients of the agent before this one have it, and come back.
func (p *Application) Load() {
	own := p.proxy.Current()
	text, err := p.proxy.cfg.State.Read(applicationFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.X509KeyPair(text, text)
	}
	var chain []*x509.Certificate
	if err == nil {
		chain, err = anchor.ParseChain(pair.Certificate)
	}
	if err == nil {
		err = checkApplication(own, own.verifier, chain)
	}
	if err == nil {
		err = p.serve(chain, pair.PrivateKey)
	}
	if err != nil {
		p.proxy.cfg.Log.Warn("the application's stored certificate is unusable, requesting a new one", "err", err)
		return
	}
	p.api.Resumed()
	if !chain[0].NotBefore.Before(own.Chain[0].NotBefore) {
		p.beside = own
	}
}

// serve gives the application a certificate.
func (p *Application) serve(chain []*x509.Certificate, key any) error {
	id, err := anchor.Identity(chain[0])
	if err != nil {
		return err
	}
	c := &spiffe.Certificate{ID: id, Serial: proxyid.Serial(chain[0])}
	for _, cert := range chain {
		c.Chain = append(c.Chain, cert.Raw)
	}
	if c.Key, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return fmt.Errorf("encode the application's key: %w", err)
	}
	p.api.SetCertificate(c)
	return nil
}

// renew gets a certificate for the application whenever the proxy has a new one, until ctx ends.
func (p *Application) renew(ctx context.Context) error {
	adopted := p.proxy.adopted.Watch(ctx)
	wait := backoff.Backoff{Min: 200 * time.Millisecond, Max: proxyid.RetryLate}
	said := ""
	for {
		var again <-chan time.Time // nil: when the proxy has a new one
		if own := p.proxy.Current(); p.beside != own {
			err := p.replace(ctx, own)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err == nil:
				p.beside, said = own, ""
				wait.Reset()
				continue // there may be a newer one by now
			case err.Error() != said:
				said = err.Error()
				p.proxy.cfg.Log.Warn("cannot get a new certificate for the application", "err", err, "hint", hint.Of(err))
			}
			again = time.After(wait.Next())
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-adopted:
		case <-again:
		}
	}
}

// replace gets a certificate, by that of the proxy, keeps it and serves it.
func (p *Application) replace(ctx context.Context, own *Identity) error {
	id, err := p.proxy.issue(ctx, own, &workloadpb.IssueRequest{Purpose: workloadpb.IssueRequest_APPLICATION})
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(id.Key)
	if err != nil {
		return fmt.Errorf("encode the application's key: %w", err)
	}
	text := append(store.CertificatesPEM(id.Chain), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	if err := p.proxy.cfg.State.Write(applicationFile, text); err != nil {
		return fmt.Errorf("store the application's certificate: %w", err)
	}
	return p.serve(id.Chain, id.Key)
}

// checkApplication verifies that a certificate is for the application beside the proxy own. One that names a proxy, as a
// control plane gives that does not know of applications, would let the program pass for its proxy.
func checkApplication(own *Identity, by *anchor.Verifier, chain []*x509.Certificate) error {
	peer, err := by.Verify(chain, anchor.Client)
	if err != nil {
		return fmt.Errorf("the application's certificate: %w", err)
	}
	id, err := anchor.Identity(own.Chain[0])
	if err != nil {
		return fmt.Errorf("proxy certificate: %w", err)
	}
	if peer.ID != id {
		return fmt.Errorf("the application's certificate is for %s, not for %s", peer.ID, id)
	}
	// What else the subject says is the issuer's: SPIRE has the country and the organization of its makers there.
	if names := peer.Certificate.Subject; names.CommonName != "" || len(names.OrganizationalUnit) > 0 {
		return fmt.Errorf("the application's certificate contains a proxy identity (%s)", names)
	}
	return nil
}

// SetBundles gives the application the bundles of the configuration.
func (p *Application) SetBundles(state xds.State) {
	version := state.Version(xds.BundleType)
	if version == p.trusted {
		return
	}
	bundles := &spiffe.Bundles{Roots: map[mesh.TrustDomain][]byte{}}
	for r := range state.All(xds.BundleType) {
		var b workloadpb.Bundle
		if err := r.Body.UnmarshalTo(&b); err != nil {
			p.proxy.cfg.Log.Warn("ignoring invalid trust bundles for the application", "err", err)
			return
		}
		roots := slices.Concat(b.Roots...)
		for _, td := range b.TrustDomains {
			bundles.Roots[mesh.TrustDomain(td)] = roots
		}
		bundles.Versions = append(bundles.Versions, r.Version)
	}
	slices.SortFunc(bundles.Versions, strings.Compare)
	p.trusted = version
	p.api.SetBundles(bundles)
}
