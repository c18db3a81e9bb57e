package auth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/time/rate"
)

// CallbackPath is the path of the redirect URI that the provider must know.
const CallbackPath = "/auth/callback"

const (
	// flowCookie, followed by the state, names the cookie that ties a sign-in to the browser that began it.
	flowCookie = "isthmus-oidc-"
	flowLasts  = 10 * time.Minute
	// longestReturn keeps that cookie below the 4 kB that browsers accept.
	longestReturn = 3000
)

// OIDC is an OpenID Connect provider and the dashboard's client there.
type OIDC struct {
	Issuer, ClientID string
	// ClientSecret returns the current secret. It is nil for a public client.
	ClientSecret func() string
	// Scopes are requested in addition to openid.
	Scopes                     []string
	UsernameClaim, GroupsClaim string
	// Prefix precedes user and group names in RBAC and the audit log.
	Prefix string
	Client *http.Client

	provider atomic.Pointer[oidc.Provider]
}

// discover reads the provider's configuration on first use, so the dashboard starts while the provider is down.
func (o *OIDC) discover(ctx context.Context) (*oidc.Provider, error) {
	if p := o.provider.Load(); p != nil {
		return p, nil
	}
	client := o.limitedClient()
	client.Transport = paced{client.Transport, rate.NewLimiter(2, 10)}
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, client), o.Issuer)
	if err != nil {
		return nil, unavailable(fmt.Errorf("read the configuration of the OIDC provider %s: %w", o.Issuer, err))
	}
	o.provider.Store(p)
	return p, nil
}

// paced delays requests for the provider's keys. Each forged token causes one, unless one is under way. A token that is signed
// with a known key does not wait.
type paced struct {
	next  http.RoundTripper
	limit *rate.Limiter
}

func (p paced) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := p.limit.Wait(r.Context()); err != nil {
		return nil, err
	}
	return p.next.RoundTrip(r)
}

func (s *Service) client(ctx context.Context) (*oauth2.Config, error) {
	o := s.config.OIDC
	p, err := o.discover(ctx)
	if err != nil {
		return nil, err
	}
	return &oauth2.Config{
		ClientID: o.ClientID, Endpoint: p.Endpoint(), RedirectURL: s.config.ExternalURL + CallbackPath,
		Scopes: append([]string{oidc.ScopeOpenID}, o.Scopes...),
	}, nil
}

// localPath returns the path and query of a link to this site, or "/" for anything else.
func localPath(link string) string {
	u, err := url.ParseRequestURI(link)
	if err != nil || !strings.HasPrefix(link, "/") || strings.HasPrefix(link, "//") || strings.HasPrefix(u.Path, "/auth/") ||
		strings.ContainsAny(u.Path, `\#`) || strings.Contains(u.Path, "//") || strings.Contains(link, "#") {
		return "/"
	}
	return u.RequestURI()
}

func (s *Service) beginOIDC(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	client, err := s.client(r.Context())
	if err != nil {
		s.config.Log.Warn("cannot begin a sign-in", "err", err)
		http.Error(w, "the OIDC provider is unreachable or misconfigured: retry, or check the dashboard's log", http.StatusBadGateway)
		return
	}
	state, nonce, verifier := rand.Text(), rand.Text(), oauth2.GenerateVerifier()
	flow := url.Values{"nonce": {nonce}, "verifier": {verifier}}
	if link := localPath(r.URL.Query().Get("return")); len(url.QueryEscape(link)) <= longestReturn {
		flow.Set("return", link)
	}
	http.SetCookie(w, s.cookie(r, flowCookie+state, flow.Encode(), flowLasts))
	http.Redirect(w, r, client.AuthCodeURL(state, oidc.Nonce(nonce), oauth2.S256ChallengeOption(verifier)), http.StatusSeeOther)
}

