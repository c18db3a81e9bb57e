package trustlink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/untrusted"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

// This file deals with trust domains of others, which are in no federation with this cluster: [FetchBundle] asks where they
// publish which roots they have, [Watched] decides what becomes of the answers, and [Endpoint] publishes this cluster's.

// fetchWithin bounds a question to an endpoint, with everything it takes.
const fetchWithin = 10 * time.Second

// ErrUnreached is in the chain of an error of Fetch if nobody answered: the other side may not be ready yet. After any other
// error somebody answered with what cannot be taken.
var ErrUnreached = errors.New("no response")

// codeEndpoint is the code of an error about an endpoint that answers, but not with a bundle.
const codeEndpoint = "endpoint_refused"

// FetchBundle asks the link's endpoint for the roots of its trust domain. With https_spiffe the server proves by the roots that are
// known who it is, else by those of the web. It is followed nowhere else: a redirect would let any page of that server, or
// whoever it trusts, choose the roots.
func FetchBundle(ctx context.Context, l *document.Link) (*bundle.Bundle, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchWithin)
	defer cancel()
	config, err := clientConfig(l)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, ForceAttemptHTTP2: true, DisableKeepAlives: true, MaxResponseHeaderBytes: 16 << 10,
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, l.Endpoint, nil)
	if err != nil {
		return nil, fmt.Errorf("link %q: %w", l.Name, err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, failed(l, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		err := hint.Code(fmt.Errorf("link %q: the bundle endpoint returned %.100s", l.Name, response.Status), codeEndpoint)
		if to := response.Header.Get("Location"); to != "" {
			return nil, hint.Wrapf(err, "redirects are not followed; if %.300q is correct, create the link with that URL", to)
		}
		return nil, hint.Wrap(err, "ask the operator of that trust domain for the URL of its bundle endpoint")
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, bundle.MaxBytes+1))
	if err != nil {
		return nil, failed(l, err)
	}
	b, err := ReadBundle(l.Bundle.TrustDomain, data)
	if err != nil {
		return nil, fmt.Errorf("link %q: the bundle endpoint returned an invalid bundle: %w", l.Name, err)
	}
	return b, nil
}

// ReadBundle is [bundle.Parse]; a fault in the libraries that it needs costs the bundle alone.
func ReadBundle(td mesh.TrustDomain, data []byte) (b *bundle.Bundle, err error) {
	defer untrusted.Guard(nil, "SPIFFE bundle", "", &err)
	return bundle.Parse(td, data)
}

func clientConfig(l *document.Link) (*tls.Config, error) {
	if l.Profile == documentpb.Link_HTTPS_WEB {
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	td, err := spiffeid.TrustDomainFromString(string(l.Bundle.TrustDomain))
	if err != nil {
		return nil, fmt.Errorf("link %q: %w", l.Name, err)
	}
	id, err := spiffeid.FromString(l.EndpointID)
	if err != nil {
		return nil, fmt.Errorf("link %q: endpoint ID: %w", l.Name, err)
	}
	return tlsconfig.TLSClientConfig(x509bundle.FromX509Authorities(td, l.Bundle.Roots), tlsconfig.AuthorizeID(id)), nil
}

// failed tells whether there was somebody to refuse.
func failed(l *document.Link, err error) error {
	var network *net.OpError
	var lookup *net.DNSError
	var timeout net.Error
	if errors.As(err, &network) && network.Op == "remote error" { // as crypto/tls calls an alert
		err := hint.Code(fmt.Errorf("link %q: the bundle endpoint aborted the TLS handshake: %w", l.Name, err), codeEndpoint)
		return hint.Wrap(err, "the bundle endpoint must not require a client certificate")
	}
	if network != nil || errors.As(err, &lookup) || errors.As(err, &timeout) && timeout.Timeout() || errors.Is(err, context.Canceled) || errors.Is(err, io.EOF) {
		err := hint.Code(fmt.Errorf("link %q: %w from its bundle endpoint: %w", l.Name, ErrUnreached, err), "endpoint_unreached")
		return hint.Wrap(err, "check that the other trust domain serves its bundle at that URL, and that the authority's control plane can connect to it")
	}
	err = hint.Code(fmt.Errorf("link %q: cannot verify the bundle endpoint's certificate: %w", l.Name, err), codeEndpoint)
	if l.Profile == documentpb.Link_HTTPS_WEB {
		return hint.Wrap(err, "profile https_web requires a publicly trusted certificate; for a SPIRE server without one, use profile https_spiffe")
	}
	return hint.Wrapf(err, "ask the operator of that trust domain whether the endpoint ID is %s and whether all root CAs were replaced; if both are true, run isthmus federation link remove %s and link again with the current bundle", l.EndpointID, l.Name)
}
