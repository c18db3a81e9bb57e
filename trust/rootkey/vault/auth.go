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
	"isthmus.dev/isthmus/mesh/limits"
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
	var expiry []limits.Reading // retained after a failure, which it may explain
	for {
		pause, ends, err := c.renew(ctx)
		if err == nil {
			expiry = ends
		}
		readings := append([]limits.Reading{{Limit: limits.VaultToken, Err: err}}, expiry...)
		c.tokenLimits.Store(&readings)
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

// TokenLimits returns the result of RenewToken's last attempt.
func (c *Client) TokenLimits() []limits.Reading {
	if readings := c.tokenLimits.Load(); readings != nil {
		return *readings
	}
	return nil
}

// renew extends the token if it can be extended. It returns the time until the next renewal, and the token's final
// expiry if that is known.
func (c *Client) renew(ctx context.Context) (pause time.Duration, expiry []limits.Reading, err error) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	token, _, err := c.token(ctx)
	if err != nil {
		return 0, nil, err
	}
	client, err := c.connect(token)
	if err != nil {
		return 0, nil, err
	}
	self, err := client.Auth().Token().LookupSelfWithContext(ctx)
	if err != nil {
		return 0, nil, c.explain("auth/token/lookup-self", err)
	}
	var l lease
	if self == nil || decode(self.Data, &l) != nil {
		return 0, nil, errors.New("the response of Vault to auth/token/lookup-self does not describe a token")
	}
	if !l.Renewable {
		return renewEvery, l.expiry(time.Now()), nil
	}
	renewed, err := client.Auth().Token().RenewSelfWithContext(ctx, 0)
	if err != nil {
		return 0, nil, c.explain("auth/token/renew-self", err)
	}
	if renewed == nil || renewed.Auth == nil {
		return 0, nil, errors.New("the response of Vault to auth/token/renew-self contains no lease")
	}
	l.Left = int64(renewed.Auth.LeaseDuration)
	return min(max(time.Duration(l.Left)*time.Second/3, time.Second), renewEvery), l.expiry(time.Now()), nil
}

// lease is the part of Vault's description of a token that is used here. Times are in seconds.
type lease struct {
	Renewable bool  `json:"renewable"`
	Created   int64 `json:"creation_time"`
	First     int64 `json:"creation_ttl"` // 0 if the token never expires
	Left      int64 `json:"ttl"`
	Max       int64 `json:"explicit_max_ttl"`
}

// expiry returns when the token ends despite renewals. The maximum of its auth method shows only in a shortened renewal.
func (l lease) expiry(now time.Time) (out []limits.Reading) {
	if l.Max > 0 {
		out = append(out, limits.VaultTokenLifetime.Until("", time.Unix(l.Created, 0), time.Unix(l.Created+l.Max, 0)))
	}
	if end := now.Unix() + l.Left; l.First > 0 && (!l.Renewable || l.Left < l.First) {
		out = append(out, limits.VaultTokenLifetime.Until("", time.Unix(end-l.First, 0), time.Unix(end, 0)))
	}
	return limits.Worst(limits.VaultTokenLifetime, out, now)[:min(len(out), 1)]
}
