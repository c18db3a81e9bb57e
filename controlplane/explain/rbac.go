package explain

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/hint"
)

// peerKey is the filter state in which a sidecar keeps the client's identity, see translate.
const peerKey = "isthmus.peer"

// judge applies the rules of one RBAC filter to a call that was let through so far: ALLOW wants one policy that matches, DENY
// none; policies are looked at by name. No rules at all allow everything. See
// https://www.envoyproxy.io/docs/envoy/v1.40.0/api-v3/config/rbac/v3/rbac.proto.
func judge(rules *rbacv3.RBAC, c caller, so ruling) (ruling, error) {
	if rules == nil || rules.GetAction() == rbacv3.RBAC_LOG {
		return so, nil
	}
	var undecided []Condition
	for _, name := range slices.Sorted(maps.Keys(rules.GetPolicies())) {
		ok, err := policyMatches(rules.GetPolicies()[name], c.seenBy(name))
		if errors.Is(err, errUndecided) {
			undecided = append(undecided, conditionOf(rules, name, c))
		} else if err != nil {
			return ruling{}, fmt.Errorf("policy %s: %w", name, err)
		}
		if ok {
			verb := "denies"
			if so.allowed = rules.GetAction() == rbacv3.RBAC_ALLOW; so.allowed {
				verb = "allows"
			}
			so.policy, so.reason = name, fmt.Sprintf("policy %s %s %s", name, verb, c.name())
			if name == translate.CallersPolicy {
				so.reason = fmt.Sprintf("the built-in check of the client's cluster %s %s", verb, c.name())
			}
			if name == translate.DotSegmentsPolicy {
				so.reason = "the path has a dot segment beside an encoded slash or a semicolon, which servers resolve in different ways"
			}
			return so, nil
		}
	}
	if len(undecided) > 0 {
		*c.conditions = append(*c.conditions, undecided...)
	}
	if len(undecided) > 0 || rules.GetAction() == rbacv3.RBAC_DENY {
		return so, nil
	}
	names := slices.Sorted(maps.Keys(rules.GetPolicies()))
	if len(names) == 0 {
		return ruling{reason: "all requests are denied", filters: so.filters}, nil
	}
	return ruling{reason: fmt.Sprintf("no policy allows %s (checked: %s)", c.name(), strings.Join(names, ", ")), filters: so.filters}, nil
}

func policyMatches(p *rbacv3.Policy, c caller) (bool, error) {
	if p.GetCondition() != nil || p.GetCheckedCondition() != nil {
		return false, unknown("a condition of a policy", p.GetCondition())
	}
	return allOf([]func() (bool, error){
		func() (bool, error) { return anyOf(p.GetPermissions(), c, permits) },
		func() (bool, error) { return anyOf(p.GetPrincipals(), c, means) },
	}, c, func(part func() (bool, error), _ caller) (bool, error) { return part() })
}

// anyOf is OR, allOf AND.
func anyOf[R any](rules []R, c caller, holds func(R, caller) (bool, error)) (bool, error) {
	return decide(true, rules, c, holds)
}

func allOf[R any](rules []R, c caller, holds func(R, caller) (bool, error)) (bool, error) {
	return decide(false, rules, c, holds)
}

// decide returns decisive if any rule does. Otherwise, one undecided rule leaves the result undecided.
func decide[R any](decisive bool, rules []R, c caller, holds func(R, caller) (bool, error)) (_ bool, undecided error) {
	for _, r := range rules {
		switch ok, err := holds(r, c); {
		case errors.Is(err, errUndecided):
			undecided = err
		case err != nil:
			return false, err
		case ok == decisive:
			return decisive, nil
		}
	}
	return !decisive && undecided == nil, undecided
}

