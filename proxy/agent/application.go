package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/spiffe"
	"isthmus.dev/isthmus/trust/anchor"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// applicationFile has the application's certificate with its chain and key, PEM.
const applicationFile = "application.pem"

// application gives the program beside the proxy an identity of its own, by the SPIFFE Workload API: the proxy's SPIFFE ID,
// but another key, and nothing that says which proxy it is. Its certificate goes with the proxy's: each new one of that
// brings a new one of this.
type application struct {
	agent *Agent
	api   *spiffe.Server

	// beside is the proxy's identity that the application's certificate goes with; nil: none. Owned by renew, after load.
	beside *identity
	// trusted is the version of the bundles in use. Owned by the hub's goroutine.
	trusted string
}

func newApplication(a *Agent) *application {
	user := os.Getuid()
	if a.cfg.WorkloadSocket != "" {
		user = spiffe.Anybody
	}
	return &application{agent: a, api: spiffe.New(user, a.cfg.Log)}
}

// listen makes the socket; nil without an error: the application is not served.
func (p *application) listen() (net.Listener, error) {
	if !p.agent.cfg.WorkloadAPI {
		return nil, nil
	}
	if p.agent.cfg.WorkloadSocket == "" {
		return listen(p.agent.sockets.svid)
	}
	l, err := listen(p.agent.cfg.WorkloadSocket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(p.agent.cfg.WorkloadSocket, 0o666); err != nil {
		l.Close()
		return nil, fmt.Errorf("make the Workload API socket accessible to all containers: %w", err)
	}
	return l, nil
}

// run serves the application until ctx ends.
func (p *application) run(ctx context.Context, l net.Listener) error {
	if l == nil {
		return nil
	}
	return p.api.Run(ctx, l)
}

// load goes on with the certificate on disk. Clients of the agent before this one have it, and come back.
func (p *application) load() {
	if !p.agent.cfg.WorkloadAPI {
		return
	}
	own := p.agent.identity.current.Load()
	text, err := p.agent.state.Read(applicationFile)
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
		p.agent.cfg.Log.Warn("the application's stored certificate is unusable, requesting a new one", "err", err)
		return
	}
	p.api.Resumed()
	if !chain[0].NotBefore.Before(own.chain[0].NotBefore) {
		p.beside = own
	}
}

// serve gives the application a certificate.
func (p *application) serve(chain []*x509.Certificate, key any) error {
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
func (p *application) renew(ctx context.Context) error {
	if !p.agent.cfg.WorkloadAPI {
		return nil
	}
	adopted := p.agent.identity.adopted.Watch(ctx)
	wait := backoff{least: 200 * time.Millisecond, most: proxyid.RetryLate}
	said := ""
	for {
		var again <-chan time.Time // nil: when the proxy has a new one
		if own := p.agent.identity.current.Load(); p.beside != own {
			err := p.replace(ctx, own)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err == nil:
				p.beside, said = own, ""
				wait.reset()
				continue // there may be a newer one by now
			case err.Error() != said:
				said = err.Error()
				p.agent.cfg.Log.Warn("cannot get a new certificate for the application", "err", err, "hint", hint.Of(err))
			}
			again = time.After(wait.next())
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
func (p *application) replace(ctx context.Context, own *identity) error {
	id, err := p.agent.identity.issue(ctx, own, &workload.IssueRequest{Purpose: workload.IssueRequest_APPLICATION})
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(id.key)
	if err != nil {
		return fmt.Errorf("encode the application's key: %w", err)
	}
	text := append(store.CertificatesPEM(id.chain), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	if err := p.agent.state.Write(applicationFile, text); err != nil {
		return fmt.Errorf("store the application's certificate: %w", err)
	}
	return p.serve(id.chain, id.key)
}

// checkApplication verifies that a certificate is for the application beside the proxy own. One that names a proxy, as a
// control plane gives that does not know of applications, would let the program pass for its proxy.
func checkApplication(own *identity, by *anchor.Verifier, chain []*x509.Certificate) error {
	peer, err := by.Verify(chain, anchor.Client)
	if err != nil {
		return fmt.Errorf("the application's certificate: %w", err)
	}
	id, err := anchor.Identity(own.chain[0])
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

// trust gives the application the bundles of the configuration.
func (p *application) trust(state xds.State) {
	version := state.Version(xds.BundleType)
	if version == p.trusted {
		return
	}
	bundles := &spiffe.Bundles{Roots: map[mesh.TrustDomain][]byte{}}
	for r := range state.All(xds.BundleType) {
		var b workload.Bundle
		if err := r.Body.UnmarshalTo(&b); err != nil {
			p.agent.cfg.Log.Warn("ignoring invalid trust bundles for the application", "err", err)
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
