package admission

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file turns compiled AuthorizationPolicies into identity patterns and into an [admission.Summary].

// What package config compiles for a rule without operations, and for one without sources.
var (
	anyOperation = rule.Encode(&rbacv3.Policy{Permissions: []*rbacv3.Permission{{Rule: &rbacv3.Permission_AndRules{
		AndRules: &rbacv3.Permission_Set{Rules: []*rbacv3.Permission{{Rule: &rbacv3.Permission_Any{Any: true}}}},
	}}}})
	anySource = rule.Encode(&rbacv3.Principal_Set{Ids: []*rbacv3.Principal{{Identifier: &rbacv3.Principal_Any{Any: true}}}})
)

// Summarize summarizes the guards of a service's pods. It returns nil if they deny nothing.
func Summarize(p rule.Principals, guards []rule.Guard) *Summary {
	out, restricted := &Summary{}, false
	for _, g := range guards {
		one := summarize(p, p.Resolve(g))
		out.Guards = append(out.Guards, one)
		restricted = restricted || one.Allow != "" || len(one.Rules) > 0
	}
	if !restricted {
		return nil
	}
	// The order of pods must not change the catalogue.
	slices.SortFunc(out.Guards, func(a, b Guard) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return out
}

func summarize(p rule.Principals, g rule.Guard) (out Guard) {
	var allow []string
	var issuers []byte
	for _, issuer := range g.Issuers() {
		issuers = append(issuers, issuer.Provider...)
	}
	if issuers != nil { // the JWTs of all other issuers are rejected
		out.Rules = []Rule{{Deny: g.Issuers()[0].Object.String(), Condition: shortHash(issuers)}}
	}
	for _, a := range g.Said {
		if a.Extension.Guards(false) {
			out.Rules = append(out.Rules, Rule{Deny: a.Object.String(), Condition: shortHash(fmt.Append(nil, a.Extension.Filters))})
		}
	}
	for _, a := range slices.Concat(g.Of(rule.Admit), g.Of(rule.Refuse), g.Of(rule.Ask)) {
		name := a.Object.String()
		if a.Effect == rule.Admit {
			allow, name = append(allow, name), ""
		}
		for _, calls := range a.Rules {
			if calls.HTTP == nil {
				continue
			}
			for _, peer := range calls.HTTP.Peers {
				text := condition(p, a, calls.HTTP, peer)
				if calls.Token.Path != "" {
					text = append(text, issuers...)
				}
				out.Rules = append(out.Rules, Rule{Deny: name, Clients: clients(p, peer), Condition: shortHash(text)})
			}
		}
	}
	out.Allow = hint.Several(allow, 3)
	return out
}

func clients(p rule.Principals, peer rule.Peer) (out []Clients) {
	for _, c := range peer.Callers {
		one := Clients{Not: c.Not}
		if c.ExceptEdge {
			one.Explicit = mesh.WorkloadID("", mesh.SystemNamespace, mesh.EdgeAccount).Path
		}
		for i := range c.Any {
			for _, pattern := range Patterns(p.Federation, p.Domain, &c.Any[i], c.Wide) {
				one.Patterns = append(one.Patterns, strings.ReplaceAll(pattern, "+", "*"))
			}
		}
		out = append(out, one)
	}
	return out
}

// condition returns what a rule matches besides identities, or nil if that is everything.
func condition(p rule.Principals, a *rule.Access, meant *rule.Meant, peer rule.Peer) []byte {
	rest, sources := peer.Rest, &rbacv3.Principal_Set{}
	if bytes.Equal(rest, anySource) {
		rest = nil
	}
	if a.Effect != rule.Ask && len(rest) == 0 && bytes.Equal(meant.What, anyOperation) {
		return nil
	}
	text := slices.Concat(meant.What, rest, []byte(a.Provider))
	if proto.Unmarshal(rest, sources) != nil || slices.ContainsFunc(sources.GetIds(), matchesAddress) {
		text = append(text, p.Domain...) // each cluster sees a client under another address
	}
	return text
}

// shortHash returns an [admission.Rule.Condition]. It is too short to single out a secret header value among many guesses.
func shortHash(text []byte) string {
	if len(text) == 0 {
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:3])
}

func matchesAddress(p *rbacv3.Principal) bool {
	return p != nil && (p.GetDirectRemoteIp() != nil || p.GetRemoteIp() != nil || matchesAddress(p.GetNotId()) ||
		slices.ContainsFunc(slices.Concat(p.GetAndIds().GetIds(), p.GetOrIds().GetIds()), matchesAddress))
}

// Patterns returns the identities that a policy of a trust domain means by c, without the scheme. In them, * stands for any
// characters but a slash, ** for any, and + for a cluster's name. wide is [rule.Callers.Wide].
func Patterns(federation mesh.FederationName, self mesh.TrustDomain, c *rule.Identity, wide bool) []string {
	own := string(self)
	switch {
	case c.Domain == string(federation):
		return []string{"+." + c.Domain + c.Path}
	case c.Domain != "":
		return []string{c.Domain + c.Path}
	case c.Ends != "" && wide:
		return []string{"**" + c.Ends}
	case c.Ends != "":
		out := []string{own + "/**" + c.Ends}
		if domain, path, ok := strings.Cut(c.Ends, "/"); ok && strings.HasSuffix(own, domain) {
			out = append(out, own+"/"+path)
		}
		return out
	case wide && c.Like != "":
		return []string{c.Like + c.Path}
	case wide:
		return []string{"*" + c.Path}
	case c.Like == "" || rule.Like(c.Like, own):
		return []string{own + c.Path}
	}
	return nil
}
