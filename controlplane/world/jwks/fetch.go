package jwks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// maxHops is how often an answer may name another place.
const maxHops = 3

// unreachable is the problem of a server that accepts no connection, or closes it.
const unreachable = "the server is unreachable"

// errRefused is of an address that nothing is fetched from.
var errRefused = errors.New("refused")

// cloudMetadata are the platform endpoints of Alibaba Cloud and Azure, which are not link-local.
var cloudMetadata = []string{"100.100.100.200", "168.63.129.16"}

// Refused says of which addresses nothing is fetched, whatever name leads there: this machine and its neighbours, where what
// listens trusts whoever reaches it, and those that are closed besides.
func Refused(a netip.Addr, closed []netip.Addr) bool {
	a = ipstack.BehindNAT64(a.Unmap().WithZone(""))
	if !a.IsGlobalUnicast() || ipstack.IsOwn(a) || ipstack.IsLink(a) || slices.Contains(cloudMetadata, a.String()) {
		return true // not specified, multicast, broadcast and link-local are none
	}
	for _, c := range closed {
		if ipstack.BehindNAT64(c.Unmap().WithZone("")) == a {
			return true
		}
	}
	return false
}

// fetcher asks servers that somebody else runs. What they answer is quoted nowhere.
type fetcher struct {
	dialer *net.Dialer
	// client is for https. plain is for http, and reaches only services of this cluster.
	client, plain *http.Client
	services      services
	refused       func(netip.Addr) bool
	// proxy returns the HTTP proxy for a request, or nil.
	proxy func(*http.Request) (*url.URL, error)
	// lookup resolves a name before it is sent to the proxy.
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

func newFetcher(refused func(netip.Addr) bool, roots *x509.CertPool) fetcher {
	dialer := &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error { // after the name was resolved, for each address
		to, err := netip.ParseAddrPort(address)
		if err != nil || refused(to.Addr()) {
			return errRefused
		}
		return nil
	}}
	client := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{ // see getExternal for the proxy
			DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			DisableCompression: true, DisableKeepAlives: true, MaxResponseHeaderBytes: 16 << 10,
		},
	}
	return fetcher{dialer: dialer, client: client, refused: refused, proxy: http.ProxyFromEnvironment, lookup: net.DefaultResolver.LookupNetIP}
}

// with returns a fetcher that also asks the cluster's services.
func (f fetcher) with(s services) fetcher {
	plain, transport := *f.client, f.client.Transport.(*http.Transport).Clone()
	transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return s.dial(ctx, f.dialer, address) }
	plain.Transport, f.plain, f.services = transport, &plain, s
	return f
}

// serviceNamespace returns the namespace of the service that a resolved http URL names; empty for any other URL.
func serviceNamespace(at string) string {
	u, err := url.Parse(at)
	if err != nil || u.Scheme != "http" {
		return ""
	}
	rest, _ := strings.CutSuffix(u.Hostname(), "."+mesh.ClusterLocalDomain)
	return rest[strings.LastIndexByte(rest, '.')+1:]
}

// fetch gives the keys at an address, or why there are none.
func (f fetcher) fetch(ctx context.Context, at string, timeout time.Duration) (keys, problem string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	namespace := serviceNamespace(at) // of the service that named the next URL; an https server may name only https
	for range maxHops + 1 {
		send, problem := f.getExternal, config.KeysAddress(at)
		if namespace != "" && f.plain != nil {
			at, problem = config.ResolveKeysAddress(f.services.snapshot().Mesh.Domain().CanonicalURL(at), namespace)
		}
		if problem != "" {
			return "", "redirected to a URL that is not allowed: " + problem
		}
		if namespace = serviceNamespace(at); namespace != "" {
			send = func(ctx context.Context, at string) ([]byte, string, string) { return get(ctx, f.plain, at) }
		}
		body, next, problem := send(ctx, at)
		if problem == unreachable && namespace != "" {
			problem += "; if the server has a sidecar, its port must accept plaintext (PERMISSIVE in portLevelMtls of a PeerAuthentication)"
		}
		if problem != "" {
			return "", problem
		}
		if next == "" && strings.HasSuffix(at, config.Discovery) {
			var issuer struct {
				KeysAt string `json:"jwks_uri"`
			}
			if json.Unmarshal(body, &issuer) != nil || issuer.KeysAt == "" {
				return "", "the issuer's OpenID discovery document has no jwks_uri"
			}
			next = issuer.KeysAt
		}
		if next == "" {
			return config.KeySet(body)
		}
		at = next
	}
	return "", "more than 3 redirects"
}

// get sends one request: next is where it is sent on to.
func get(ctx context.Context, client *http.Client, at string) (body []byte, next, problem string) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, "", "the URL is invalid"
	}
	request.Header.Set("Accept", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return nil, "", reason(err)
	}
	defer response.Body.Close()
	switch {
	case response.StatusCode >= 300 && response.StatusCode < 400:
		to, err := response.Location()
		if err != nil {
			return nil, "", "the redirect has no valid Location header"
		}
		return nil, to.String(), ""
	case response.StatusCode != http.StatusOK:
		return nil, "", "the server returned HTTP " + response.Status[:3]
	}
	body, err = io.ReadAll(io.LimitReader(response.Body, config.MaxKeySet+1))
	if err != nil {
		return nil, "", reason(err)
	}
	return body, "", ""
}

// reason says in few words why there is no answer, the same words each time: findings are made of them.
func reason(err error) string {
	var unknown *net.DNSError
	var certificate *tls.CertificateVerificationError
	for _, known := range []error{errNoService, errNoPort, errNoEndpoint} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	switch {
	case errors.Is(err, errRefused):
		return "the host resolves to a forbidden address (loopback, link-local, non-unicast or a gateway)"
	case errors.Is(err, context.DeadlineExceeded):
		return "the request timed out"
	case errors.As(err, &unknown):
		return "the host name cannot be resolved"
	case errors.As(err, &certificate):
		return "the server's certificate is not trusted"
	}
	return unreachable
}
