// Package vault uses HashiCorp Vault's Transit engine for root CA keys, and its PKI engine for cross-certificates.
//
// The token goes only to the configured address: the VAULT_* variables and HTTP proxies of the environment are ignored,
// and redirects are not followed.
package vault

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/vault/api"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/rootkey"
)

// maxResponse limits a response, in bytes. A Transit key lists about 500 bytes for each version.
const maxResponse = 8 << 20

// lagRetries is how often a request to a lagging standby node is repeated. The pauses add up to 1.5 s.
const lagRetries = 4

func lagPauses() *backoff.Backoff {
	return &backoff.Backoff{Min: 100 * time.Millisecond, Max: time.Second}
}

// badRequest marks a request that Vault found invalid. It does not mark a failed login.
type badRequest struct{ error }

func (e badRequest) Unwrap() error { return e.error }

// Client sends authenticated requests to one Vault server. It is safe for concurrent use.
type Client struct {
	options rootkey.VaultOptions

	mu sync.Mutex // guards login and loginUntil; never held during a request
	// login is the token of the last Kubernetes login, which is used until loginUntil.
	login      string
	loginUntil time.Time

	tokenLimits atomic.Pointer[[]limits.Reading] // written by RenewToken
}

// New returns a client for valid options. It reads no file and opens no connection.
func New(o rootkey.VaultOptions) *Client { return &Client{options: o} }

// read and write return the data of the response, which is nil if there is none.
func (c *Client) read(ctx context.Context, path string) (map[string]any, error) {
	return c.do(ctx, path, func(l *api.Logical) (*api.Secret, error) { return l.ReadWithContext(ctx, path) })
}

func (c *Client) write(ctx context.Context, path string, body map[string]any) (map[string]any, error) {
	return c.do(ctx, path, func(l *api.Logical) (*api.Secret, error) { return l.WriteWithContext(ctx, path, body) })
}

func (c *Client) do(ctx context.Context, path string, send func(*api.Logical) (*api.Secret, error)) (map[string]any, error) {
	for attempt, pause := 0, lagPauses(); ; attempt++ {
		token, cached, err := c.token(ctx)
		if err != nil {
			return nil, err
		}
		client, err := c.connect(token)
		if err != nil {
			return nil, err
		}
		secret, err := send(client.Logical())
		switch {
		case attempt == 0 && cached && statusOf(err) == http.StatusForbidden:
			c.forgetLogin() // the token was revoked, or Vault was restored
		case attempt < lagRetries && lagging(err) && pause.Wait(ctx):
		case statusOf(err) == http.StatusBadRequest:
			return nil, badRequest{c.explain(path, err)}
		case err != nil:
			return nil, c.explain(path, err)
		case secret == nil:
			return nil, nil
		default:
			return secret.Data, nil
		}
	}
}

// lagging reports whether a standby node may not have applied a recent write, such as a login or a key rotation.
func lagging(err error) bool {
	return statusOf(err) == http.StatusPreconditionFailed || err != nil && strings.Contains(err.Error(), "higher than the latest key version")
}

// connect returns a client for one request. Requests are rare, so each reads the CA file again and has its own connection.
func (c *Client) connect(token string) (*api.Client, error) {
	address := c.options.Address
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}}
	if socket, ok := strings.CutPrefix(address, "unix://"); ok {
		address = "http://localhost"
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
	}
	if c.options.CA != "" {
		text, err := os.ReadFile(c.options.CA)
		if err != nil {
			return nil, hint.Wrap(fmt.Errorf("read Vault's CA certificate: %w", err), "correct --vault-ca (Helm: vault.caSecret)")
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, hint.Wrap(fmt.Errorf("%s contains no PEM certificate", c.options.CA), "correct --vault-ca (Helm: vault.caSecret)")
		}
	}
	client, err := api.NewClient(&api.Config{Address: address, HttpClient: &http.Client{Transport: guarded{transport}}})
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("create the Vault client: %w", err), "remove the VAULT_* variables from the control plane's environment")
	}
	// NewClient has taken a token, a namespace and headers from the environment.
	client.SetHeaders(http.Header{api.RequestHeaderName: {"true"}})
	client.SetToken(token)
	if c.options.Namespace != "" {
		client.SetNamespace(c.options.Namespace)
	}
	return client, nil
}

// guarded rejects redirects and limits the size of responses.
type guarded struct{ next http.RoundTripper }

var errRedirect = errors.New("the server responded with a redirect, which is not followed")

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := g.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode/100 == 3 {
		_ = response.Body.Close()
		return nil, errRedirect
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	return response, nil
}

// statusOf returns the HTTP status of an error response, and 0 for any other error.
func statusOf(err error) int {
	var response *api.ResponseError
	if errors.As(err, &response) {
		return response.StatusCode
	}
	return 0
}

// explain turns an error of the Vault client into one line with a hint.
func (c *Client) explain(path string, err error) error {
	var response *api.ResponseError
	if !errors.As(err, &response) {
		fix := "check that Vault is running and that the control plane can reach it"
		var request *url.Error
		if errors.As(err, &request) {
			err = request.Err
		}
		var untrusted *tls.CertificateVerificationError
		if errors.As(err, &untrusted) {
			fix = "set --vault-ca (Helm: vault.caSecret) to the CA of Vault's certificate, and use a host name of that certificate"
		} else if errors.Is(err, errRedirect) {
			fix = "set --vault-address to the active node or its load balancer, or enable request forwarding in Vault"
		}
		return hint.Wrap(fmt.Errorf("request to Vault at %s failed: %w", c.options.Address, err), fix)
	}
	reason := strings.Join(strings.Fields(strings.Join(response.Errors, "; ")), " ")
	err = fmt.Errorf("request %s to Vault at %s failed with status %d: %.300s", path, c.options.Address, response.StatusCode, reason)
	switch {
	case strings.Contains(reason, "sealed"):
		return hint.Wrap(err, "unseal Vault")
	case response.StatusCode == http.StatusForbidden:
		return hint.Wrapf(err, "check that the control plane's Vault token is valid, and that its policy allows %s", path)
	case response.StatusCode == http.StatusNotFound:
		return hint.Wrap(err, "check the mount's path, and --vault-namespace")
	}
	return err
}
