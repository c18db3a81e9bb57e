package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	emailClaim, verifiedClaim = "email", "email_verified"
	// longestProviderResponse limits the provider's configuration, keys and userinfo, in bytes. Package oauth2 limits its tokens.
	longestProviderResponse = 1 << 20
)

// mayReceiveToken reports whether an endpoint uses TLS, or has the origin of an issuer that does not.
func (o *OIDC) mayReceiveToken(endpoint string) bool {
	u, err := url.Parse(endpoint)
	return err == nil && (u.Scheme == "https" || strings.HasPrefix(o.Issuer+"/", u.Scheme+"://"+u.Host+"/"))
}

// limited makes it an error to read more than longestProviderResponse of a response. Package oidc has no limit.
type limited struct{ next http.RoundTripper }

func (l limited) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, longestProviderResponse)
	}
	return response, err
}

// limitedClient returns a copy of the provider's client that limits responses.
func (o *OIDC) limitedClient() *http.Client {
	client := *cmp.Or(o.Client, http.DefaultClient)
	client.Transport = limited{cmp.Or(client.Transport, http.DefaultTransport)}
	return &client
}

// identifyUser returns the user of a verified ID token. access is the access token that came with it, or nil.
func (s *Service) identifyUser(ctx context.Context, p *oidc.Provider, token *oidc.IDToken, access *oauth2.Token) (identity, error) {
	o := s.config.OIDC
	var all map[string]any
	if err := token.Claims(&all); err != nil {
		return identity{}, err
	}
	if access != nil && p.UserInfoEndpoint() != "" && s.lacksClaims(all) {
		// Claims only add permissions, so a user who needs none from userinfo can sign in while it fails.
		if info, err := o.userInfo(ctx, p, token.Subject, access); err != nil {
			s.config.Log.Warn("cannot read userinfo, so only the ID token's claims apply", "subject", token.Subject, "err", err)
		} else {
			o.complete(all, info)
		}
	}
	id, err := o.identify(all)
	if err != nil {
		return identity{}, err
	}
	id.expires = token.Expiry
	if o.hasOverage(all) {
		s.config.Log.Warn("the OIDC provider omitted the user's groups, so no group's permissions apply", "user", id.Name,
			"hint", "Entra ID does this above 200 groups: emit only the groups assigned to the application, or use --oidc-groups-claim roles")
	}
	if id.User == "" && slices.ContainsFunc(s.config.Grants, func(g Grant) bool { return g.ForUser && o.Prefix+g.Name == id.Name }) {
		s.config.Log.Warn("--grant-user does not apply, because the claim email_verified is missing", "user", id.Name,
			"hint", "grant to a group, or set --oidc-username-claim to a claim that users cannot change, such as sub")
	}
	return id, nil
}

// lacksClaims reports whether an ID token lacks a claim that decides permissions.
func (s *Service) lacksClaims(all map[string]any) bool {
	o := s.config.OIDC
	grantsByEmail := o.UsernameClaim == emailClaim && slices.ContainsFunc(s.config.Grants, func(g Grant) bool { return g.ForUser })
	return all[o.UsernameClaim] == nil || o.GroupsClaim != "" && all[o.GroupsClaim] == nil || grantsByEmail && all[verifiedClaim] == nil
}

// userInfo returns the claims of a subject. The access token goes only to the endpoint in the provider's configuration.
func (o *OIDC) userInfo(ctx context.Context, p *oidc.Provider, subject string, access *oauth2.Token) (map[string]any, error) {
	if !o.mayReceiveToken(p.UserInfoEndpoint()) {
		return nil, fmt.Errorf("the endpoint %.200q is not an https URL", p.UserInfoEndpoint())
	}
	client := o.limitedClient()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	info, err := p.UserInfo(oidc.ClientContext(ctx, client), oauth2.StaticTokenSource(access))
	if err != nil { // it includes the response's body, which can quote the token
		return nil, fmt.Errorf("%.300s", strings.ReplaceAll(err.Error(), access.AccessToken, "(access token)"))
	}
	if subject == "" || info.Subject != subject { // OpenID Connect Core 1.0, section 5.3.2
		return nil, errors.New("its subject differs from the ID token's")
	}
	var all map[string]any
	err = info.Claims(&all)
	return all, err
}

// complete adds the claims from userinfo that an ID token lacks. email_verified applies only to the address that came with it.
func (o *OIDC) complete(all, info map[string]any) {
	if all[emailClaim] == nil && isTrue(all[verifiedClaim]) {
		delete(all, verifiedClaim)
	}
	add := func(claim string) {
		if all[claim] == nil && info[claim] != nil {
			all[claim] = info[claim]
		}
	}
	add(o.UsernameClaim)
	add(o.GroupsClaim)
	if address, ok := all[emailClaim].(string); ok && info[emailClaim] == address {
		add(verifiedClaim)
	}
}

// hasOverage reports whether the provider sent a reference in place of the groups. The dashboard does not follow it: the
// URL comes from the token, and would receive a credential.
func (o *OIDC) hasOverage(all map[string]any) bool {
	references, _ := all["_claim_names"].(map[string]any)
	return all[o.GroupsClaim] == nil && (references[o.GroupsClaim] != nil || o.GroupsClaim == "groups" && isTrue(all["hasgroups"]))
}

// isTrue also accepts a string, which some providers send for a boolean claim.
func isTrue(claim any) bool { return claim == true || claim == "true" }