func (s *Service) finishOIDC(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	name := flowCookie + r.URL.Query().Get("state")
	flow, err := url.ParseQuery(s.readCookie(r, name))
	if err != nil || flow.Get("nonce") == "" {
		http.Error(w, "this sign-in has expired or began in another browser: open "+s.config.ExternalURL+" again", http.StatusBadRequest)
		return
	}
	http.SetCookie(w, s.cookie(r, name, "", -time.Second))
	// The page reads the fragment, which reaches no server. http.Redirect would clean the path once more.
	fragment := "#failed"
	if id, err := s.exchange(r, flow); err != nil {
		s.config.Log.Warn("a sign-in failed", "err", err)
	} else {
		fragment = "#secret=" + s.open(w, r, id, s.config.Now().Add(s.config.Session))
	}
	w.Header().Set("Location", s.config.ExternalURL+localPath(flow.Get("return"))+fragment)
	w.WriteHeader(http.StatusSeeOther)
}

func (s *Service) exchange(r *http.Request, flow url.Values) (identity, error) {
	if problem := r.URL.Query().Get("error"); problem != "" {
		return identity{}, fmt.Errorf("the OIDC provider responded with %.80q", problem)
	}
	ctx := oidc.ClientContext(r.Context(), s.config.OIDC.Client)
	client, err := s.client(ctx)
	if err != nil {
		return identity{}, err
	}
	if secret := s.config.OIDC.ClientSecret; secret != nil {
		client.ClientSecret = secret()
	}
	tokens, err := client.Exchange(ctx, r.URL.Query().Get("code"), oauth2.VerifierOption(flow.Get("verifier")))
	if err != nil {
		return identity{}, fmt.Errorf("exchange the authorization code: %w", err)
	}
	token, _ := tokens.Extra("id_token").(string)
	return s.verifyIDToken(ctx, token, flow.Get("nonce"), tokens)
}

// verifyIDToken checks the signature, issuer, audience and expiry, and the nonce unless it is empty. access is nil unless
// the provider has just issued both tokens.
func (s *Service) verifyIDToken(ctx context.Context, text, nonce string, access *oauth2.Token) (identity, error) {
	o := s.config.OIDC
	p, err := o.discover(ctx)
	if err != nil {
		return identity{}, err
	}
	token, err := p.Verifier(&oidc.Config{ClientID: o.ClientID, Now: s.config.Now}).Verify(ctx, text)
	var id identity
	if err == nil && nonce != "" && token.Nonce != nonce {
		err = errors.New("the nonce belongs to another sign-in")
	}
	if err == nil {
		id, err = s.identifyUser(ctx, p, token, access)
	}
	if err != nil {
		if s.rejections.Allow() {
			s.config.Log.Info("rejected an ID token", "err", err)
		}
		return identity{}, ErrUnauthenticated
	}
	return id, nil
}

func (o *OIDC) identify(all map[string]any) (identity, error) {
	name, _ := all[o.UsernameClaim].(string)
	verified, stated := all[verifiedClaim]
	switch {
	case name == "":
		return identity{}, fmt.Errorf("the token has no claim %q: change --oidc-username-claim or --oidc-scopes", o.UsernameClaim)
	case o.UsernameClaim == emailClaim && stated && !isTrue(verified):
		return identity{}, fmt.Errorf("the email address %.80q is not verified", name)
	case reserved(o.Prefix + name):
		return identity{}, fmt.Errorf("the user name %.80q is reserved by Kubernetes", name)
	}
	id := identity{Name: o.Prefix + name}
	if o.UsernameClaim != emailClaim || isTrue(verified) {
		id.User = name
	}
	groups, isList := all[o.GroupsClaim].([]any)
	if !isList {
		groups = []any{all[o.GroupsClaim]}
	}
	for _, value := range groups {
		if group, ok := value.(string); ok && !reserved(o.Prefix+group) {
			id.Claimed, id.Groups = append(id.Claimed, group), append(id.Groups, o.Prefix+group)
		}
	}
	return id, nil
}

// reserved reports whether Kubernetes gives a name permissions of its own, as it does system:masters.
func reserved(name string) bool { return strings.HasPrefix(name, "system:") }