// permits tells whether a permission is for what is called.
func permits(p *rbacv3.Permission, c caller) (bool, error) {
	if c.conditions != nil && permissionVaries(p, c) {
		return false, errUndecided
	}
	switch r := p.GetRule().(type) {
	case *rbacv3.Permission_Any:
		return r.Any, nil
	case *rbacv3.Permission_AndRules:
		return allOf(r.AndRules.GetRules(), c, permits)
	case *rbacv3.Permission_OrRules:
		return anyOf(r.OrRules.GetRules(), c, permits)
	case *rbacv3.Permission_NotRule:
		ok, err := permits(r.NotRule, c)
		return !ok, err
	case *rbacv3.Permission_Header:
		return matchAnyLine(r.Header, c.request)
	case *rbacv3.Permission_UrlPath:
		return matchString(r.UrlPath.GetPath(), c.request.path)
	case *rbacv3.Permission_DestinationPort:
		return uint32(c.server.Port()) == r.DestinationPort, nil
	case *rbacv3.Permission_DestinationPortRange:
		port := int32(c.server.Port())
		return port >= r.DestinationPortRange.GetStart() && port < r.DestinationPortRange.GetEnd(), nil
	case *rbacv3.Permission_DestinationIp:
		return inNetwork(r.DestinationIp, c.server.Addr())
	case *rbacv3.Permission_RequestedServerName:
		return matchString(r.RequestedServerName, c.sni)
	}
	return false, unknown("a permission", p)
}

// inNetwork tells whether an address is in a network. An address that is not known is an error: nothing is guessed.
func inNetwork(network *corev3.CidrRange, address netip.Addr) (bool, error) {
	if !address.IsValid() {
		return false, hint.Wrap(errors.New("a policy matches on the client's IP address, which was not specified"), "pass --ip ADDRESS to authz check, or --from ADDRESS for an external client")
	}
	base, err := netip.ParseAddr(network.GetAddressPrefix())
	return err == nil && netip.PrefixFrom(base, int(network.GetPrefixLen().GetValue())).Contains(address), err
}

// name is the identity, if there is one.
func (c caller) name() string { return cmp.Or(c.identity, "a client without an identity") }

// forwarded is the address that Envoy takes for the client's: the last that the request names, where it names any.
func (c caller) forwarded() netip.Addr {
	if c.behind {
		return c.client
	}
	if value, ok := c.request.header("x-forwarded-for"); ok && c.http {
		all := strings.Split(value, ",")
		if address, err := netip.ParseAddr(strings.TrimSpace(all[len(all)-1])); err == nil {
			return address
		}
	}
	return c.address
}

// means tells whether a principal is the caller.
func means(p *rbacv3.Principal, c caller) (bool, error) {
	if c.conditions != nil && principalVaries(p) {
		return false, errUndecided
	}
	switch r := p.GetIdentifier().(type) {
	case *rbacv3.Principal_Any:
		return r.Any, nil
	case *rbacv3.Principal_AndIds:
		return allOf(r.AndIds.GetIds(), c, means)
	case *rbacv3.Principal_OrIds:
		return anyOf(r.OrIds.GetIds(), c, means)
	case *rbacv3.Principal_NotId:
		ok, err := means(r.NotId, c)
		return !ok, err
	case *rbacv3.Principal_Authenticated_:
		if r.Authenticated.GetPrincipalName() == nil {
			return true, nil
		}
		return matchString(r.Authenticated.GetPrincipalName(), c.identity)
	case *rbacv3.Principal_FilterState:
		if r.FilterState.GetAddressMatch() != nil {
			return false, nil // it repeats the direct remote address for internal listeners
		}
		if r.FilterState.GetKey() == peerKey && r.FilterState.GetStringMatch() != nil {
			return matchString(r.FilterState.GetStringMatch(), c.identity)
		}
	case *rbacv3.Principal_SourcedMetadata:
		return matchClaim(r.SourcedMetadata.GetMetadataMatcher(), c.claims)
	case *rbacv3.Principal_DirectRemoteIp:
		return inNetwork(r.DirectRemoteIp, c.address)
	case *rbacv3.Principal_RemoteIp:
		return inNetwork(r.RemoteIp, c.forwarded())
	case *rbacv3.Principal_Header:
		return matchAnyLine(r.Header, c.request)
	case *rbacv3.Principal_UrlPath:
		return matchString(r.UrlPath.GetPath(), c.request.path)
	}
	return false, unknown("a principal", p)
}

// matchAnyLine matches each line of a repeated header separately, as Envoy's RBAC does and its routes do not.
func matchAnyLine(h *routev3.HeaderMatcher, r request) (bool, error) {
	lines := r.headers[h.GetName()]
	if len(lines) > 1 {
		if ok, err := matchAnyLine(h, request{headers: map[string][]string{h.GetName(): lines[1:]}}); ok || err != nil {
			return ok, err
		}
		r.headers = map[string][]string{h.GetName(): lines[:1]}
	}
	why, err := matchHeader(h, r)
	return why == "", err
}
