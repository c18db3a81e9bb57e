package vault

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// renewEvery is the longest pause between two renewals, because the token file can change.
	renewEvery = 5 * time.Minute
	// renewTimeout limits one renewal, and is the longest pause after one that failed.
	renewTimeout = 10 * time.Second
)

// token returns the token for a request. cached reports that a new login could yield another.
func (c *Client) token(ctx context.Context) (token string, cached bool, err error) {
	if c.options.TokenFile != "" {
		token, err := readToken(c.options.TokenFile)
		return token, false, hint.Wrap(err, "correct --vault-token-file (Helm: vault.tokenSecret)")
	}
	c.mu.Lock()
	token, cached = c.login, time.Now().Before(c.loginUntil)
	c.mu.Unlock()
	if cached {
		return token, true, nil
	}
	token, err = c.logIn(ctx)
	return token, false, err
}

// logIn exchanges the service account token for a Vault token. The latter is replaced instead of renewed.
func (c *Client) logIn(ctx context.Context) (string, error) {
	jwt, err := readToken(c.options.KubernetesTokenFile)
	if err != nil {
		return "", hint.Wrap(err, "correct --vault-kubernetes-token-file")
	}
	client, err := c.connect("")
	if err != nil {
		return "", err
	}
	path, role := "auth/"+c.options.KubernetesMount+"/login", c.options.KubernetesRole
	secret, err := client.Logical().WriteWithContext(ctx, path, map[string]any{"role": role, "jwt": jwt})
	if status := statusOf(err); status/100 == 4 {
		return "", hint.Wrapf(c.explain(path, err),
			"check that Vault's role %q accepts the control plane's service account and audience, and that Vault can review tokens", role)
	} else if err != nil {
		return "", c.explain(path, err)
	}
	if secret == nil || secret.Auth == nil || secret.Auth.ClientToken == "" {
		return "", fmt.Errorf("the response of Vault to %s contains no token", path)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.login, c.loginUntil = secret.Auth.ClientToken, time.Now().Add(time.Duration(secret.Auth.LeaseDuration)*time.Second/2)
	return c.login, nil
}

func (c *Client) forgetLogin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.login, c.loginUntil = "", time.Time{}
}

// readToken reads a file for each request, because the kubelet or Vault Agent replaces it.
func readToken(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read the token for Vault: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return "", fmt.Errorf("the token file %s is empty", path)
	}
	return token, nil
}

// RenewToken renews the token of the token file, if there is one, until ctx ends. Every replica of every cluster that has a
// token runs it: the token must still be valid when that replica becomes the authority's leader.
func (c *Client) RenewToken(ctx context.Context, log *slog.Logger) {
	if c.options.TokenFile == "" {
		return
	}
	retry, failing := backoff.Backoff{Min: time.Second, Max: renewTimeout}, false
	for {
		pause, err := c.renew(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			retry.Reset()
		default:
			if !failing {
				log.Warn("cannot renew the Vault token, retrying", "err", err, "hint", hint.Of(err))
			}
			pause = retry.Next()
		}
		failing = err != nil
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// renew extends the token if it can be extended, and returns the time until the next renewal.
func (c *Client) renew(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	token, _, err := c.token(ctx)
	if err != nil {
		return 0, err
	}
	client, err := c.connect(token)
	if err != nil {
		return 0, err
	}
	self, err := client.Auth().Token().LookupSelfWithContext(ctx)
	if err != nil {
		return 0, c.explain("auth/token/lookup-self", err)
	}
	if renewable, err := self.TokenIsRenewable(); err != nil || !renewable {
		return renewEvery, err
	}
	renewed, err := client.Auth().Token().RenewSelfWithContext(ctx, 0)
	if err != nil {
		return 0, c.explain("auth/token/renew-self", err)
	}
	if renewed == nil || renewed.Auth == nil {
		return 0, errors.New("the response of Vault to auth/token/renew-self contains no lease")
	}
	return min(max(time.Duration(renewed.Auth.LeaseDuration)*time.Second/3, time.Second), renewEvery), nil
}
